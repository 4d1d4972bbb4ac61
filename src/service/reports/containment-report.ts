/** Reports what internal errors are costing a cluster, without keys (docs/internals/containment.md). Pure. */
import type { RegistryEntries } from '../../core/cluster/containment/containment-entries.js';
import type { Quarantines } from '../../core/cluster/containment/quarantines.js';
import { WHOLE_STORE } from '../../core/cluster/containment/strikes.js';
import {
  isResyncBlocked,
  isSuspect,
  type Stoppage,
  stoppageOf,
  type SuspectCopy,
} from '../../core/cluster/containment/suspect-copies.js';
import { suspectStoresIn, type Verdict, voidWritesIn } from '../../core/cluster/containment/void-writes.js';
import { type ClusterMap, type Group, kOf } from '../../core/cluster/map/cluster-map.js';

/** An `InternalErrorReport` without its stack, which a status omits because it is polled. */
export interface ErrorSummary {
  readonly scope: string;
  readonly summary: string;
  readonly count: number;
  readonly firstAtMs: number;
  readonly lastAtMs: number;
}

export interface StoppedPartition extends Stoppage {
  /** The group and position, like `3.1`. */
  readonly partition: string;
  /** The nodes that have a suspect copy in its group. */
  readonly suspectNodes: readonly string[];
  /** The holders of its group that are not in sync. */
  readonly missingNodes: readonly string[];
  /** The missing nodes whose return lets it continue without loss. Empty if that is not enough. */
  readonly awaitedNodes: readonly string[];
}

export interface ContainmentReport {
  /** The number of quarantined keys and jobs. */
  readonly quarantines: number;
  readonly suspectCopies: readonly { readonly nodeId: string; readonly partition: string }[];
  readonly stoppedPartitions: readonly StoppedPartition[];
  /** The latest ones, oldest first. */
  readonly voidWrites: readonly Pick<Verdict, 'number' | 'index' | 'atMs' | 'error'>[];
}

/** What a bug report needs from a node beside its status. See DiagnosticsResponse in cluster.proto. */
export interface Diagnostics {
  readonly runtime: Readonly<Record<string, string>>;
  readonly settings: Readonly<Record<string, string>>;
  readonly internalErrors: readonly (ErrorSummary & { readonly stack?: string | undefined })[];
  readonly metrics: Readonly<Record<string, number>>;
}

/** See the fields of `Containment`. */
interface State {
  readonly entries: RegistryEntries;
  readonly quarantines: Quarantines;
  readonly suspects: readonly SuspectCopy[];
}

export function summarizeErrors(reports: readonly ErrorSummary[]): readonly ErrorSummary[] {
  return reports.map(({ scope, summary, count, firstAtMs, lastAtMs }) => ({
    scope,
    summary,
    count,
    firstAtMs,
    lastAtMs,
  }));
}

/** @param map Undefined in raft mode. */
export function reportContainment(
  { entries, quarantines, suspects }: State,
  map: ClusterMap | undefined,
  members: readonly { readonly raftId: number }[],
): ContainmentReport {
  const affected = map?.groups.filter(({ id }) => suspects.some(({ group }) => group === id)) ?? [];
  return {
    quarantines: quarantines.all.length,
    suspectCopies: [
      ...suspects.map(({ nodeId, group, position }) => ({ nodeId, partition: `${group}.${position}` })),
      ...suspectStoresIn(entries, members).map(({ nodeId }) => ({ nodeId, partition: WHOLE_STORE })),
    ],
    stoppedPartitions: affected.flatMap((group) => stoppedIn(group, suspects)),
    voidWrites: voidWritesIn(entries).map(({ number, index, atMs, error }) => ({ number, index, atMs, error })),
  };
}

function stoppedIn(group: Group, suspects: readonly SuspectCopy[]): StoppedPartition[] {
  const suspectNodes = group.inSync.filter((member) => isSuspect(suspects, group, member)).map(({ nodeId }) => nodeId);
  const missingNodes = group.holders.filter((id) => !group.inSync.some(({ nodeId }) => nodeId === id));
  const k = kOf(group);
  const positions = Array.from({ length: k }, (_, position) => position);
  const able = missingNodes.filter((id) => !isResyncBlocked(suspects, group, id));
  const awaitedNodes = group.inSync.length - suspectNodes.length + able.length >= k ? able : [];
  const nodes = { suspectNodes, missingNodes, awaitedNodes };
  return positions.flatMap((position) => {
    const stoppage = stoppageOf(suspects, group, position);
    return stoppage === undefined ? [] : { partition: `${group.id}.${position}`, ...stoppage, ...nodes };
  });
}
