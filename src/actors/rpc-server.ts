/**
 * The RPC server validates, times and counts client requests of every protocol, and has the shard store execute them.
 * The listeners (gRPC, Redis and forwarding) only translate. It keeps no state of a request between calls;
 * per-connection state is in redis/ordering/connection-order.ts.
 *
 * Inputs: KvRequests and topology updates. Outputs: a KvAnswer to each caller, and the requests to execute to the shard
 * store (as KvPlane).
 */
import { asDcacheError, DcacheError, reasonOf } from '../base/errors.js';
import { appliedVersion, type Features, featuresOf } from '../base/features.js';
import { LIMITS } from '../base/limits.js';
import type { Metrics } from '../base/metrics.js';
import { eventLoopScheduler } from '../base/scheduling/scheduler.js';
import { slotOf, type SlotRange } from '../base/slots.js';
import { detach } from '../base/scheduling/detach.js';
import { checkRequest } from '../protocol/check-request.js';
import { checkWriteId, isRecordRequest } from '../protocol/completions.js';
import { type OtherDbCounts, NO_OTHER_DB_KEYS } from '../protocol/databases.js';
import type { Caller, GetReply, ScanEntry } from '../protocol/replies.js';
import { checkValueBytes } from '../protocol/request-checks.js';
import { type GetRequest, type KvRequest, ALWAYS, isDocumentRequest } from '../protocol/requests.js';
import type { ScanReply } from '../core/store/scan/scan-page.js';
import type { FastRequest } from '../core/store/scripts.js';
import { isScripted } from '../protocol/programs.js';
import { Access, notCaughtUp, type AuthContext } from '../service/access.js';
import { awaitReply, type KvAnswer } from '../service/ask.js';
import { type NormalizeDocument, withValidDocument } from '../service/client-documents.js';
import { fromPortable, toPortable } from '../service/portable-collections.js';
import { VersionGate } from '../service/version-gate.js';
import { partitionsOf } from '../core/cluster/map/slot-table.js';
import { slotsOfDatabase } from '../protocol/databases.js';
import { afterRetirement, retiresDictionaries } from '../service/dictionary-retirement.js';
import { type NumberedPage, numberedScan, type PageOptions } from '../service/numbered-scan.js';
import { Activity } from '../service/reports/activity/activity.js';
import { RequestCounts } from '../service/reports/activity/request-counts.js';
import { openCursor, sealCursor } from '../service/sealed-cursor.js';
import { slotsOf, type TopologyUpdates } from '../service/topology.js';
import type { DataPlane } from './data/data-plane.js';
import { Outcomes } from './data/outcomes.js';
import { retryWindowOf, SHORTAGE_RETRY_MS, LONGEST_PAUSE_MS } from './data/request-retries.js';
import { WorkingMemory } from '../service/working-memory.js';
import { InternalErrors } from '../service/containment/internal-errors.js';
import { Claims } from '../service/claims.js';

/** The executor of requests: the shard store, or its counterpart in raft mode. */
export interface KvPlane extends Pick<
  DataPlane,
  'ask' | 'tryFastRead' | 'holdable' | 'whenSettled' | 'notServing' | 'shortage'
> {
  readonly requestsInFlight?: number;
  /** Undefined until the node knows its cluster. */
  readonly currentView: { readonly clusterId: string | undefined; readonly clusterVersion: number } | undefined;
}

const NOT_COLOCATED =
  'the keys of a transaction must be in one hash slot: give them a common hash tag, like {cart:7}items and ' +
  '{cart:7}total';

/** The numbers of keys in database 0 and in the other databases. */
export interface KeyCounts {
  readonly keys: number;
  readonly otherDbKeys: OtherDbCounts;
}

export interface Isolation {
  readonly reason: string;
  /** Whether the node also misses the changes of the cluster map. */
  readonly isMapStale: boolean;
}

type ScanRequest = Extract<KvRequest, { type: 'scan' }>;

export class RpcServer {
  readonly topology: TopologyUpdates;
  readonly counts: RequestCounts;
  readonly plane: KvPlane;
  readonly metrics: Metrics;
  /** The access control rules. */
  readonly access: Access;
  readonly activity: Activity;
  readonly memory: WorkingMemory;
  /**
   * The cluster version as published by the control side. The data plane learns of it later while it is restoring a
   * snapshot.
   */
  publishedVersion = 0;
  /** Where the listeners record internal errors. The node sets it. */
  errors = new InternalErrors();
  /** Why the network keeps this node from serving, if it does. The node sets it (redis/client-failover.ts). */
  isolation: Isolation | undefined;
  /** Retires the compression dictionaries. The node sets it (service/dictionary-retirement.ts). */
  retireDictionaries: (() => Promise<unknown>) | undefined;
  /** The node sets it. Without it, documents are accepted only on the Redis port. */
  normalizeDocument: NormalizeDocument | undefined;
  /** Delays the replies to writes while their events have a backlog. The node sets it (pubsub/send-window.ts). */
  throttle = (_: KvRequest, caller: Caller): Caller => caller;
  readonly claims = new Claims(eventLoopScheduler);
  private readonly outcomes = new Outcomes(this);
  private readonly gate = new VersionGate(() => this.features);

  constructor(
    plane: KvPlane,
    topology: TopologyUpdates,
    metrics: Metrics,
    access = new Access(),
    memory = new WorkingMemory({ scheduler: eventLoopScheduler }),
  ) {
    this.memory = memory;
    this.plane = plane;
    this.metrics = metrics;
    this.access = access;
    this.topology = topology;
    this.counts = new RequestCounts(metrics);
    this.activity = new Activity(metrics, Date.now, Math.random);
  }

  /** The reason why the node is not serving now, or undefined if it is. */
  get notServing(): string | undefined {
    return (
      this.plane.notServing ?? (this.isCaughtUp ? this.isolation?.reason : 'the node is catching up with its cluster')
    );
  }

  /**
   * Throws WRONG_CLUSTER for requests meant for another cluster.
   * @param clusterId Empty matches any cluster.
   */
  checkCluster(clusterId: string): void {
    const own = this.clusterId;
    if (clusterId === '' || own === '' || clusterId === own) return;
    const message = `this node belongs to cluster ${own}, but the request is for ${clusterId}`;
    throw new DcacheError('WRONG_CLUSTER', `${message}: the address now belongs to another cluster`);
  }

  /**
   * Throws NO_LEADER for requests meant for a specific cluster while this node does not know its own. It may be
   * founding a different cluster, which would then execute the requests that were waiting for a leader.
   */
  checkFounded(clusterId: string): void {
    if (clusterId === '' || this.clusterId !== '') return;
    throw new DcacheError(
      'NO_LEADER',
      'this node does not know its cluster yet; try another node, or try again in a moment',
    );
  }

  /**
   * The fast path for a read that need not wait, which covers most reads of keys of which this node is primary. It
   * needs neither a caller nor a deadline. Undefined means that the caller must use `ask`, which may refuse the
   * request.
   * @param forwarded Whether the request comes from another node.
   */
  tryFastRead(authContext: AuthContext, request: FastRequest, forwarded: boolean): KvAnswer | undefined {
    const { plane } = this;
    if (plane.tryFastRead === undefined || authContext.mustWait || !isPermitted(authContext, request)) return undefined;
    const startedAtMs = performance.now();
    const reply = plane.tryFastRead(request);
    if (reply === undefined || reply.type === 'rejected') return undefined;
    const ms = this.counts.onAnswered(request.type, 'OK', startedAtMs);
    if (!forwarded) this.activity.onReply(request, reply, ms, authContext.slowLogAddress);
    return reply;
  }

  /** Works like `tryFastRead`, for a get without `pin`. */
  tryFastGet(authContext: AuthContext, request: GetRequest, forwarded: boolean): GetReply | undefined {
    const reply = this.tryFastRead(authContext, request, forwarded);
    return reply?.type === 'get' ? reply : undefined;
  }

  /** Calls the data plane's `whenSettled`, if the client may read the key. */
  whenSettled(authContext: AuthContext, key: Uint8Array, then: () => void): boolean {
    if (authContext.mustWait || !isPermitted(authContext, { type: 'get', key })) return false;
    return this.plane.whenSettled?.(key, then) === true;
  }

  /**
   * @param timeoutMs 0 selects the default.
   * @param forwarded Whether the request comes from another node, in which case it is never forwarded again.
   */
  ask(
    authContext: AuthContext,
    request: KvRequest,
    timeoutMs: number,
    forwarded: boolean,
    caller: Caller<KvAnswer>,
  ): void {
    const known = request.type === 'get' ? this.tryFastRead(authContext, request, forwarded) : undefined;
    if (known !== undefined) return caller.onReply(known);
    if (!this.isCaughtUp) {
      // The sender retries, by which time it may know of another primary or leader.
      if (forwarded) return caller.onFailure(notCaughtUp());
      const again = (): void => this.ask(authContext, request, timeoutMs, forwarded, caller);
      return this.onceCaughtUp(again, caller, requestTimeout(timeoutMs), 0);
    }
    // The forwarding node has already checked the cluster version.
    const unmet = forwarded ? undefined : this.gate.unmetRule(request);
    if (unmet !== undefined)
      return this.gate.hold(unmet, caller, this.ask.bind(this, authContext, request, timeoutMs, forwarded, caller));
    if (!forwarded && isScripted(request)) {
      return caller.onFailure(new DcacheError('INVALID_ARGUMENT', 'scripts are accepted only on the Redis port'));
    }
    if (this.rejectIfInvalid(authContext, request, caller)) return;
    if (request.type === 'get' && request.claim !== undefined)
      caller = this.claims.callerFor(request, requestTimeout(timeoutMs), caller);
    if (forwarded || request.type === 'get' || !isDocumentRequest(request))
      this.dispatch(authContext, request, timeoutMs, forwarded, caller);
    else this.dispatchDocument(authContext, request, timeoutMs, caller);
  }

  private dispatchDocument(
    authContext: AuthContext,
    request: KvRequest,
    timeoutMs: number,
    caller: Caller<KvAnswer>,
  ): void {
    detach(
      withValidDocument(request, this.normalizeDocument),
      (error) => caller.onFailure(asDcacheError(error)),
      (valid) => this.dispatch(authContext, valid, timeoutMs, false, caller),
    );
  }

  private dispatch(
    authContext: AuthContext,
    request: KvRequest,
    timeoutMs: number,
    forwarded: boolean,
    caller: Caller<KvAnswer>,
  ): void {
    const current = fromPortable(request);
    const pending = this.outcomes.begin(
      current,
      forwarded ? caller : this.callerFor(request, caller),
      forwarded ? undefined : authContext.slowLogAddress,
      true,
      authContext.clientNumber,
    );
    // Cursors between nodes are not sealed.
    if (request.type === 'scan' && !forwarded) this.scan(request, requestTimeout(timeoutMs), pending, authContext);
    else this.plane.ask(current, requestTimeout(timeoutMs, forwarded), forwarded, this.throttle(current, pending));
  }

  execute(authContext: AuthContext, request: KvRequest, timeoutMs: number, forwarded: boolean): Promise<KvAnswer> {
    return awaitReply((caller) => this.ask(authContext, request, timeoutMs, forwarded, caller));
  }

  /**
   * Like `ask`, for clients that cannot be told to retry. A request that was definitely not executed and may succeed
   * shortly is retried until its deadline.
   */
  submitWithRetry(authContext: AuthContext, request: KvRequest, caller: Caller<KvAnswer>): void {
    if (!this.isCaughtUp) {
      const again = this.submitWithRetry.bind(this, authContext, request, caller);
      return this.onceCaughtUp(again, caller, retryWindowOf(request), SHORTAGE_RETRY_MS);
    }
    const unmet = this.gate.unmetRule(request);
    if (unmet !== undefined)
      return this.gate.hold(unmet, caller, this.submitWithRetry.bind(this, authContext, request, caller));
    if (this.rejectIfInvalid(authContext, request, caller)) return;
    const current = fromPortable(request);
    if (
      isScripted(request) &&
      request.requests.length > 1 &&
      !this.areColocated(request.requests.map(({ key }) => key))
    )
      this.activity.spanningKeys.onKeys([request.key]);
    const pending = this.outcomes.begin(
      current,
      this.callerFor(request, caller),
      authContext.slowLogAddress,
      false,
      authContext.clientNumber,
    );
    this.plane.ask(current, retryWindowOf(current), false, this.throttle(current, pending));
  }

  private callerFor(request: KvRequest, caller: Caller<KvAnswer>): Caller<KvAnswer> {
    const retire = this.retireDictionaries;
    return retire !== undefined && retiresDictionaries(request) ? afterRetirement(caller, retire) : caller;
  }

  executeWithRetry(authContext: AuthContext, request: KvRequest): Promise<KvAnswer> {
    return awaitReply((caller) => this.submitWithRetry(authContext, request, caller));
  }

  /**
   * Returns a page of the keys with `prefix` (numbered-scan.ts). It retries like `executeWithRetry`.
   * @param from 0 for the first page.
   */
  async scanFrom(
    authContext: AuthContext,
    from: number,
    prefix: Uint8Array,
    limit: number,
    { within, ...options }: PageOptions = {},
  ): Promise<NumberedPage> {
    // A scan that has begun continues, even at a node that has restarted and holds nothing.
    if (within?.length === 0 && from === 0) return { entries: [], next: 0 };
    const topology = this.topology.current;
    const slots = topology.mode === 'ecc' ? slotsOf(topology) : undefined;
    const request = { type: 'scan', prefix, limit, withValues: false, withHashes: true, ...options } as const;
    const scan = async (pending: ScanRequest): Promise<ScanReply> => {
      const answer = await this.executeWithRetry(authContext, pending);
      if (answer.type !== 'scan') throw new DcacheError('INTERNAL', `a scan was answered by ${answer.type}`);
      return answer;
    };
    const page = await numberedScan(from, slots, { ...request, ...(slots && within && { within }) }, scan);
    return { ...page, entries: authContext.visible(page.entries) };
  }

  /**
   * Counts the keys. It retries like `executeWithRetry`.
   * @param within Restricts the count to the partitions with these slots.
   */
  async countKeys(authContext: AuthContext, within?: readonly SlotRange[], onlyExpiring = false): Promise<KeyCounts> {
    if (within?.length === 0) return { keys: 0, otherDbKeys: NO_OTHER_DB_KEYS };
    const some = within !== undefined && this.topology.mode === 'ecc' && { within };
    const answer = await this.executeWithRetry(authContext, {
      type: 'count',
      ...(onlyExpiring && { onlyExpiring }),
      ...some,
    });
    if (answer.type !== 'count') throw new DcacheError('INTERNAL', `a count was answered by ${answer.type}`);
    return { keys: answer.keys, otherDbKeys: answer.otherDbKeys ?? NO_OTHER_DB_KEYS };
  }

  /** Waits until a staged batch that has committed has flushed these databases, and then does what follows any flush. */
  async finishFlush(authContext: AuthContext, databases: readonly number[]): Promise<void> {
    try {
      // A count waits for the batches that precede it (I50).
      await this.countKeys(
        authContext,
        partitionsOf(
          slotsOf(this.topology.current),
          databases.flatMap((database) => slotsOfDatabase(database)),
        ),
      );
      if (databases.some((database) => retiresDictionaries({ type: 'flush', database })))
        await this.retireDictionaries?.();
    } catch (error) {
      const message = `the flush has taken effect, but its keys or compression dictionaries may still be in memory (${reasonOf(error)})`;
      throw new DcacheError('OUTCOME_UNKNOWN', message, { cause: error });
    }
  }

  /** Whether the users, the settings and the cluster version are known (I65). They arrive together. */
  get isCaughtUp(): boolean {
    return this.access.isKnown;
  }

  /** The features that all nodes support. Before the node has caught up, it throws NO_LEADER, which invites a retry. */
  get features(): Features {
    if (!this.isCaughtUp) throw notCaughtUp();
    return featuresOf(this.appliedVersion);
  }

  /** Rejects with NO_LEADER or NOT_ENOUGH_NODES if the node stays behind. */
  untilCaughtUp(): Promise<void> {
    if (this.isCaughtUp) return Promise.resolve();
    return new Promise((resolve, onFailure) =>
      this.onceCaughtUp(resolve, { onFailure }, LIMITS.defaultRequestTimeoutMs, SHORTAGE_RETRY_MS),
    );
  }

  /** Returns whether one log entry can change these keys: they are in the same hash slot, or the cluster is in raft mode. */
  areColocated(keys: readonly Uint8Array[]): boolean {
    const first = keys[0];
    if (first === undefined || keys.length === 1) return true;
    const slot = slotOf(first);
    // In raft mode all keys are in one store.
    return this.topology.mode === 'raft' || keys.every((key) => key === first || slotOf(key) === slot);
  }

  /** The cluster id, or an empty string until it is known. */
  private get clusterId(): string {
    return this.plane.currentView?.clusterId ?? '';
  }

  /** The cluster version that this node has applied, which is only a lower bound until it has caught up. */
  get appliedVersion(): number {
    return Math.max(this.publishedVersion, appliedVersion(this.plane.currentView));
  }

  /** @param shortageMs How much of `timeoutMs` to wait while too few nodes are up. */
  private onceCaughtUp(
    ask: () => void,
    caller: Pick<Caller, 'onFailure'>,
    timeoutMs: number,
    shortageMs: number,
  ): void {
    const startedAtMs = performance.now();
    let timer: NodeJS.Timeout | undefined;
    const unsubscribe = this.access.onceKnown(() => {
      clearTimeout(timer);
      ask();
    });
    const check = (): void => {
      const { shortage } = this.plane;
      const leftMs = startedAtMs + (shortage === undefined ? timeoutMs : shortageMs) - performance.now();
      if (leftMs > 0) {
        timer = setTimeout(check, Math.min(leftMs, LONGEST_PAUSE_MS));
        return;
      }
      unsubscribe();
      caller.onFailure(shortage ?? notCaughtUp());
    };
    check();
  }

  /** Returns whether the request is invalid or not authorized, in which case the caller has been sent the error. */
  private rejectIfInvalid(authContext: AuthContext, request: KvRequest, caller: Caller<KvAnswer>): boolean {
    try {
      authContext.check(request);
      checkRequest(request);
      checkWriteId(request);
      if (request.type === 'flush' && request.partition !== undefined && this.topology.mode === 'raft')
        throw new DcacheError('INVALID_ARGUMENT', 'raft mode has no partitions; omit partition to flush all keys');
      // A fence changes the log, and a record may hold the key's value.
      // A claim delays the clients that would write the key.
      if ((isRecordRequest(request) && 'key' in request) || (request.type === 'get' && request.claim !== undefined))
        authContext.check({ type: 'delete', key: request.key, condition: ALWAYS });
      if (
        request.type === 'transaction' &&
        request.script === undefined &&
        // The primary checks the partition of a bulk set.
        request.isBulk !== true &&
        !this.areColocated([...request.unchanged, ...request.requests].map(({ key }) => key))
      ) {
        throw new DcacheError('INVALID_ARGUMENT', NOT_COLOCATED);
      }
      return false;
    } catch (error) {
      caller.onFailure(this.errors.failureOf(error, false));
      return true;
    }
  }

  /**
   * Throws the error that `execute` would reject with, for a request whose value of `valueBytes` has not arrived yet.
   */
  check(authContext: AuthContext, request: KvRequest, valueBytes: number): void {
    // Otherwise the client's permissions are checked when the value has arrived.
    if (!authContext.mustWait) authContext.check(request);
    checkRequest(request);
    checkValueBytes(valueBytes);
  }

  private scan(request: ScanRequest, timeoutMs: number, pending: Caller, authContext: AuthContext): void {
    const { clusterId } = this;
    const { prefix } = request;
    let cursor: Uint8Array;
    try {
      cursor = openCursor(request.cursor, clusterId, prefix);
    } catch (error) {
      return pending.onFailure(asDcacheError(error));
    }
    this.plane.ask({ ...request, cursor }, timeoutMs, false, {
      clientNumber: authContext.clientNumber,
      onReply: (reply) => {
        if (reply.type !== 'scan') return pending.onReply(reply);
        // Users may have changed meanwhile.
        if (this.rejectIfInvalid(authContext, request, pending)) return;
        let entries: readonly ScanEntry[];
        try {
          entries = authContext
            .visible(reply.entries)
            .map((entry) => toPortable(entry, request.withFieldExpiry, request.withDocuments));
        } catch (error) {
          return pending.onFailure(asDcacheError(error));
        }
        pending.onReply({ ...reply, entries, cursor: sealCursor(reply.cursor, clusterId, prefix) });
      },
      onFailure: (error) => pending.onFailure(error),
    });
  }
}

/** Returns whether the request is valid and the client is allowed to make it. */
function isPermitted(authContext: AuthContext, request: KvRequest): boolean {
  try {
    authContext.check(request);
    checkRequest(request);
    return true;
  } catch {
    return false; // The slow path reports the reason.
  }
}

/**
 * Returns how long a node works on a request.
 * @param requestedMs The timeout that the client requested, or 0 for none.
 */
export function requestTimeout(requestedMs: number, forwarded = false): number {
  if (forwarded && requestedMs >= LIMITS.noDeadlineMs) return requestedMs;
  if (requestedMs === 0) return LIMITS.defaultRequestTimeoutMs;
  return Math.min(Math.max(1, requestedMs), LIMITS.maxRequestTimeoutMs);
}
