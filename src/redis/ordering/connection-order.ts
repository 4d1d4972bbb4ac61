/**
 * Orders the requests of one connection whose client relies on their order, as Redis clients do. Requests for the same
 * key take effect in the order in which they were made, whatever waits or is retried inside the node (key-order.ts).
 * Writes to different keys are ordered by write-order.ts, and reads of different keys run concurrently.
 */
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import type { RpcServer } from '../../actors/rpc-server.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { slotOf } from '../../base/slots.js';
import { detach } from '../../base/scheduling/detach.js';
import { rangeCode, type SlotTable } from '../../core/cluster/map/slot-table.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import { type BulkSet, isWrite, type KeyRequest, type KvRequest } from '../../protocol/requests.js';
import type { FastRequest } from '../../core/store/scripts.js';
import type { ScriptedTransaction } from '../../protocol/programs.js';
import { isSmall } from '../../net/protocols/forwarding/kv-frames.js';
import type { AuthContext } from '../../service/access.js';
import type { Ask, KvAnswer } from '../../service/ask.js';
import { slotsOf } from '../../service/topology.js';
import { isTooLargeResult } from '../program/program.js';
import { resultForUnstorable } from '../spec/unstorable-keys.js';
import { type AccessMode, type Begin, keyHash, KeyOrder, NO_TICKET } from './key-order.js';
import {
  ListenedRequest,
  type OnResult,
  type OrderedRequest,
  promised,
  type RequestsOwner,
} from './ordered-request.js';
import { type AccessKind, type Gated, type Generation, WriteOrder } from './write-order.js';

/** The most distinct keys of a batch, because KeyOrder searches its keys linearly. */
const MAX_ORDERED_KEYS = 256;
/** A write above this size may wait for memory or be sent in pieces, so that small ones would overtake it. */
export const SMALL_WRITE_BYTES = 64 * 1024;

/** A read above this size is repeated later if its connection has no room for the reply. */
export const SMALL_READ_BYTES = 64 * 1024;

/** Returns the size of the data that a read has returned, or has only described. */
export function answerBytes(request: KvRequest, answer: KvAnswer): number {
  if (answer.type === 'get') return answer.value?.length ?? 0;
  if (answer.type === 'pinned') return answer.value.bytes;
  if (answer.type === 'transaction') return answer.encodedReply?.length ?? 0;
  return answer.type === 'inspect' && request.type === 'get' ? answer.valueBytes : 0;
}

function mayBeRepeated(request: KvRequest, answer: KvAnswer): boolean {
  const encodedReply = answer.type === 'transaction' ? answer.encodedReply : undefined;
  return (
    answerBytes(request, answer) > SMALL_READ_BYTES || (encodedReply !== undefined && isTooLargeResult(encodedReply))
  );
}

/**
 * A write that returns the old value is forwarded over a Session, and so loses its order with those on the forwarding
 * link. Within a transaction it uses the link.
 */
export const keepsOrderWhenForwarded: (request: KeyRequest) => boolean = isSmall;

/** Commands that are sent together, and that more can join until they start. */
export interface Batch {
  /** Whether later writes to the lane could overtake it although they are sent after it. */
  readonly mayBeReordered: boolean;
  run(ask: Ask): Promise<void>;
  fail(error: unknown): void;
}

/** Work that waits for its keys, its lane or earlier data writes. */
class Job implements Gated {
  hashes: readonly number[] = NO_ITEMS;
  /** Set while more commands may join. */
  batch: Batch | undefined;
  generation: Generation | undefined;
  start: (() => void) | undefined;
  /** The number of unmet conditions. The first is that the job has been set up. */
  private missing = 1;
  private readonly onReady: (job: Job) => void;

  constructor(onReady: (job: Job) => void) {
    this.onReady = onReady;
  }

  /** Whether it has to wait once it has been set up. */
  get isBlocked(): boolean {
    return this.missing > 1;
  }

  addCondition(): void {
    this.missing++;
  }

  readonly unblock = (): void => {
    if (--this.missing === 0) this.onReady(this);
  };
}

export class ConnectionOrder {
  /** The number of requests and batches that have passed the ordering, and have not ended. Callers only read it. */
  runningCount = 0;
  /** Called after one of them has ended. */
  onEnded: (() => void) | undefined;
  /** Callers only read it. */
  isCancelled = false;
  private readonly connection: RequestsOwner;
  private readonly service: RpcServer;
  private readonly authContext: AuthContext;
  private readonly onResult: OnResult | undefined;
  private readonly keyOrder = new KeyOrder();
  private readonly writeOrder = new WriteOrder<Job>();
  /** The batches that have not started and are the last work for a key, by the key's hash. */
  private readonly lastForKey = new Map<number, Job>();
  /** The barrier that has not started and has nothing queued behind it, if it is a batch. */
  private openBarrier: Batch | undefined;
  /** The jobs that a caller on the stack is starting. Each may release the next, so recursion could overflow the stack. */
  private starting: readonly Job[] = NO_ITEMS;
  /** The number of partitions, 1 in raft mode, or 0 while it is unknown. Callers only read it. */
  lanes = 0;
  private slots: SlotTable | undefined;

  constructor(connection: RequestsOwner, service: RpcServer, authContext: AuthContext, onResult?: OnResult) {
    this.connection = connection;
    this.onResult = onResult;
    this.service = service;
    this.authContext = authContext;
  }

  /** Whether any request is waiting. */
  get hasWaiters(): boolean {
    return this.keyOrder.hasWaiters || this.writeOrder.hasWaiters;
  }

  /**
   * Orders a request that names one key.
   * @param caller Must be used for this request only.
   */
  ask(request: KeyRequest, caller: OrderedRequest): void {
    if (!this.trySend(request, caller)) this.sendDeferred(request, caller);
  }

  /** Works like `ask` if the request need not wait. Otherwise it does nothing and returns false. */
  trySend(request: KeyRequest, caller: OrderedRequest): boolean {
    const mayLoseOrder = isWrite(request) && isStorableKey(request.key) && !keepsOrderWhenForwarded(request);
    return !mayLoseOrder && this.trySendPlain(request, caller);
  }

  /** Works like `trySend`, for a read or for a write that returns no old value. */
  trySendPlain(request: KeyRequest, caller: OrderedRequest): boolean {
    if (!isStorableKey(request.key)) {
      caller.replyUnstorable(request);
      return true;
    }
    if (request.type === 'get' || request.type === 'inspect') return this.tryRead(request, caller);
    return this.tryWrite(request, 'data', caller);
  }

  /** Works like `trySend`, for a program that uses one storable key. */
  trySendProgram(request: ScriptedTransaction, kind: AccessKind, caller: OrderedRequest): boolean {
    caller.request = request;
    return kind === 'read' ? this.tryRead(request, caller) : !this.isSingleLog && this.tryWrite(request, kind, caller);
  }

  /**
   * Works like `trySend`, for a bulk set. Only its first key enters the ordering, so the caller must send nothing else for
   * its lane until it is placed or answered (I157 d).
   */
  trySendBulk(request: BulkSet, caller: OrderedRequest): boolean {
    return this.keyOrder.mayWriteAll(request.requests) && this.tryWrite(request, 'data', caller, Infinity);
  }

  private tryRead(request: FastRequest, caller: OrderedRequest): boolean {
    const hash = keyHash(request.key);
    const known = this.keyOrder.mayUseFastRead(hash)
      ? this.service.tryFastRead(this.authContext, request, false)
      : undefined;
    if (known !== undefined) {
      // A read that may be repeated needs a position, or a later write could overtake it.
      const isSmallValue = known.type === 'get' && (known.value?.length ?? 0) <= SMALL_READ_BYTES;
      if (!isSmallValue && mayBeRepeated(request, known) && this.tryEnter(caller, hash, 'reads')) {
        caller.request = request;
        this.acceptAnswer(caller);
      }
      caller.onAnswer(known);
    } else if (this.tryEnter(caller, hash, 'reads')) this.send(request, caller);
    else return false;
    return true;
  }

  private tryWrite(
    request: KeyRequest | ScriptedTransaction | BulkSet,
    kind: AccessKind,
    caller: OrderedRequest,
    maxBytes = SMALL_WRITE_BYTES,
  ): boolean {
    const { writeOrder } = this;
    const hash = keyHash(request.key);
    const lane = this.laneOf(request.key);
    if (writeOrder.lastIn(lane) !== undefined || requestBytes(request) > maxBytes) return false;
    if ((kind === 'push' && writeOrder.hasDataInOtherLanes(lane)) || !this.tryEnter(caller, hash, 'writes'))
      return false;
    if (kind === 'data' && this.lanes > 1) caller.generation = writeOrder.onDataWrite(lane);
    this.send(request, caller);
    return true;
  }

  private tryEnter(caller: OrderedRequest, hash: number, mode: AccessMode): boolean {
    const ticket = this.keyOrder.enterImmediately(hash, mode);
    if (ticket === NO_TICKET) return false;
    caller.order = this;
    caller.hash = hash;
    caller.mode = mode;
    caller.ticket = ticket;
    this.runningCount++;
    return true;
  }

  private send(request: KvRequest, caller: OrderedRequest): void {
    caller.request = request;
    if (!this.isCancelled) return this.service.submitWithRetry(this.authContext, request, caller);
    this.defer(() => caller.onAnswer(new DcacheError('CANCELLED', 'the connection has been closed')));
  }

  /** Runs a step of this connection once the store has finished its current work. */
  defer(task: () => void): void {
    queueMicrotask(() => {
      try {
        task();
      } catch (error) {
        this.connection.onInternalError(error);
      }
    });
  }

  /** Fails all requests that have not been sent yet. */
  cancel(): void {
    this.isCancelled = true;
  }

  private end(): void {
    this.runningCount--;
    this.onEnded?.();
  }

  onPlaced({ hash }: OrderedRequest): void {
    this.keyOrder.placed(hash);
  }

  acceptAnswer({ hash, ticket, keptOrder }: OrderedRequest): boolean {
    return this.keyOrder.acceptAnswer(hash, ticket, keptOrder, this.hasWaiters);
  }

  onResent({ hash, mode }: OrderedRequest): void {
    if (mode === 'reads') this.keyOrder.onReadResent(hash);
  }

  /** Sends a read again once the earlier reads of its key have ended. */
  repeat(caller: OrderedRequest): void {
    const job = new Job(this.onReady);
    job.start = () => {
      this.runningCount++;
      this.send(caller.request, new ListenedRequest(this.connection, { onOutcome: caller.onAnswer.bind(caller) }));
    };
    caller.mode = 'repeats';
    this.keyOrder.repeat(caller.hash, caller.ticket, job.unblock);
    this.end();
  }

  onOver({ hash, mode, hasLogPosition, generation, heldLane }: OrderedRequest): void {
    this.keyOrder.over(hash, mode, hasLogPosition);
    if (heldLane !== undefined) this.writeOrder.leave(heldLane);
    if (generation !== undefined) this.writeOrder.onAnswered(generation);
    this.end();
  }

  /** Orders a request by every key that it names, including the watched keys of a transaction. Rejects with a DcacheError. */
  execute(request: KvRequest): Promise<KvAnswer> {
    if (!('key' in request) || request.type === 'transaction') return this.runAsBarrier((ask) => ask(request));
    return new Promise((resolve, reject) => this.ask(request, promised(this.connection, resolve, reject)));
  }

  /** Runs several requests for one key as if they were one. */
  change<Result>(key: Uint8Array, kind: AccessKind, work: (ask: Ask) => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const run = (ask: Ask): Promise<void> => work(ask).then(resolve);
      this.enqueue(key, kind, { mayBeReordered: true, run, fail: reject }).unblock();
    });
  }

  /** Runs work that concerns all keys as a barrier: after all earlier requests and before all later ones. */
  runAsBarrier<Result>(work: (ask: Ask) => Promise<Result>): Promise<Result> {
    for (const job of this.lastForKey.values()) job.batch = undefined;
    if (this.lastForKey.size > 0) this.lastForKey.clear();
    this.openBarrier = undefined;
    return new Promise((resolve, reject) => {
      this.keyOrder.enterAsBarrier(() => {
        const leave = (): void => {
          this.keyOrder.endBarrier();
          this.end();
        };
        this.run(work, leave, reject, resolve);
      });
    });
  }

  /**
   * Works like `change`, or like `runAsBarrier` without a key, for a batch that `tryJoin` can find until it starts.
   * @param isDeferred Whether it starts only after all input that arrived with it has been read.
   */
  enqueueBatch(key: Uint8Array | undefined, kind: AccessKind, batch: Batch, isDeferred: boolean): void {
    if (key === undefined) {
      const done = this.runAsBarrier(async (ask) => {
        await Promise.resolve();
        if (this.openBarrier === batch) this.openBarrier = undefined;
        return batch.run(ask);
      });
      detach(done, (error) => batch.fail(error));
      this.openBarrier = batch;
      return;
    }
    const job = this.enqueue(key, kind, batch);
    job.batch = batch;
    if (isDeferred || job.isBlocked) this.lastForKey.set(keyHash(key), job);
    if (isDeferred) this.defer(job.unblock);
    else job.unblock();
  }

  /**
   * Offers a command to the batch that it would directly follow, and returns whether `add` has accepted it.
   * @param key Undefined if the command may use any key.
   */
  tryJoin(key: Uint8Array | undefined, kind: AccessKind, add: (batch: Batch) => boolean): boolean {
    const { writeOrder, lastForKey, openBarrier } = this;
    if (openBarrier !== undefined) return add(openBarrier);
    if (key === undefined || lastForKey.size === 0) return false;
    const [hash, lane] = [keyHash(key), this.laneOf(key)];
    const job = kind === 'read' ? lastForKey.get(hash) : writeOrder.lastIn(lane);
    if (job?.batch === undefined) return false;
    const isNewKey = !job.hashes.includes(hash);
    if (isNewKey && job.hashes.length === MAX_ORDERED_KEYS) return false;
    const waitsForData = kind === 'push' && writeOrder.hasDataInOtherLanes(lane);
    // A batch with data writes must not wait for later ones, which may be behind a push that waits for this batch.
    // A new key may be held by such a write too, if their hashes collide.
    const mayWaitForLater = waitsForData || (isNewKey && writeOrder.hasWaitingPushes);
    if ((mayWaitForLater && job.generation !== undefined) || !add(job.batch)) return false;
    if (waitsForData) writeOrder.waitForData(job);
    if (kind === 'data' && this.lanes > 1) job.generation ??= writeOrder.onDataWrite(lane);
    if (isNewKey) this.enterKey(job, hash, 'writes');
    lastForKey.set(hash, job);
    return true;
  }

  /** Whether all keys share one log, as in raft mode, whose leader lets other writes overtake a waiting program. */
  get isSingleLog(): boolean {
    return this.lanes <= 1;
  }

  private sendDeferred(request: KeyRequest, caller: OrderedRequest): void {
    const { writeOrder } = this;
    const job = new Job(this.onReady);
    const lane = isWrite(request) ? this.laneOf(request.key) : undefined;
    const keepsOrder = requestBytes(request) <= SMALL_WRITE_BYTES && keepsOrderWhenForwarded(request);
    caller.order = this;
    caller.hash = keyHash(request.key);
    caller.mode = lane === undefined ? 'reads' : 'writes';
    if (lane !== undefined) writeOrder.enter(lane, job);
    if (lane !== undefined && this.lanes > 1) caller.generation = writeOrder.onDataWrite(lane);
    if (!keepsOrder) caller.heldLane = lane;
    job.start = () => {
      this.runningCount++;
      this.send(request, caller);
      if (lane !== undefined && keepsOrder) writeOrder.leave(lane);
    };
    this.enterKey(job, caller.hash, caller.mode, (ticket) => {
      caller.ticket = ticket;
      job.unblock();
    });
    job.unblock();
  }

  /** Returns the job, which starts no sooner than the caller unblocks it. */
  private enqueue(key: Uint8Array, kind: AccessKind, batch: Batch): Job {
    const { writeOrder, keyOrder } = this;
    const job = new Job(this.onReady);
    const lane = kind === 'read' ? undefined : this.laneOf(key);
    if (lane !== undefined) {
      writeOrder.enter(lane, job);
      if (kind === 'push' && writeOrder.hasDataInOtherLanes(lane)) writeOrder.waitForData(job);
      if (kind === 'data' && this.lanes > 1) job.generation = writeOrder.onDataWrite(lane);
    }
    job.start = () => {
      this.close(job);
      const { mayBeReordered } = batch;
      const finish = (): void => {
        for (const hash of job.hashes) keyOrder.over(hash, 'writes', false);
        if (lane !== undefined && mayBeReordered) writeOrder.leave(lane);
        if (job.generation !== undefined) writeOrder.onAnswered(job.generation);
        this.end();
      };
      this.run(batch.run.bind(batch), finish, batch.fail.bind(batch));
      if (lane !== undefined && !mayBeReordered) writeOrder.leave(lane);
    };
    this.enterKey(job, keyHash(key), 'writes');
    return job;
  }

  /** Runs work that has passed the ordering. `leave` is called once, whatever its outcome. */
  private run<Result>(
    work: (ask: Ask) => Promise<Result>,
    leave: () => void,
    reject: (error: unknown) => void,
    resolve?: (result: Result) => void,
  ): void {
    this.runningCount++;
    let running: Promise<Result>;
    try {
      running = work(this.sendImmediately);
    } catch (error) {
      running = Promise.reject(error instanceof Error ? error : asDcacheError(error));
    }
    let hasLeft = false;
    const onError = (error: unknown): void => {
      if (hasLeft) return this.connection.onInternalError(error);
      this.defer(leave);
      reject(error);
    };
    detach(running, onError, (result) => {
      hasLeft = true;
      leave();
      resolve?.(result);
    });
  }

  private enterKey(job: Job, hash: number, mode: AccessMode, begin: Begin = job.unblock): void {
    // A command that joined a batch now could overtake this job.
    const last = this.lastForKey.get(hash);
    if (last !== undefined && last !== job) this.close(last);
    this.openBarrier = undefined;
    job.hashes = appended(job.hashes, hash);
    job.addCondition();
    this.keyOrder.enter(hash, mode, begin);
  }

  private close(job: Job): void {
    job.batch = undefined;
    for (const hash of job.hashes) if (this.lastForKey.get(hash) === job) this.lastForKey.delete(hash);
  }

  private readonly onReady = (job: Job): void => {
    const starting = (this.starting = appended(this.starting, job));
    if (starting.length > 1) return;
    try {
      for (const each of starting) each.start?.();
    } finally {
      this.starting = NO_ITEMS;
    }
  };

  /** Returns the ordering domain of the key (write-order.ts). */
  laneOf(key: Uint8Array): number {
    const { topology } = this.service;
    if (this.lanes === 0 || (this.slots?.version ?? 0) < topology.slotsVersion) {
      this.slots = slotsOf(topology.current);
      this.lanes = this.slots.ranges.length;
    }
    // A partition whose slots change is another lane, so a push waits for the writes from before the switch.
    const owner = this.lanes <= 1 ? undefined : this.slots?.ownerOf(slotOf(key));
    return owner === undefined ? 0 : rangeCode(owner);
  }

  /** Sends a request of work that has already passed the ordering. */
  readonly sendImmediately: Ask = (request) => {
    if (!('key' in request) || request.type === 'transaction' || isStorableKey(request.key)) {
      return new Promise((resolve, reject) =>
        this.send(request, promised(this.connection, resolve, reject, this.onResult)),
      );
    }
    return new Promise((resolve) => resolve(resultForUnstorable(request)));
  };
}
