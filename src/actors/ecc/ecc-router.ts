/**
 * Takes every client request of this node in ecc mode to the primary of its partition: to the service here, or to the node that
 * the map names. What concerns all partitions is asked of each.
 *
 * The map of another node may be older or newer: a node that is not the primary of what it is asked for refuses with WRONG_NODE,
 * and the one who asked looks again. While a partition has no primary requests wait for the map to change, unless fewer nodes
 * are up than are needed.
 */
import { concatBytes, EMPTY_BYTES } from '../../base/bytes.js';
import { asDcacheError, DcacheError, type ErrorCode } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import { type ClusterMap, EMPTY_MAP, type PartitionName, primaryOf } from '../../cluster/map/cluster-map.js';
import { partitionNumber, slotOf } from '../../cluster/slots.js';
import type { ClusterView } from '../../cluster/view.js';
import { NONE_MARKED, sumOfCounts } from '../../store/databases.js';
import { isWrite, type KvReply, type KvRequest, type ScanEntry } from '../../store/requests.js';
import type { ScanReply, ScanRequest } from '../../store/scan/scan-page.js';
import type { PendingRequest } from '../data/pending-request.js';
import { lacksNodes, noLeaderError, RequestRouter, type RequestRouterDeps } from '../data/request-router.js';
import type { UnavailableGroups } from './unavailable-groups.js';

/** Longest wait of a request that was refused elsewhere. */
const LOOK_AGAIN_MS = 20;
/** Codes of another node that say nothing is done and another node, or this one a little later, may do it. */
const ELSEWHERE: readonly ErrorCode[] = ['WRONG_NODE', 'NO_LEADER', 'UNREACHABLE', 'SHUTTING_DOWN'];

export interface EccRouterDeps extends RequestRouterDeps {
  readonly self: NodeId;
  readonly troubles: UnavailableGroups;
  /** Answers a request for that partition. False while this node is not its primary, nor is becoming it. */
  serve(name: PartitionName, pending: PendingRequest): boolean;
}

/** A partition, and who leads it as far as this node knows. */
interface Route {
  readonly name: PartitionName;
  /** Undefined: nobody does. */
  readonly primary: NodeId | undefined;
  /** Where he takes requests; empty: that is not known. */
  readonly address: string;
}

export class EccRouter extends RequestRouter<EccRouterDeps> {
  /** Too few nodes are up, or too few members of some group. Only read by others: it is decided when it changes. */
  isHindered = false;
  private map: ClusterMap = EMPTY_MAP;
  /** By number of the partition. Empty until there are groups. */
  private routes: readonly Route[] = [];

  constructor(deps: EccRouterDeps) {
    super(deps, LOOK_AGAIN_MS);
  }

  /** Requests that were ever taken in. */
  get requestsAccepted(): number {
    return this.pending.accepted;
  }

  /** Why this node cannot serve now; undefined when it can. */
  get notServing(): string | undefined {
    if (this.draining) return 'the node is stopping';
    if (this.outOfService !== undefined) return this.outOfService;
    const { map, view, hindrance: obstacle } = this;
    if (view === undefined) return 'the node is starting';
    const trouble = this.shortage ?? this.deps.troubles.worst;
    if (obstacle === undefined && trouble !== undefined) return trouble.message;
    const orphan = this.routes.find(({ primary }) => primary === undefined)?.name;
    const serves = obstacle === undefined && this.shortage === undefined && map.groups.length > 0;
    return serves && orphan === undefined ? undefined : noPrimaryError(this.knowledge, orphan).message;
  }

  get shortage(): DcacheError | undefined {
    const { view } = this;
    return view !== undefined && lacksNodes(view) ? noLeaderError(view, undefined) : undefined;
  }

  protected get unserved(): DcacheError {
    return noPrimaryError(this.knowledge, undefined);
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

  /** Too few members of other groups are up than before. */
  onUnavailableGroups(): void {
    this.isHindered = this.shortage !== undefined || this.deps.troubles.isAnyTold;
    this.unpark();
  }

  /** This node has become primary of a partition, or is not any more. */
  onRoles(): void {
    this.unpark();
  }

  /** These nodes are about to lead what this one is asked for. */
  prepareFor(nodeIds: ReadonlySet<NodeId>): void {
    const { self, forwarder } = this.deps;
    for (const { nodeId, clientAddress } of this.view?.members ?? []) {
      if (nodeId !== self && nodeIds.has(nodeId) && clientAddress !== '') forwarder.prepare?.(clientAddress);
    }
  }

  /** From a service that is not to answer it any more. */
  giveBack(pending: PendingRequest): void {
    this.park(pending);
  }

  private get knowledge(): { view: ClusterView | undefined; map: ClusterMap; obstacle: string | undefined } {
    return { view: this.view, map: this.map, obstacle: this.hindrance };
  }

  /** What one other node says is no obstacle to a node that has its place and follows a leader. */
  private get hindrance(): string | undefined {
    return (this.view?.leader ?? 0) === 0 ? this.obstacle : undefined;
  }

  /** Where a request about that key belongs; undefined while none is taken in. */
  partitionOf(key: Uint8Array): PartitionName | undefined {
    return this.draining ? undefined : this.routes[this.numberOf(key)]?.name;
  }

  private numberOf(key: Uint8Array): number {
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

  /** Never rejects. */
  private async routeToAll(pending: PendingRequest): Promise<void> {
    const { request } = pending;
    const { length: partitions } = this.routes;
    const ask = (part: KvRequest): Promise<KvReply> => {
      const timeoutMs = Math.max(1, pending.deadlineMs - this.deps.scheduler.nowMs());
      return new Promise((onReply, onFailure) => {
        const asked = this.pending.accept(part, timeoutMs, false, { onReply, onFailure });
        if (asked !== undefined) this.route(asked);
      });
    };
    try {
      if (request.type === 'count') pending.done(await countAll(partitions, ask));
      else if (request.type === 'scan') pending.done(await scanAll(partitions, request, ask));
      else if (request.type === 'flush') {
        pending.mayHaveApplied = true;
        pending.done(await flushAll(partitions, request, ask));
      }
    } catch (error) {
      pending.failed(asDcacheError(error));
    }
  }

  /** Takes the request to whoever leads the partition. */
  private take(pending: PendingRequest, route: Route): void {
    const { name, primary, address } = route;
    const trouble = this.isHindered ? this.deps.troubles.withoutPrimary(name) : undefined;
    if (trouble !== undefined) return pending.failed(this.shortage ?? trouble);
    if (primary === undefined) return this.park(pending);
    if (primary === this.deps.self) {
      if (!this.deps.serve(name, pending)) this.park(pending);
      return;
    }
    if (pending.forwarded) {
      const told = `this node is not the primary of partition ${name.group}.${name.position}; ${primary} is`;
      return pending.failed(new DcacheError('WRONG_NODE', told));
    }
    if (address === '' || (this.isHindered && this.shortage !== undefined)) this.park(pending);
    else {
      pending.askedOf = primary;
      this.forward(pending, address);
    }
  }

  protected onForwardFailed(pending: PendingRequest, failure: DcacheError): void {
    const isRead = !isWrite(pending.request);
    const isForAnother = ELSEWHERE.includes(failure.code) || (isRead && failure.code === 'OUTCOME_UNKNOWN');
    if (isForAnother) this.routeAgain(pending);
    else pending.failed(failure);
  }

  /** A node that is primary no more may be down or cut off, and never answer. Reads need not wait for it. */
  private rerouteReads(): void {
    for (const pending of [...this.pending.all]) {
      const { request, askedOf } = pending;
      if (askedOf === '' || isWrite(request)) continue;
      const number = 'key' in request ? this.numberOf(request.key) : request.partition;
      if (number !== undefined && this.routes[number]?.primary !== askedOf) this.route(this.pending.renew(pending));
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
export interface Knowledge {
  readonly view: ClusterView | undefined;
  readonly map: ClusterMap;
  /** What keeps this node from taking part, if something does. */
  readonly obstacle: string | undefined;
}

/** @param partition what was asked for, if it is known. Definitely not done, and worth another try. */
export function noPrimaryError(knowledge: Knowledge, partition: PartitionName | undefined): DcacheError {
  const { view, map, obstacle } = knowledge;
  if (view === undefined) return new DcacheError('NO_LEADER', 'this node is starting; try again in a moment');
  if (obstacle !== undefined || lacksNodes(view) || view.role === 'removed') return noLeaderError(view, obstacle);
  if (map.groups.length === 0) {
    const told = `${view.up} of ${view.size} nodes up, the cluster is initializing`;
    return new DcacheError('NO_LEADER', `${told}; try again in a moment`);
  }
  const what = partition === undefined ? 'a partition' : `partition ${partition.group}.${partition.position}`;
  return new DcacheError('NO_LEADER', `${what} has no active primary; try again in a moment`);
}

const NUMBER_BYTES = 2;

/** Sends a request that names a partition on its way. */
export type Ask = (request: KvRequest) => Promise<KvReply>;

/**
 * Requests that concern all partitions, as requests for one partition each: count and flush ask all of them at a time, a page of
 * a scan one after the other, in order.
 *
 *   cursor of a scan := partition number(2 bytes, big-endian) cursor of its store      empty: from the beginning
 */
export async function countAll(partitions: number, ask: Ask): Promise<KvReply> {
  const replies = await Promise.all(eachPartition(partitions, (partition) => ask({ type: 'count', partition })));
  let keys = 0;
  let marked = NONE_MARKED;
  for (const reply of replies) {
    if (reply.type !== 'count') throw new DcacheError('INTERNAL', `a count was answered by ${reply.type}`);
    keys += reply.keys;
    marked = sumOfCounts(marked, reply.marked ?? NONE_MARKED);
  }
  return { type: 'count', keys, ...(marked.length === 0 ? {} : { marked }) };
}

/** Rejects with OUTCOME_UNKNOWN when some partitions are empty now and others may not be. */
export async function flushAll(
  partitions: number,
  request: Extract<KvRequest, { readonly type: 'flush' }>,
  ask: Ask,
): Promise<KvReply> {
  const results = await Promise.allSettled(eachPartition(partitions, (partition) => ask({ ...request, partition })));
  const failures = results.flatMap((result) => (result.status === 'rejected' ? [asDcacheError(result.reason)] : []));
  const [failure] = failures;
  if (failure !== undefined) {
    if (failures.length === partitions && failures.every(({ outcome }) => outcome === 'not-done')) throw failure;
    const told = `${failures.length} of ${partitions} partitions may not be flushed (${failure.message}); flush again`;
    throw new DcacheError('OUTCOME_UNKNOWN', told, { cause: failure });
  }
  const removed = results.reduce((sum, result) => {
    return sum + (result.status === 'fulfilled' && 'removed' in result.value ? result.value.removed : 0);
  }, 0);
  return { type: 'flush', removed };
}

/**
 * One page. Goes on to the next partition while there is room; with values only while nothing was found, since values make a
 * page of their own large enough.
 * @throws DcacheError INVALID_ARGUMENT for a cursor of another cluster.
 */
export async function scanAll(partitions: number, request: ScanRequest, ask: Ask): Promise<ScanReply> {
  const entries: ScanEntry[] = [];
  let { partition, cursor } = openPosition(request.cursor, partitions);
  for (;;) {
    const limit = request.limit - entries.length;
    const reply = await ask({ ...request, partition, cursor, limit });
    if (reply.type !== 'scan') throw new DcacheError('INTERNAL', `a scan was answered by ${reply.type}`);
    for (const entry of reply.entries) entries.push(entry);
    cursor = reply.cursor;
    if (cursor.length === 0) partition++;
    if (partition >= partitions) return { type: 'scan', entries, cursor: EMPTY_BYTES };
    const isFull = entries.length >= request.limit || (cursor.length > 0 && entries.length > 0);
    if (isFull || (request.withValues && entries.length > 0)) {
      return { type: 'scan', entries, cursor: concatBytes([numberBytes(partition), cursor]) };
    }
  }
}

function openPosition(position: Uint8Array, partitions: number): { partition: number; cursor: Uint8Array } {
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
