/**
 * Routes this node's client requests in ecc mode to the primary of their partition: the local service, or the node that
 * the map names. Requests that concern all partitions are sent to each.
 *
 * Another node's map may be older or newer. A node that is not the primary of the requested partition refuses with
 * WRONG_NODE, and the sender reroutes. While a partition has no primary, requests wait for a map change, unless too few
 * nodes are up.
 */
import { concatBytes, EMPTY_BYTES } from '../../base/bytes.js';
import { asDcacheError, DcacheError, type ErrorCode } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import { type ClusterMap, EMPTY_MAP, type PartitionName, primaryOf } from '../../core/cluster/map/cluster-map.js';
import { partitionNumber, slotOf } from '../../core/cluster/slots.js';
import type { ClusterView } from '../../core/cluster/view.js';
import { NONE_MARKED, sumOfCounts } from '../../core/store/databases.js';
import { isWrite, type KvReply, type KvRequest, type ScanEntry } from '../../core/store/requests.js';
import type { ScanReply, ScanRequest } from '../../core/store/scan/scan-page.js';
import { isMessage } from '../../core/store/scripts.js';
import type { PendingRequest } from '../data/pending-request.js';
import { lacksNodes, noLeaderError, RequestRouter, type RequestRouterDeps } from '../data/request-router.js';
import { isIdempotent } from './transactions/messages.js';
import type { UnavailableGroups } from './unavailable-groups.js';

/** The maximum backoff of a request that another node has refused. */
const RECHECK_MS = 20;
/**
 * Error codes from another node that mean that nothing was executed, and that a retry elsewhere or slightly later may
 * succeed.
 */
const REROUTE_CODES: readonly ErrorCode[] = ['WRONG_NODE', 'NO_LEADER', 'UNREACHABLE', 'SHUTTING_DOWN'];

export interface EccRouterDeps extends RequestRouterDeps {
  readonly self: NodeId;
  readonly troubles: UnavailableGroups;
  /** Serves a request for that partition. Returns false if this node neither is nor is becoming its primary. */
  serve(name: PartitionName, pending: PendingRequest): boolean;
}

/** A partition and its primary, as far as this node knows. */
interface Route {
  readonly name: PartitionName;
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
  /** The routes by partition number. Empty until groups exist. */
  private routes: readonly Route[] = [];

  constructor(deps: EccRouterDeps) {
    super(deps, RECHECK_MS);
  }

  /** The total number of requests ever accepted. */
  get requestsAccepted(): number {
    return this.pending.accepted;
  }

  /** The reason why this node cannot serve now, or undefined if it can. */
  get notServing(): string | undefined {
    if (this.draining) return 'the node is stopping';
    if (this.outOfService !== undefined) return this.outOfService;
    const { map, view, notServingReason: obstacle } = this;
    if (view === undefined) return 'the node is starting';
    const unavailable = this.shortage ?? this.deps.troubles.worst;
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

  onMap(map: ClusterMap): void {
    this.map = map;
    this.planRoutes();
    this.rerouteReads();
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
    this.isImpaired = this.shortage !== undefined || this.deps.troubles.isAnyReported;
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
  }

  private get routingState(): { view: ClusterView | undefined; map: ClusterMap; obstacle: string | undefined } {
    return { view: this.view, map: this.map, obstacle: this.notServingReason };
  }

  /** The obstacle to report. One peer's objection does not count once this node has enrolled and follows a leader. */
  private get notServingReason(): string | undefined {
    return (this.view?.leader ?? 0) === 0 ? this.obstacle : undefined;
  }

  /** Returns the partition of the key, or undefined while no requests are accepted. */
  partitionOf(key: Uint8Array): PartitionName | undefined {
    return this.draining ? undefined : this.routes[this.numberOf(key)]?.name;
  }

  /**
   * See `PartitionRoutes`.
   * @param parent The request of which it is a part.
   */
  send(request: KvRequest, timeoutMs: number, parent?: PendingRequest): Promise<KvReply> {
    const extendDeadline = (nowMs: number): boolean => parent?.extendDeadline(nowMs) === true;
    return new Promise((onReply, onFailure) => {
      const subrequest = this.pending.accept(request, timeoutMs, false, { onReply, onFailure, extendDeadline });
      try {
        if (subrequest !== undefined) this.route(subrequest);
      } catch (error) {
        // A defect in the middle of a change must stop the node, and not only reject this promise.
        this.deps.scheduler.soon(() => {
          throw error;
        });
      }
    });
  }

  numberOf(key: Uint8Array): number {
    return partitionNumber(slotOf(key), this.routes.length);
  }

  protected route(pending: PendingRequest): void {
    const { request } = pending;
    if (this.routes.length === 0) return this.park(pending);
    const number = 'key' in request ? this.numberOf(request.key) : request.partition;
    if (number === undefined) return void this.routeToAll(pending);
    const route = this.routes[number];
    if (route !== undefined) this.take(pending, route);
    else pending.failed(new DcacheError('INVALID_ARGUMENT', `there are ${this.routes.length} partitions`));
  }

  /** Sends the request to every partition. Never rejects. */
  private async routeToAll(pending: PendingRequest): Promise<void> {
    const { request } = pending;
    const { length: partitions } = this.routes;
    const ask: RouteRequest = (part) =>
      this.send(part, Math.max(1, pending.deadlineMs - this.deps.scheduler.nowMs()), pending);
    const isLate = (): boolean => this.deps.scheduler.nowMs() >= pending.deadlineMs - pending.timeoutMs / 2;
    try {
      if (request.type === 'count') pending.done(await countAll(partitions, ask, request));
      else if (request.type === 'scan') pending.done(await scanAll(partitions, request, ask, isLate));
      else if (request.type === 'flush') {
        pending.mayHaveApplied = true;
        pending.done(await flushAll(partitions, request, ask));
      }
    } catch (error) {
      pending.failed(asDcacheError(error));
    }
  }

  /** Routes the request to the primary of the partition. */
  private take(pending: PendingRequest, route: Route): void {
    const { name, primary, address } = route;
    const unavailable = this.isImpaired ? this.deps.troubles.withoutPrimary(name) : undefined;
    if (unavailable !== undefined) return pending.failed(this.shortage ?? unavailable);
    if (primary === undefined) return this.park(pending);
    if (primary === this.deps.self) {
      if (!this.deps.serve(name, pending)) this.park(pending);
      return;
    }
    if (pending.forwarded) {
      const detail = `this node is not the primary of partition ${name.group}.${name.position}; ${primary} is`;
      return pending.failed(new DcacheError('WRONG_NODE', detail));
    }
    if (address === '' || (this.isImpaired && this.shortage !== undefined)) this.park(pending);
    else {
      pending.forwardedTo = primary;
      this.forward(pending, address);
    }
  }

  protected onForwardFailed(pending: PendingRequest, failure: DcacheError): void {
    const isRead = !isWrite(pending.request);
    const shouldReroute = REROUTE_CODES.includes(failure.code) || (isRead && failure.code === 'OUTCOME_UNKNOWN');
    // When all nodes stop, a transaction message would keep this one from draining. Its sender repeats it if necessary.
    if (shouldReroute && !(this.draining && isMessage(pending.request))) this.reroute(pending);
    else pending.failed(failure);
  }

  /** Reroutes reads and transaction messages that were sent to a former primary, which may be down or partitioned and never reply. */
  private rerouteReads(): void {
    for (const pending of [...this.pending.all]) {
      const { request, forwardedTo } = pending;
      if (forwardedTo === '' || (isWrite(request) && !isIdempotent(request))) continue;
      const number = 'key' in request ? this.numberOf(request.key) : request.partition;
      if (number !== undefined && this.routes[number]?.primary !== forwardedTo) this.route(this.pending.renew(pending));
    }
  }

  private planRoutes(): void {
    const { groups, k } = this.map;
    const addresses = new Map(this.view?.members.map(({ nodeId, clientAddress }) => [nodeId, clientAddress]));
    this.routes = groups.flatMap((group) =>
      Array.from({ length: k }, (_, position) => {
        const primary = primaryOf(group, position)?.nodeId;
        return { name: { group: group.id, position }, primary, address: (primary && addresses.get(primary)) ?? '' };
      }),
    );
  }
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

const NUMBER_BYTES = 2;

/** Routes a request that names its partition. */
export type RouteRequest = (request: KvRequest) => Promise<KvReply>;

/**
 * Splits requests that concern all partitions into one request per partition. Count and flush query all partitions
 * concurrently; a scan page visits them one at a time, in order.
 *
 *   scan cursor := partition number(2 bytes, big-endian) cursor of its store      empty: start from the beginning
 */
export async function countAll(
  partitions: number,
  ask: RouteRequest,
  request: Extract<KvRequest, { type: 'count' }> = { type: 'count' },
): Promise<KvReply> {
  const replies = await Promise.all(eachPartition(partitions, (partition) => ask({ ...request, partition })));
  let keys = 0;
  let marked = NONE_MARKED;
  for (const reply of replies) {
    if (reply.type !== 'count') throw new DcacheError('INTERNAL', `a count was answered by ${reply.type}`);
    keys += reply.keys;
    marked = sumOfCounts(marked, reply.marked ?? NONE_MARKED);
  }
  return { type: 'count', keys, ...(marked.length === 0 ? {} : { marked }) };
}

/** Flushes all partitions. Rejects with OUTCOME_UNKNOWN if some are now empty and others may not be. */
export async function flushAll(
  partitions: number,
  request: Extract<KvRequest, { readonly type: 'flush' }>,
  ask: RouteRequest,
): Promise<KvReply> {
  const results = await Promise.allSettled(eachPartition(partitions, (partition) => ask({ ...request, partition })));
  const failures = results.flatMap((result) => (result.status === 'rejected' ? [asDcacheError(result.reason)] : []));
  const [failure] = failures;
  if (failure !== undefined) {
    if (failures.length === partitions && failures.every(({ outcome }) => outcome === 'not-done')) throw failure;
    const detail = `${failures.length} of ${partitions} partitions may not be flushed (${failure.message}); flush again`;
    throw new DcacheError('OUTCOME_UNKNOWN', detail, { cause: failure });
  }
  const removed = results.reduce((sum, result) => {
    return sum + (result.status === 'fulfilled' && 'removed' in result.value ? result.value.removed : 0);
  }, 0);
  return { type: 'flush', removed };
}

/**
 * Returns one page of a scan. It continues into the next partition while the page has space. With values it does so
 * only while the page is empty, because values already make a page large enough.
 * @param isLate Returns whether the page must end, even if it is empty, because the request would otherwise time out.
 * @throws DcacheError INVALID_ARGUMENT for a cursor from another cluster.
 */
export async function scanAll(
  partitions: number,
  request: ScanRequest,
  ask: RouteRequest,
  isLate = (): boolean => false,
): Promise<ScanReply> {
  const entries: ScanEntry[] = [];
  let { partition, cursor } = decodeCursor(request.cursor, partitions);
  for (;;) {
    const limit = request.limit - entries.length;
    const reply = await ask({ ...request, partition, cursor, limit });
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    if (reply.type !== 'scan') throw new DcacheError('INTERNAL', `a scan was answered by ${reply.type}`);
    for (const entry of reply.entries) entries.push(entry);
    cursor = reply.cursor;
    if (cursor.length === 0) partition++;
    if (partition >= partitions) return { type: 'scan', entries, cursor: EMPTY_BYTES };
    const isFull = entries.length >= request.limit || (cursor.length > 0 && entries.length > 0);
    if (isFull || isLate() || (request.withValues && entries.length > 0)) {
      return { type: 'scan', entries, cursor: concatBytes([numberBytes(partition), cursor]) };
    }
  }
}

function decodeCursor(position: Uint8Array, partitions: number): { partition: number; cursor: Uint8Array } {
  if (position.length === 0) return { partition: 0, cursor: EMPTY_BYTES };
  const [high = 0, low = 0] = position;
  const partition = high * 256 + low;
  if (position.length < NUMBER_BYTES || partition >= partitions) {
    throw new DcacheError(
      'INVALID_ARGUMENT',
      'the cursor does not belong to this cluster; restart the scan with an empty cursor',
    );
  }
  return { partition, cursor: position.subarray(NUMBER_BYTES) };
}

function numberBytes(partition: number): Uint8Array {
  return Uint8Array.of(partition >> 8, partition & 0xff);
}

function eachPartition<T>(partitions: number, act: (partition: number) => T): T[] {
  return Array.from({ length: partitions }, (_, partition) => act(partition));
}
