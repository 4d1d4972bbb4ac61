/** Derives the slot owners for Redis Cluster clients from the data plane's state. */
import { createHash } from 'node:crypto';
import type { DataPlane } from '../../actors/data/data-plane.js';
import { parseAddress } from '../../base/address.js';
import { ALL_SLOTS } from '../../base/slots.js';
import { EMPTY_MAP, type ClusterMap, groupOf } from '../../core/cluster/map/cluster-map.js';
import { primariesOf, shareOfSlots, slotTableOf } from '../../core/cluster/map/slot-table.js';
import { slotsInBothShapes, targetOf } from '../../core/cluster/reshape/reshape.js';
import type { ClusterView } from '../../core/cluster/view.js';
import { SlotHistory } from '../../redis/client/slot-history.js';
import type { SlotOwner, SlotOwners } from '../../redis/client/slot-owners.js';

interface Derived {
  readonly view: ClusterView | undefined;
  readonly map: ClusterMap | undefined;
  readonly isIsolated: boolean;
  readonly owners: SlotOwners;
}

export class SlotOwnersOfNode {
  private readonly nodeId: string;
  private readonly ownAddress: string;
  private readonly plane: Pick<DataPlane, 'currentView' | 'map' | 'appliedIndex'>;
  private readonly isIsolated: () => boolean;
  /** The cached slot owners, with the view and map they were derived from. Every request reads them. */
  private made: Derived | undefined;
  private readonly history: SlotHistory;
  /** Whether all slots have had a primary. Until then the cluster may be new, and its slots are not orphans. */
  private hasSeenPrimaries = false;

  /**
   * @param ownAddress The address at which clients reach this node.
   * @param isIsolated Returns whether the nodes that this one misses are probably up, and can serve its clients.
   */
  constructor(
    nodeId: string,
    ownAddress: string,
    plane: Pick<DataPlane, 'currentView' | 'map' | 'appliedIndex'>,
    isIsolated = (): boolean => false,
    history = new SlotHistory(),
  ) {
    this.history = history;
    this.isIsolated = isIsolated;
    this.nodeId = nodeId;
    this.ownAddress = ownAddress;
    this.plane = plane;
  }

  get current(): SlotOwners {
    return this.refresh();
  }

  /** Call it whenever a primary changes, so that the history also has the slots that were held between two requests. */
  refresh(): SlotOwners {
    const { currentView: view, map } = this.plane;
    const { made } = this;
    const isIsolated = this.isIsolated();
    if (made !== undefined && made.view === view && made.map === map && made.isIsolated === isIsolated)
      return made.owners;
    const epoch = map === undefined ? (view?.term ?? 0) : this.plane.appliedIndex;
    const owners = this.make(view, map, epoch, isIsolated ? [] : (view?.missing ?? []));
    this.made = { view, map, isIsolated, owners };
    return owners;
  }

  /** @param eccMap Undefined in raft mode. */
  private make(
    view: ClusterView | undefined,
    eccMap: ClusterMap | undefined,
    epoch: number,
    down: readonly string[],
  ): SlotOwners {
    const map = eccMap ?? EMPTY_MAP;
    const self = this.ownerAt(this.nodeId, this.ownAddress, view);
    const leaders = [...primariesOf(map)];
    if (leaders.length === 0) leaders.push(view?.members.find(({ raftId }) => raftId === view.leader)?.nodeId);
    const byPartition = leaders.map((nodeId) => {
      const address = view?.redisClusterAddresses.find((known) => known.nodeId === nodeId)?.address;
      // A client is not redirected to a node that is down. This node holds its request until there is a new leader.
      const isUp = nodeId !== undefined && nodeId !== this.nodeId && !down.includes(nodeId);
      return isUp && address !== undefined ? this.ownerAt(nodeId, address, view) : self;
    });
    const { history } = this;
    const reshapedSlots = slotsInBothShapes(map, this.nodeId);
    const ranges = eccMap === undefined ? [ALL_SLOTS] : slotTableOf(map).ranges;
    // A data holder that has restarted may have lost its history, and is not primary until it has caught up.
    const holders = slotTableOf(map).ranges.map(({ group, position }) => groupOf(map, group)?.holders[position]);
    const held = ranges.filter((_, i) => leaders[i] === this.nodeId || holders[i] === this.nodeId);
    history.hold([...held, ...reshapedSlots], performance.now());
    this.hasSeenPrimaries ||= ranges.every((_, i) => leaders[i] !== undefined) && ranges.length > 0;
    const hasFailed = (nodeId: string | undefined): boolean => nodeId === undefined || down.includes(nodeId);
    const orphanedSlots = this.hasSeenPrimaries ? ranges.filter((_, i) => hasFailed(leaders[i])) : [];
    if (map.history === undefined) return { self, byPartition, epoch, history, orphanedSlots };
    const target = map.reshape?.migration?.phase === 'fenced' ? targetOf(map) : undefined;
    return {
      self,
      byPartition,
      epoch,
      slots: slotTableOf(map),
      history,
      orphanedSlots,
      reshapedSlots,
      switchingSlots: target && shareOfSlots(map, target),
    };
  }

  private ownerAt(nodeId: string, address: string, view: ClusterView | undefined): SlotOwner {
    const { host = '', port = 0 } = parseAddress(address) ?? {};
    const id = createHash('sha1')
      .update(`${view?.clusterId ?? ''} ${nodeId}`)
      .digest('hex');
    return { id, host, port };
  }
}
