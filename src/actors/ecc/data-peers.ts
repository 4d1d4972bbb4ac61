/** Keeps data links to the nodes that share a group with this one, and reports which nodes it cannot reach. */
import type { NodeId } from '../../base/ids.js';
import { type ClusterMap, shardPositionOf } from '../../core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { Forwarder } from '../data/request-router.js';
import type { DataLinks } from './ports.js';

export class DataPeers {
  /** Set once the links are open. */
  links: DataLinks | undefined;
  private readonly self: NodeId;
  private readonly forwarder: Forwarder;
  /** The nodes with which this one has data links. */
  private peers: ReadonlySet<NodeId> = new Set();

  constructor(self: NodeId, forwarder: Forwarder) {
    this.self = self;
    this.forwarder = forwarder;
  }

  connect(map: ClusterMap, view: ClusterView | undefined): void {
    const { self } = this;
    const neighbours = new Set(
      map.groups.flatMap((group) =>
        shardPositionOf(group, self) < 0 ? [] : [...group.holders, ...group.joining.map(({ nodeId }) => nodeId)],
      ),
    );
    const peers = (view?.members ?? []).filter(
      ({ nodeId, dataAddress }) => nodeId !== self && neighbours.has(nodeId) && dataAddress !== '',
    );
    this.peers = new Set(peers.map(({ nodeId }) => nodeId));
    this.links?.setPeers(peers.map(({ nodeId, dataAddress }) => ({ nodeId, dataAddress })));
  }

  /** Nodes that share no group have no data link, but forward requests to each other. Their control link counts instead. */
  disconnected(view: ClusterView | undefined): readonly NodeId[] {
    const { members = [], missing = [] } = view ?? {};
    const isLinked = (id: NodeId): boolean =>
      this.peers.has(id) ? this.links?.isResponsive(id) === true : !missing.includes(id);
    return members
      .filter(
        ({ nodeId, clientAddress }) => !isLinked(nodeId) || this.forwarder.cannotConnect?.(clientAddress) === true,
      )
      .map(({ nodeId }) => nodeId);
  }
}
