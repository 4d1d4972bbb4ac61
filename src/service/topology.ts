/** Where clients can send their requests, by what the data plane of this node knows. */
import type { DataPlane } from '../actors/data/data-plane.js';
import type { Mode } from '../base/ids.js';
import { EMPTY_MAP, primaryOf } from '../cluster/map/cluster-map.js';
import { reportMap, type MapReport } from '../cluster/map/map-report.js';
import { partitionOfSlot, slotOf } from '../cluster/slots.js';

/** Where a client can send its requests. Addresses are host:port of client ports. */
export interface Topology {
  readonly nodes: readonly string[];
  /** raft mode: the node that writes take the shortest way to; empty while none is known, and in ecc mode. */
  readonly leader: string;
  readonly mode: string;
  /** ecc mode: data positions of a group; 0 in raft mode, and until the groups have been created. */
  readonly k: number;
  /** ecc mode: the primary of each partition, k for each group; empty while it is not known. */
  readonly primaries: readonly string[];
  /** Raft index of the map that says so: of two nodes' words the one with the larger index is newer. */
  readonly mapIndex: number;
  /** ecc mode: how many losses of data each group has had. */
  readonly lossGenerations: readonly number[];
  /** Empty until the cluster is founded. */
  readonly clusterId: string;
}

/** The map as the plane has applied it; without groups in raft mode, and until they have been created. */
export function mapOf({ map, appliedIndex }: DataPlane): MapReport {
  return reportMap(map ?? EMPTY_MAP, map === undefined ? 0 : appliedIndex);
}

export function topologyOf(
  mode: Mode,
  { currentView, map, appliedIndex }: Pick<DataPlane, 'currentView' | 'map' | 'appliedIndex'>,
): Topology {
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

/** Client address of the node that decides the writes to `key`; empty while none is known. */
export function leaderOfKey({ leader, k, primaries }: Topology, key: Uint8Array): string {
  if (k === 0 || primaries.length === 0) return leader;
  const { group, position } = partitionOfSlot(slotOf(key), primaries.length / k, k);
  return primaries[group * k + position] ?? '';
}

/** Where requests should go, told to whoever listens each time that it changes. */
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

  /** Calls `listener` after each change, until the function that it returns is called. */
  listen(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** What the topology is read from has changed, and it may have as well. */
  maybePublish(): void {
    const { leader, nodes, k, primaries, lossGenerations, clusterId } = this.read();
    const published = [clusterId, leader, ...nodes, k, ...primaries, ...lossGenerations].join(' ');
    if (published === this.published) return;
    this.published = published;
    for (const listener of this.listeners) listener();
  }
}
