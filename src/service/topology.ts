/** This module derives the topology for clients from what this node's data plane knows. */
import type { Mode } from '../base/ids.js';
import { evenRange, slotOf, type SlotRange } from '../base/slots.js';
import { type ClusterMap, EMPTY_MAP } from '../core/cluster/map/cluster-map.js';
import { reportMap, type MapReport } from '../core/cluster/map/map-report.js';
import { evenSlotTable, primariesOf, type SlotTable, slotTableOf } from '../core/cluster/map/slot-table.js';
import type { ClusterView } from '../core/cluster/view.js';

const DIVISIONS_PER_PARTITION = 8;
const MAX_DIVISIONS = 4_096;

/** The cluster state that a data plane has applied. */
export interface AppliedState {
  readonly currentView: ClusterView | undefined;
  readonly map: ClusterMap | undefined;
  readonly appliedIndex: number;
}

/** Describes where a client can send its requests. Addresses are the host:port of client ports. */
export interface Topology {
  readonly nodes: readonly string[];
  /** The nodes that are excluded as slow. They still serve, but clients prefer others, and peers do not wait for them. */
  readonly excluded?: readonly string[];
  /** In raft mode, the node that is the shortest path for writes. It is empty while none is known, and in ecc mode. */
  readonly leader: string;
  readonly mode: string;
  /**
   * In ecc mode, the number of data positions in a group. It is 0 in raft mode and until the groups have been created.
   */
  readonly k: number;
  /** In ecc mode, the primary of each partition, in slot order. An entry is empty while its primary is unknown. */
  readonly primaries: readonly string[];
  /** The slots of those partitions, once the cluster has been reshaped. Until then they share the slots evenly. */
  readonly slots?: SlotTable;
  /**
   * The Raft index of the map that this topology reflects. Of two nodes' topologies, the one with the larger index is
   * newer.
   */
  readonly mapIndex: number;
  /** In ecc mode, the number of data losses that each group has had, by group ID. */
  readonly lossGenerations: readonly number[];
  /** The cluster id, which is empty until the cluster is founded. */
  readonly clusterId: string;
  /**
   * Whether the cluster accepts write IDs (docs/internals/exactly-once.md). Clients use a capability only once a node has
   * announced it, so a node always sets this field and the next two.
   */
  readonly writeIds?: boolean | undefined;
  /** Whether the values within a transaction have their own versions (store/step-versions.ts). */
  readonly stepVersions?: boolean | undefined;
  /** Whether a bulk set may have `sharesReply`. */
  readonly sharedReplies?: boolean | undefined;
}

/** Returns the map as the plane has applied it. It has no groups in raft mode, or before they are created. */
export function mapOf({ map, appliedIndex }: AppliedState): MapReport {
  return reportMap(map ?? EMPTY_MAP, map === undefined ? 0 : appliedIndex);
}

export function topologyOf(
  mode: Mode,
  { currentView, map, appliedIndex }: AppliedState,
  excludedIds: readonly string[] = [],
): Topology {
  const members = currentView?.members ?? [];
  const addresses = new Map(members.map(({ nodeId, clientAddress }) => [nodeId, clientAddress]));
  const known = map ?? EMPTY_MAP;
  const { k } = known;
  const slots = slotTableOf(known);
  const primaries = primariesOf(known).map((nodeId) => (nodeId && addresses.get(nodeId)) ?? '');
  const leader = members.find(({ raftId }) => raftId === currentView?.leader)?.clientAddress ?? '';
  const excluded = members.flatMap(({ nodeId, clientAddress }) => (excludedIds.includes(nodeId) ? clientAddress : []));
  return {
    nodes: [...addresses.values()].filter((address) => address !== ''),
    ...(excluded.length > 0 && { excluded }),
    leader: mode === 'raft' ? leader : '',
    mode,
    k,
    primaries,
    mapIndex: map === undefined ? 0 : appliedIndex,
    ...(slots.version > 0 && { slots }),
    lossGenerations: lossGenerationsOf(known),
    clusterId: currentView?.clusterId ?? '',
    writeIds: true,
    stepVersions: true,
    sharedReplies: true,
  };
}

function lossGenerationsOf({ groups, history }: ClusterMap): readonly number[] {
  const generations = new Array<number>(history?.nextGroupId ?? groups.length).fill(0);
  for (const { group, lossGeneration } of history?.droppedLosses ?? []) generations[group] = lossGeneration;
  for (const { id, lossGeneration } of groups) generations[id] = lossGeneration;
  return generations;
}

/** In raft mode there is one partition. */
export function slotsOf({ slots, primaries, mode }: Topology): SlotTable {
  return slots ?? evenSlotTable(mode === 'raft' ? 1 : primaries.length);
}

/** Returns the client address of the node that decides writes to `key`, or an empty string while none is known. */
export function primaryOfKey(topology: Topology, key: Uint8Array): string {
  const { leader, k, primaries } = topology;
  if (k === 0 || primaries.length === 0) return leader;
  return primaries[slotsOf(topology).indexOf(slotOf(key))] ?? '';
}

/**
 * Returns `k` and `primaries` for clients, which divide the slots evenly. During a reshape they get finer divisions, of
 * which some span two partitions. A request that reaches the wrong node is forwarded.
 */
export function evenPrimaries({ k, primaries, slots }: Topology): { k: number; primaries: string[] } {
  const isEven = slots?.ranges.every(({ first }, i) => first === evenRange(i, primaries.length).first) ?? true;
  if (slots === undefined || (isEven && primaries.length % k === 0)) return { k, primaries: [...primaries] };
  const count = Math.min(MAX_DIVISIONS, DIVISIONS_PER_PARTITION * primaries.length);
  const middleOf = ({ first, last }: SlotRange): number => (first + last) >> 1;
  const primaryOfDivision = (i: number): string => primaries[slots.indexOf(middleOf(evenRange(i, count)))] ?? '';
  return { k: 1, primaries: Array.from({ length: count }, (_, i) => primaryOfDivision(i)) };
}

/** Notifies listeners whenever the topology changes. */
export class TopologyUpdates {
  private readonly read: () => Topology;
  private readonly listeners = new Set<() => void>();
  private published = '';
  private knownMode: string | undefined;
  /** The version of the newest published `slots`, which is cheaper to read than `current`. */
  slotsVersion = 0;

  constructor(read: () => Topology) {
    this.read = read;
  }

  get current(): Topology {
    return this.read();
  }

  /** It is cheaper to read than `current`. */
  get mode(): string {
    return (this.knownMode ??= this.current.mode);
  }

  /** Calls `listener` after each change, until the returned function is called. */
  listen(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Notifies the listeners if the topology has changed. Call it whenever the topology's inputs change. */
  maybePublish(): void {
    const { leader, nodes, excluded, k, primaries, lossGenerations, clusterId, slots } = this.read();
    // A new group without losses is no change, for which tracking clients would drop their caches.
    const losses = lossGenerations.flatMap((generation, group) => (generation === 0 ? [] : `${group}:${generation}`));
    const published = [clusterId, leader, nodes, excluded, k, slots?.version, primaries, losses].join(' ');
    if (published === this.published) return;
    this.published = published;
    this.knownMode = undefined;
    this.slotsVersion = slots?.version ?? 0;
    for (const listener of this.listeners) listener();
  }
}
