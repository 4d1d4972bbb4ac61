/** Describes slow and flapping nodes, and what the cluster does about them (docs/operations/slow-nodes.md). Pure. */
import { type Cause, type Decision, EXCLUSION_SETTING } from '../../../core/cluster/health/node-health.js';
import type { ClusterReport, NodeReport, SuspectReport } from '../cluster-report.js';

export interface Suspect extends SuspectReport {
  readonly nodeId: string;
}

/** The fields of a LatencyReport, with their labels in metrics and their names in text. */
export const LATENCIES = [
  { field: 'roundTripMs', label: 'round_trip', name: 'peer RTT' },
  { field: 'jitterMs', label: 'jitter', name: 'jitter' },
  { field: 'lagMs', label: 'loop_lag', name: 'loop lag' },
  { field: 'flushMs', label: 'flush', name: 'flush' },
] as const;

/** A node of a later release may report causes and decisions that these tables lack. */
const CAUSE_TEXTS: Readonly<Record<string, { readonly fault: string; readonly check: string }>> = {
  network: { fault: 'has a slow network', check: 'delay, packet loss and a full link' },
  cpu: { fault: 'is short of CPU time', check: 'other busy processes, CPU limits and swapping' },
  disk: { fault: 'has a slow disk', check: 'other users of its disk, I/O limits and disk errors' },
  flapping: { fault: 'is flapping', check: 'pauses, swapping and network outages' },
  link: { fault: 'had a broken link', check: 'packet loss, a wrong MTU and firewall rules' },
} satisfies Record<Cause, unknown>;

const REASONS_TO_STAY: Readonly<Record<string, string>> = {
  redundancy: 'too little redundancy would remain',
  'other-node': 'another node is down, out of sync, stopping or slow',
  reconfiguration: 'a reshape or the removal of a node is in progress',
  disabled: `${EXCLUSION_SETTING} is off`,
  readmitted: 'an operator has readmitted it',
} satisfies Record<Exclude<Decision, 'excluded'>, string>;

export function suspectsOf({ nodes }: ClusterReport): readonly Suspect[] {
  return nodes.flatMap(({ nodeId, suspect }) => (suspect === undefined ? [] : { nodeId, ...suspect }));
}

export function isExcludedNode({ suspect }: Pick<NodeReport, 'suspect'>): boolean {
  return suspect?.decision === 'excluded';
}

/** Returns a phrase without figures, such as "n3 has a slow disk and is excluded". */
export function summarizeSuspect(suspect: Suspect): string {
  return `${faultOf(suspect)}${isExcludedNode({ suspect }) ? ' and is excluded' : ''}`;
}

/** Gives the cause with its figures, and says when the node returns or why it stays. */
export function describeSuspect(suspect: Suspect): string {
  const { decision, latencyMs, usualMs, incidents, probationMs, goodMs } = suspect;
  const figures = [
    ...(latencyMs > 0 ? [`${formatMs(latencyMs)}, its peers ${formatMs(usualMs)}`] : []),
    ...(incidents > 1 ? [`${incidents} incidents`] : []),
  ];
  const fault = `${faultOf(suspect)}${figures.length === 0 ? '' : ` (${figures.join('; ')})`}`;
  const probation = `${probationMs / 1000} s of good probes (${goodMs / 1000} s so far)`;
  if (isExcludedNode({ suspect })) return `${fault} and is excluded: it returns after ${probation}`;
  const reason = REASONS_TO_STAY[decision] ?? decision;
  return `${fault} but is not excluded, because ${reason}: it counts as healthy after ${probation}`;
}

export function suspectAdvice(suspect: Suspect): readonly string[] {
  const { nodeId, cause } = suspect;
  const check = `check the machine of ${nodeId} for ${CAUSE_TEXTS[cause]?.check ?? 'faults'}`;
  return isExcludedNode({ suspect }) ? [check, `or ${readmitHint(nodeId)}`] : [check];
}

export function readmitHint(nodeId: string): string {
  return `take it back now, although it may delay clients: dcache cluster recover --readmit ${nodeId}`;
}

/** Fewer restarts are usual during maintenance. The alert DcacheCrashLoop has the same threshold. */
const CRASH_LOOP_RESTARTS = 3;

export const CRASH_LOOP_HINT =
  "read the end of its log, and check its machine for the kernel's OOM killer and failing liveness probes";

export function describeCrashLoops({ nodes }: ClusterReport): readonly string[] {
  return nodes.flatMap(({ nodeId, recentRestarts = 0 }) =>
    recentRestarts < CRASH_LOOP_RESTARTS
      ? []
      : `${nodeId} may be in a crash loop: it has restarted ${recentRestarts} times, less than ten minutes apart`,
  );
}

/** Returns one line per measurement, such as "loop lag: n1 2.0 ms, n2 310 ms". */
export function latencyLines({ nodes }: ClusterReport): readonly string[] {
  return LATENCIES.flatMap(({ field, name }) => {
    const figures = nodes.flatMap(({ nodeId, latency }) => {
      const ms = latency?.[field];
      return ms === undefined ? [] : `${nodeId} ${formatMs(ms)}`;
    });
    return figures.length === 0 ? [] : `${name}: ${figures.join(', ')}`;
  });
}

/** Returns a predicate, such as "has a slow disk". */
export function describeCause(cause: string): string {
  return CAUSE_TEXTS[cause]?.fault ?? 'is slow';
}

function faultOf({ nodeId, cause }: Suspect): string {
  return `${nodeId} ${describeCause(cause)}`;
}

function formatMs(ms: number): string {
  return `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
}
