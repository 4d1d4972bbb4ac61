/** This module derives the topology for clients from what this node's data plane knows. */
import type { Mode } from '../base/ids.js';
import { type ClusterMap, EMPTY_MAP, primaryOf } from '../core/cluster/map/cluster-map.js';
import { reportMap, type MapReport } from '../core/cluster/map/map-report.js';
import { partitionOfSlot, slotOf } from '../core/cluster/slots.js';
import type { ClusterView } from '../core/cluster/view.js';

/** The cluster state that a data plane has applied. */
export interface AppliedState {
  readonly currentView: ClusterView | undefined;
  readonly map: ClusterMap | undefined;
  readonly appliedIndex: number;
}

/** Describes where a client can send its requests. Addresses are the host:port of client ports. */
export interface Topology {
  readonly nodes: readonly string[];
  /** In raft mode, the node that is the shortest path for writes. It is empty while none is known, and in ecc mode. */
  readonly leader: string;
  readonly mode: string;
  /**
   * In ecc mode, the number of data positions in a group. It is 0 in raft mode and until the groups have been created.
   */
  readonly k: number;
  /** In ecc mode, the primary of each partition, k per group. An entry is empty while its primary is unknown. */
  readonly primaries: readonly string[];
  /**
   * The Raft index of the map that this topology reflects. Of two nodes' topologies, the one with the larger index is
   * newer.
   */
  readonly mapIndex: number;
  /** In ecc mode, the number of data losses that each group has had. */
  readonly lossGenerations: readonly number[];
  /** The cluster id, which is empty until the cluster is founded. */
  readonly clusterId: string;
}

/** Returns the map as the plane has applied it. It has no groups in raft mode, or before they are created. */
export function mapOf({ map, appliedIndex }: AppliedState): MapReport {
  return reportMap(map ?? EMPTY_MAP, map === undefined ? 0 : appliedIndex);
}

export function topologyOf(mode: Mode, { currentView, map, appliedIndex }: AppliedState): Topology {
  const members = currentView?.members ?? [];
  const addresses = new Map(members.map(({ nodeId, clientAddress }) => [nodeId, clientAddress]));
  const { k, groups } = map ?? EMPTY_MAP;
  const primaries = groups.flatMap((group) =>
    Array.from({ length: k }, (_, position) => {
      const primary = primaryOf(group, position);
      return primary === undefined ? '' : (addresses.get(primary.nodeId) ?? '');
    }),
  );
  const leader = members.find(({ raftId }) => raftId === currentView?.leader)?.clientAddress ?? '';
  return {
    nodes: [...addresses.values()].filter((address) => address !== ''),
    leader: mode === 'raft' ? leader : '',
    mode,
    k,
    primaries,
    mapIndex: map === undefined ? 0 : appliedIndex,
    lossGenerations: groups.map(({ lossGeneration }) => lossGeneration),
    clusterId: currentView?.clusterId ?? '',
  };
}

/** Returns the client address of the node that decides writes to `key`, or an empty string while none is known. */
export function primaryOfKey({ leader, k, primaries }: Topology, key: Uint8Array): string {
  if (k === 0 || primaries.length === 0) return leader;
  const { group, position } = partitionOfSlot(slotOf(key), primaries.length / k, k);
  return primaries[group * k + position] ?? '';
}

/** Notifies listeners whenever the topology changes. */
export class TopologyUpdates {
  private readonly read: () => Topology;
  private readonly listeners = new Set<() => void>();
  private published = '';

  constructor(read: () => Topology) {
    this.read = read;
  }

  get current(): Topology {
    return this.read();
  }

  /** Calls `listener` after each change, until the returned function is called. */
  listen(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Notifies the listeners if the topology has changed. Call it whenever the topology's inputs change. */
  maybePublish(): void {
    const { leader, nodes, k, primaries, lossGenerations, clusterId } = this.read();
    const published = [clusterId, leader, ...nodes, k, ...primaries, ...lossGenerations].join(' ');
    if (published === this.published) return;
    this.published = published;
    for (const listener of this.listeners) listener();
  }
}
