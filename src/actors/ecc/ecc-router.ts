/**
 * Routes this node's client requests in ecc mode to the primary of their partition: the local service, or the node that
 * the map names. Requests that concern all partitions are sent to each (all-partitions.ts).
 *
 * Another node's map may be older or newer. A node that is not the primary of the requested partition refuses with
 * WRONG_NODE, and the sender reroutes. While a partition has no primary, requests wait for a map change, unless too few
 * nodes are up.
 */
import { DcacheError, type ErrorCode } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import { SLOT_COUNT, slotOf, keyInSlot } from '../../base/slots.js';
import { detach } from '../../base/scheduling/detach.js';
import { lossCountOf } from '../../core/cluster/loss/losses.js';
import {
  groupOf,
  kOf,
  membersOf,
  type ClusterMap,
  EMPTY_MAP,
  type PartitionName,
  primaryOf,
} from '../../core/cluster/map/cluster-map.js';
import { rangeCode, type SlotTable, slotTableOf } from '../../core/cluster/map/slot-table.js';
import { targetOf } from '../../core/cluster/reshape/reshape.js';
import type { ClusterView } from '../../core/cluster/view.js';
import { type KeyHash, seedOfCluster, SipKeyHash } from '../../core/store/index/key-hash.js';
import type { Caller } from '../../protocol/replies.js';
import { type KvRequest, mayChange } from '../../protocol/requests.js';
import { isMessage, mayHaveEffect, isScripted, isStaged, type ScriptedTransaction } from '../../protocol/programs.js';
import type { PendingRequest } from '../data/pending-request.js';
import { lacksNodes, noLeaderError, RequestRouter, type RequestRouterDeps } from '../data/request-router.js';
import { commandOf } from '../data/request-turns.js';
import { countAll, flushAll, type Partitions, scanAll } from './all-partitions.js';
import { usesAllKeys } from './transactions/home-choice.js';
import { importTargetOf, isIdempotent } from './transactions/messages.js';
import { OptimisticReads, type OptimisticReadsDeps } from './transactions/optimistic-reads.js';
import { CoordinatorState } from './transactions/transaction-deps.js';
import type { UnavailableGroups } from './unavailable-groups.js';
import { partitionRefusal } from './partition-refusals.js';

/** The maximum backoff of a request that another node has refused. */
const RECHECK_MS = 20;
/**
 * Error codes from another node that mean that nothing was executed, and that a retry elsewhere or slightly later may
 * succeed.
 */
const REROUTE_CODES: readonly ErrorCode[] = ['WRONG_NODE', 'NO_LEADER', 'UNREACHABLE', 'SHUTTING_DOWN'];

export interface EccRouterDeps extends RequestRouterDeps {
  readonly self: NodeId;
  readonly unavailableGroups: UnavailableGroups;
  /** Serves a request for that partition. Returns false if this node neither is nor is becoming its primary. */
  serve(name: PartitionName, pending: PendingRequest): boolean;
  /** Returns whether the key's partition is served here, and neither drains nor has a failed disk. */
  acceptsWrites?(key: Uint8Array): boolean;
  /** What the node needs to run its clients' cross-partition programs itself. */
  readonly programs?: Omit<OptimisticReadsDeps, 'self' | 'routes' | 'scheduler' | 'primaryOf' | 'fallBack'> | undefined;
}

/** A partition and its primary, as far as this node knows. */
interface Route {
  readonly name: PartitionName;
  /** See `numberOf`. */
  readonly number: number;
  /** Undefined if the partition has no primary. */
  readonly primary: NodeId | undefined;
  /** The primary's client address, or empty if unknown. */
  readonly address: string;
}

export class EccRouter extends RequestRouter<EccRouterDeps> {
  /**
   * Whether too few nodes, or too few members of some group, are up. It is recomputed on each change and is read-only
   * for other classes.
   */
  isImpaired = false;
  private map: ClusterMap = EMPTY_MAP;
  /** This field and the next are read-only for other classes. */
  slots = slotTableOf(EMPTY_MAP);
  numberOf = numberingOf(this.slots);
  /** The routes in the order of `slots`. Empty until groups exist, and while they adopt a switch. */
  private routes: readonly Route[] = [];
  /** The routes to the target of a migration. */
  private importRoutes: readonly Route[] = [];
  private hash: KeyHash | undefined;
  private isUnparkDue = false;
  /** See `PartitionRoutes`. */
  lossAtMs = -Infinity;
  readonly coordinatorState = new CoordinatorState(() => this.deps.scheduler.nowMs());
  private readonly reads: OptimisticReads | undefined;

  constructor(deps: EccRouterDeps) {
    super(deps, RECHECK_MS);
    const { programs, self, scheduler } = deps;
    if (programs === undefined) return;
    this.reads = new OptimisticReads({
      ...programs,
      self,
      scheduler,
      routes: this,
      primaryOf: this.primaryOf.bind(this),
      fallBack: (pending) => {
        if (pending.settled) return;
        pending.extendDeadline(scheduler.nowMs());
        this.route(pending);
      },
    });
    this.coordinatorState.respondToRead = this.reads.respondTo.bind(this.reads);
  }

  /** The reason why this node cannot serve now, or undefined if it can. */
  get notServing(): string | undefined {
    if (this.draining) return 'the node is stopping';
    if (this.outOfService !== undefined) return this.outOfService;
    const { map, view, notServingReason: obstacle } = this;
    if (view === undefined) return 'the node is starting';
    const unavailable = this.shortage ?? this.deps.unavailableGroups.worst;
    if (obstacle === undefined && unavailable !== undefined) return unavailable.message;
    const orphan = this.routes.find(({ primary }) => primary === undefined)?.name;
    const isServing = obstacle === undefined && this.shortage === undefined && map.groups.length > 0;
    return isServing && orphan === undefined ? undefined : noPrimaryError(this.routingState, orphan).message;
  }

  get shortage(): DcacheError | undefined {
    const { view } = this;
    return view !== undefined && lacksNodes(view) ? noLeaderError(view, undefined) : undefined;
  }

  protected get unservedError(): DcacheError {
    return noPrimaryError(this.routingState, undefined);
  }

  /** Call it before the groups see a map. After a switch, requests wait for `onMap`, or old owners would get them. */
  onSlots(map: ClusterMap): void {
    if (lossCountOf(map) > lossCountOf(this.map)) this.lossAtMs = this.deps.scheduler.nowMs();
    const slots = slotTableOf(map);
    if (slots.version === this.slots.version && slots.ranges.length === this.slots.ranges.length) return;
    this.slots = slots;
    this.numberOf = numberingOf(slots);
    this.routes = [];
    this.doubts?.onLogsChanged();
  }

  onMap(map: ClusterMap): void {
    this.onSlots(map);
    this.map = map;
    this.planRoutes();
    this.onOwnersChanged(
      (request) => this.routeOf(request)?.primary,
      (request) => !mayChange(request) || isIdempotent(request),
    );
    this.unpark();
  }

  onView(view: ClusterView): void {
    this.view = view;
    this.planRoutes();
    this.onUnavailableGroups();
  }

  onObstacle(message: string | undefined): void {
    this.obstacle = message;
  }

  /** Called when the set of groups with too few running members has changed. */
  onUnavailableGroups(): void {
    this.isImpaired = this.shortage !== undefined || this.deps.unavailableGroups.isAnyReported;
    this.unpark();
  }

  /** Called when this node has become, or ceased to be, the primary of a partition. */
  onRolesChanged(): void {
    this.unpark();
  }

  /** Prepares to forward requests to these nodes, which are about to take over partitions from this one. */
  prepareFor(nodeIds: ReadonlySet<NodeId>): void {
    const { self, forwarder } = this.deps;
    for (const { nodeId, clientAddress } of this.view?.members ?? []) {
      if (nodeId !== self && nodeIds.has(nodeId) && clientAddress !== '') forwarder.prepare?.(clientAddress);
    }
  }

  /** Takes back a request from a service that can no longer answer it. */
  release(pending: PendingRequest): void {
    this.park(pending);
    // The map that ended the service may have been applied long ago, and no other may follow.
    if (this.isUnparkDue) return;
    this.isUnparkDue = true;
    this.deps.scheduler.after(RECHECK_MS, () => {
      this.isUnparkDue = false;
      this.unpark();
    });
  }

  private get routingState(): { view: ClusterView | undefined; map: ClusterMap; obstacle: string | undefined } {
    return { view: this.view, map: this.map, obstacle: this.notServingReason };
  }

  /** The obstacle to report. One peer's objection does not count once this node has enrolled and follows a leader. */
  private get notServingReason(): string | undefined {
    return (this.view?.leader ?? 0) === 0 ? this.obstacle : undefined;
  }

  /** Returns the partition of the key, or undefined while its reads must be routed. */
  partitionOf(key: Uint8Array): PartitionName | undefined {
    return this.readRouteOf(key)?.name;
  }

  /** See `PartitionRoutes`. */
  primaryOf(key: Uint8Array): NodeId | undefined {
    return this.readRouteOf(key)?.primary;
  }

  canBeHome(key: Uint8Array): boolean {
    return this.primaryOf(key) === this.deps.self && this.deps.acceptsWrites?.(key) === true;
  }

  private readRouteOf(key: Uint8Array): Route | undefined {
    const { containment } = this.deps;
    if (containment.isActive && containment.quarantines.ofKey(key) !== undefined) return undefined;
    const route = this.draining ? undefined : this.routes[this.slots.indexOf(slotOf(key))];
    return route === undefined || this.doubts?.delaysReads(route.number) === true ? undefined : route;
  }

  /** See `PartitionRoutes`. */
  placementOf(key: Uint8Array): { readonly group: number; readonly nodes: readonly NodeId[] } | undefined {
    const route = this.routes[this.slots.indexOf(slotOf(key))];
    const group = route && groupOf(this.map, route.name.group);
    if (route?.primary === undefined || group === undefined) return undefined;
    const members = membersOf(group, kOf(group), route.name.position).map(({ nodeId }) => nodeId);
    return { group: group.id, nodes: [...new Set([route.primary, ...members])] };
  }

  override ask(request: KvRequest, timeoutMs: number, forwarded: boolean, caller: Caller): void {
    // A client names a partition by its index, whatever the history of the cluster.
    const range = forwarded || 'key' in request ? undefined : this.slots.ranges[request.partition ?? -1];
    const addressed = range && ({ ...request, partition: this.slots.addressOf(range) } as KvRequest);
    super.ask(addressed ?? request, timeoutMs, forwarded, caller);
  }

  get defersBatches(): boolean {
    return (this.map.reshape?.migration?.phase ?? 'copying') !== 'copying';
  }

  protected dispatch(pending: PendingRequest): void {
    const { request } = pending;
    if (this.refuseIfQuarantined(pending)) return;
    if (this.routes.length === 0) return this.park(pending);
    if (!('key' in request) && request.partition === undefined)
      return detach(this.routeToAll(pending), (error) => pending.interrupt(error));
    const route = this.routeOf(request);
    if (route !== undefined) this.take(pending, route);
    else if (this.slots.version > 0 || 'key' in request || (request.partition ?? 0) >= SLOT_COUNT)
      pending.failed(new DcacheError('WRONG_NODE', 'a reshape has replaced the partition that the request names'));
    else pending.failed(new DcacheError('INVALID_ARGUMENT', `there are ${this.routes.length} partitions`));
  }

  /** Returns undefined if the request names a partition that this node's map does not have. */
  private routeOf(request: KvRequest): Route | undefined {
    if (!('key' in request)) return this.routes[this.slots.at(request.partition ?? -1)?.index ?? -1];
    const target = request.type === 'transaction' ? importTargetOf(request) : undefined;
    if (target === undefined) return this.routes[this.slots.indexOf(slotOf(request.key))];
    return this.importRoutes.find(({ name }) => name.group === target.group && name.position === target.position);
  }

  /** Sends the request to every partition. */
  private async routeToAll(pending: PendingRequest): Promise<void> {
    const { request } = pending;
    const partitions: Partitions = {
      slots: () => this.slots,
      ask: (part) => this.send(part, Math.max(1, pending.deadlineMs - this.deps.scheduler.nowMs()), pending),
      sleep: (delayMs) => new Promise((resolve) => this.deps.scheduler.after(delayMs, resolve)),
      tagOf: (key) =>
        (this.hash ??= new SipKeyHash(seedOfCluster(this.view?.clusterId ?? ''))).keyTag(key, 0, key.length),
    };
    const isLate = (): boolean => this.deps.scheduler.nowMs() >= pending.deadlineMs - pending.timeoutMs / 2;
    if (request.writeId !== undefined)
      throw new DcacheError('INVALID_ARGUMENT', 'a flush with a write ID must name a partition');
    if (request.type === 'count') pending.done(await countAll(partitions, request));
    else if (request.type === 'scan') pending.done(await scanAll(partitions, request, isLate));
    else if (request.type === 'flush') {
      pending.enter('applying');
      pending.done(await flushAll(partitions, request));
    }
  }

  /** Routes the request to the primary of the partition. */
  private take(pending: PendingRequest, route: Route): void {
    const { name, primary, address } = route;
    const unavailable = this.isImpaired ? this.deps.unavailableGroups.withoutPrimary(name) : undefined;
    if (unavailable !== undefined) return pending.failed(this.shortage ?? unavailable);
    const { containment } = this.deps;
    const refusal = containment.isActive ? partitionRefusal(containment, this.map, name, pending.request) : undefined;
    if (refusal !== undefined) return pending.failed(refusal);
    if (primary === undefined) return this.park(pending);
    if (this.doubts?.tryAdmit(pending, route.number) === false) return;
    if (isScripted(pending.request) && this.tryRunHere(pending, pending.request, route)) return;
    if (primary === this.deps.self) {
      if (!this.deps.serve(name, pending)) this.park(pending);
      return;
    }
    if (pending.forwarded) {
      const detail = `this node is not the primary of partition ${name.group}.${name.position}; ${primary} is`;
      return pending.failed(new DcacheError('WRONG_NODE', detail));
    }
    if (address === '' || (this.isImpaired && this.shortage !== undefined)) this.park(pending);
    else this.forward(pending, primary, address);
  }

  /** Returns whether a cross-partition program of this node's client runs without a hop to its first key. */
  private tryRunHere(pending: PendingRequest, request: ScriptedTransaction, first: Route): boolean {
    const { reads, deps } = this;
    pending.homeKey = undefined;
    if (request.requests.length === 1 || pending.forwarded || this.isImpaired || reads === undefined) return false;
    if (pending.hasTriedHere || isMessage(request) || isStaged(request)) return false;
    if (request.requests.every(({ key }) => this.numberOf(key) === first.number)) return false;
    pending.hasTriedHere = true;
    if (request.script.readsOnly) {
      reads.submit(pending, request);
      return true;
    }
    if (this.map.reshape?.migration !== undefined || !usesAllKeys(commandOf(request, deps.programs?.engine)))
      return false;
    pending.homeKey = this.coordinatorState.homes.homeKeyOf(request, this, deps.scheduler.nowMs());
    const home = pending.homeKey && this.partitionOf(pending.homeKey);
    if (home !== undefined && !deps.serve(home, pending)) this.park(pending);
    return home !== undefined;
  }

  protected onForwardFailed(pending: PendingRequest, failure: DcacheError): void {
    const isRead = !mayHaveEffect(pending.request);
    const shouldReroute = REROUTE_CODES.includes(failure.code) || (isRead && failure.code === 'OUTCOME_UNKNOWN');
    // When all nodes stop, a transaction message would keep this one from draining. Its sender repeats it if necessary.
    if (shouldReroute && !(this.draining && isMessage(pending.request))) this.reroute(pending);
    else pending.failed(failure);
  }

  protected keyOf(request: KvRequest): Uint8Array {
    return 'key' in request ? request.key : keyInSlot(this.slots.firstSlotAt(request.partition ?? 0));
  }

  protected logOf(key: Uint8Array): number {
    return this.numberOf(key);
  }

  private planRoutes(): void {
    const { map } = this;
    const addresses = new Map(this.view?.members.map(({ nodeId, clientAddress }) => [nodeId, clientAddress]));
    const routeTo = ({ group: id, position }: PartitionName, number = -1): Route => {
      const group = groupOf(map, id);
      const primary = group && primaryOf(group, position)?.nodeId;
      return { name: { group: id, position }, number, primary, address: (primary && addresses.get(primary)) ?? '' };
    };
    const target = targetOf(map);
    this.routes = this.slots.ranges.map((range) => routeTo(range, rangeCode(range)));
    this.importRoutes = target?.acting.map((_, position) => routeTo({ group: target.id, position })) ?? [];
  }
}

function numberingOf(slots: SlotTable): (key: Uint8Array) => number {
  const codes = slots.ranges.map(rangeCode);
  return (key) => codes[slots.indexOf(slotOf(key))] ?? 0;
}

/** What this node knows of the cluster. */
export interface RoutingState {
  readonly view: ClusterView | undefined;
  readonly map: ClusterMap;
  /** The reason why this node cannot participate in the cluster, if any. */
  readonly obstacle: string | undefined;
}

/**
 * Builds the error for a request without a primary. The request was definitely not executed and may be retried.
 * @param partition The requested partition, if known.
 */
export function noPrimaryError(routingState: RoutingState, partition: PartitionName | undefined): DcacheError {
  const { view, map, obstacle } = routingState;
  if (view === undefined) return new DcacheError('NO_LEADER', 'this node is starting; try again in a moment');
  if (obstacle !== undefined || lacksNodes(view) || view.role === 'removed') return noLeaderError(view, obstacle);
  if (map.groups.length === 0) {
    const detail = `${view.up} of ${view.size} nodes up, the cluster is initializing`;
    return new DcacheError('NO_LEADER', `${detail}; try again in a moment`);
  }
  const what = partition === undefined ? 'a partition' : `partition ${partition.group}.${partition.position}`;
  return new DcacheError('NO_LEADER', `${what} has no active primary; try again in a moment`);
}
