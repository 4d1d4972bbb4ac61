/**
 * Orders the requests of one connection whose client relies on their order, as Redis clients do. Requests for the same
 * key take effect in the order in which they were made, whatever waits or is retried inside the node. Requests for
 * different keys run concurrently.
 */
import { PendingRequest } from '../../actors/data/pending-request.js';
import type { RpcServer } from '../../actors/rpc-server.js';
import { asDcacheError, type DcacheError } from '../../base/errors.js';
import { isStorableKey, isWrite, type KeyRequest, type KvRequest } from '../../store/requests.js';
import type { AuthContext } from '../../service/access.js';
import type { Ask, KvAnswer } from '../../service/ask.js';
import { answerForUnstorable } from './unstorable-keys.js';

/** A request that is ordered by its key. */
export abstract class InOrder extends PendingRequest {
  /** Set once the request has entered the ordering. */
  order: KeyOrder | undefined;
  hash = 0;
  touch: Touch = 'reads';

  /** Called with the request's reply. */
  abstract onAnswer(answer: KvAnswer): void;
  protected abstract onRefusal(error: DcacheError): void;

  /** Answers a request that never reaches the store. */
  answerUnstorable(request: KeyRequest): void {
    let answer: KvAnswer;
    try {
      answer = answerForUnstorable(request);
    } catch (error) {
      return this.onRefusal(asDcacheError(error));
    }
    this.onAnswer(answer);
  }

  override onPlaced(): void {
    this.isPlaced = true;
    this.order?.placed(this.hash);
  }

  protected answered(answer: KvAnswer): void {
    this.leave();
    this.onAnswer(answer);
  }

  protected refused(error: DcacheError): void {
    this.leave();
    this.onRefusal(error);
  }

  /** Requests that waited for this one start after the store has finished its current work. */
  private leave(): void {
    const { order, hash, touch, isPlaced } = this;
    if (order === undefined) return;
    if (order.isWaitedFor) queueMicrotask(() => order.over(hash, touch, isPlaced));
    else order.over(hash, touch, isPlaced);
  }
}

/** An ordered request that settles a promise. */
class Awaited extends InOrder {
  readonly onAnswer: (answer: KvAnswer) => void;
  protected readonly onRefusal: (error: DcacheError) => void;

  constructor(resolve: (answer: KvAnswer) => void, reject: (error: DcacheError) => void) {
    super();
    this.onAnswer = resolve;
    this.onRefusal = reject;
  }
}

/** Stands for all keys in place of a key's hash. */
const ALL_KEYS = -1;
/** A request with more distinct keys waits for all earlier requests instead, because KeyOrder searches its keys linearly. */
const MAX_ORDERED_KEYS = 256;

export class OrderedRequests {
  private readonly service: RpcServer;
  private readonly authContext: AuthContext;
  private readonly order = new KeyOrder();
  /** Work that has not started and has nothing queued behind it, by key hash or ALL_KEYS. */
  private readonly gatherings = new Map<number, unknown>();

  constructor(service: RpcServer, authContext: AuthContext) {
    this.service = service;
    this.authContext = authContext;
  }

  /**
   * Orders a request that names one key.
   * @param caller Must be used for this request only.
   */
  ask(request: KeyRequest, caller: InOrder): void {
    if (!isStorableKey(request.key)) return caller.answerUnstorable(request);
    const { service, authContext, order } = this;
    const hash = keyHash(request.key);
    if (this.gatherings.size > 0) this.endGathering(hash);
    if (request.type === 'get' && order.mayUseFastGet(hash)) {
      const known = service.tryFastGet(authContext, request, false);
      if (known !== undefined) return caller.onAnswer(known);
    }
    const touch = isWrite(request) ? 'writes' : 'reads';
    caller.order = order;
    caller.hash = hash;
    caller.touch = touch;
    if (order.enterImmediately(hash, touch)) service.submitWithRetry(authContext, request, caller);
    else order.enter(hash, touch, () => service.submitWithRetry(authContext, request, caller));
  }

  /** Orders a request by every key that it names, including the watched keys of a transaction. Rejects with a DcacheError. */
  execute(request: KvRequest): Promise<KvAnswer> {
    if (!('key' in request)) return this.alone((ask) => ask(request));
    if (request.type === 'transaction') {
      const keys = [...request.unchanged, ...request.requests].map(({ key }) => key);
      return this.changeAll(keys, (ask) => ask(request));
    }
    return new Promise((resolve, reject) => this.ask(request, new Awaited(resolve, reject)));
  }

  /** Runs several requests for one key as if they were one write. */
  change<Result>(key: Uint8Array, work: (ask: Ask) => Promise<Result>): Promise<Result> {
    return this.changeAll([key], work);
  }

  /** Runs `work` as one write to all of `keys`. Requests for other keys neither wait for it nor delay it. */
  private changeAll<Result>(keys: readonly Uint8Array[], work: (ask: Ask) => Promise<Result>): Promise<Result> {
    const hashes = new Set(keys.map(keyHash));
    if (hashes.size === 0 || hashes.size > MAX_ORDERED_KEYS) return this.alone(work);
    for (const hash of hashes) this.endGathering(hash);
    return new Promise((resolve, reject) => {
      this.order.enterAll(hashes, () => {
        work(this.askImmediately)
          .finally(() => this.order.allOver(hashes))
          .then(resolve, reject);
      });
    });
  }

  /** Runs work that concerns all keys as a barrier: after all earlier requests and before all later ones. */
  alone<Result>(work: (ask: Ask) => Promise<Result>): Promise<Result> {
    if (this.gatherings.size > 0) this.gatherings.clear();
    return new Promise((resolve, reject) => {
      this.order.enterAsBarrier(() => {
        work(this.askImmediately)
          .finally(() => this.order.aloneOver())
          .then(resolve, reject);
      });
    });
  }

  /**
   * Works like `change`, or like `alone` without a key, for work that batches more of its kind until it starts. Without
   * a key, it starts only after all input that arrived with it has been read.
   * @param gathering The batch, which `gatheringFor` returns in the meantime.
   */
  gather(key: Uint8Array | undefined, gathering: unknown, work: (ask: Ask) => Promise<void>): Promise<void> {
    const hash = key === undefined ? ALL_KEYS : keyHash(key);
    let hasBegun = false;
    const begin = async (ask: Ask): Promise<void> => {
      if (key === undefined) await Promise.resolve();
      hasBegun = true;
      if (this.gatherings.get(hash) === gathering) this.gatherings.delete(hash);
      return work(ask);
    };
    const done = key === undefined ? this.alone(begin) : this.change(key, begin);
    if (!hasBegun) this.gatherings.set(hash, gathering);
    return done;
  }

  /** Returns the open batch that a request for this key, or for all keys, would directly follow. */
  gatheringFor(key: Uint8Array | undefined): unknown {
    return this.gatherings.get(ALL_KEYS) ?? (key && this.gatherings.get(keyHash(key)));
  }

  private endGathering(hash: number): void {
    this.gatherings.delete(hash);
    this.gatherings.delete(ALL_KEYS);
  }

  private readonly askImmediately: Ask = (request) => {
    if (!('key' in request) || request.type === 'transaction' || isStorableKey(request.key)) {
      return this.service.executeWithRetry(this.authContext, request);
    }
    return new Promise((resolve) => resolve(answerForUnstorable(request)));
  };
}

export type Touch = 'reads' | 'writes';

interface Waiting {
  readonly touch: Touch;
  readonly begin: () => void;
}

/**
 * Orders one connection's work key by key. Work on a key starts once earlier work can no longer observe or overtake it.
 * Reads of a key run concurrently, as does work on different keys; work on all keys runs alone.
 *
 * A write need not have replied for that. Once it is *placed* (its change is in the primary's log after all earlier
 * ones), everything decided later comes after it, on this primary and on every later one.
 *
 * Most keys have only one request at a time, and are tracked in arrays of numbers: a Map of short-lived objects would
 * keep dead requests alive until a full garbage collection.
 */
export class KeyOrder {
  /**
   * The hashes of the keys in use (keys that share a hash wait for each other needlessly). `touches` holds what is in
   * flight for each: a number of reads, WRITTEN for a write whose order is not fixed yet, or 0 for writes whose order
   * is.
   */
  private readonly hashes: number[] = [];
  private readonly touches: number[] = [];
  /** The number of started and unfinished requests for each hash. */
  private readonly open: number[] = [];
  private readonly waiting = new Map<number, Waiting[]>();
  private inProgress = 0;
  private isBarrier = false;
  /** The barriers, which affect all keys, and everything queued behind them. */
  private readonly gate: { readonly isAlone: boolean; readonly begin: () => void }[] = [];
  /**
   * The hashes whose waiting requests are being started by a caller on the stack. A request that starts may have its
   * order fixed synchronously.
   */
  private readonly going = new Set<number>();

  /** Whether any request is waiting. */
  get isWaitedFor(): boolean {
    return this.waiting.size > 0 || this.gate.length > 0;
  }

  /** Returns whether a read that completes before anything else starts may run now. */
  mayUseFastGet(hash: number): boolean {
    return this.mayEnter(hash, 'reads');
  }

  /** Works like `enter` if the request may start now. Returns false if it would have to wait. */
  enterImmediately(hash: number, touch: Touch): boolean {
    if (!this.mayEnter(hash, touch)) return false;
    this.inProgress++;
    this.add(hash, touch);
    return true;
  }

  /**
   * Calls `begin`, possibly immediately. The caller may then call `placed` for the same key, and must always call
   * `over`.
   */
  enter(hash: number, touch: Touch, begin: () => void): void {
    if (this.isBarrier || this.gate.length > 0) {
      this.gate.push({ isAlone: false, begin: () => this.join(hash, touch, begin) });
    } else this.join(hash, touch, begin);
  }

  /**
   * Queues one write for several keys and calls `begin` when it is first for each of them; `allOver` must follow. The write joins all
   * queues in one step, so any two writes have the same order in every queue that they share and cannot deadlock.
   */
  enterAll(hashes: ReadonlySet<number>, begin: () => void): void {
    let missing = hashes.size;
    const onGranted = (): void => {
      if (--missing === 0) begin();
    };
    for (const hash of hashes) this.enter(hash, 'writes', onGranted);
  }

  allOver(hashes: ReadonlySet<number>): void {
    for (const hash of hashes) this.over(hash, 'writes', false);
  }

  /** Records that the most recently started write to that key is placed. */
  placed(hash: number): void {
    const at = this.hashes.indexOf(hash);
    if (at >= 0) this.touches[at] = 0;
    if (this.waiting.size > 0) this.go(hash);
  }

  /** @param wasPlaced Whether `placed` was called for the request. */
  over(hash: number, touch: Touch, wasPlaced: boolean): void {
    this.inProgress--;
    const at = this.hashes.indexOf(hash);
    if (touch === 'reads') this.touches[at] = (this.touches[at] ?? 0) - 1;
    else if (!wasPlaced) this.touches[at] = 0;
    const left = (this.open[at] ?? 0) - 1;
    if (left > 0) this.open[at] = left;
    else this.forget(at);
    if (this.waiting.size > 0) this.go(hash);
    if (this.gate.length > 0) this.openGate();
  }

  /** Calls `begin` when nothing is in flight. Nothing else starts until `aloneOver` is called. */
  enterAsBarrier(begin: () => void): void {
    this.gate.push({ isAlone: true, begin });
    this.openGate();
  }

  aloneOver(): void {
    this.isBarrier = false;
    this.openGate();
  }

  private join(hash: number, touch: Touch, begin: () => void): void {
    this.inProgress++;
    const waiting = this.waiting.get(hash);
    if (waiting !== undefined) waiting.push({ touch, begin });
    else if (!this.mayBegin(hash, touch)) this.waiting.set(hash, [{ touch, begin }]);
    else {
      this.add(hash, touch);
      begin();
    }
  }

  private go(hash: number): void {
    if (!this.waiting.has(hash) || this.going.has(hash)) return;
    this.going.add(hash);
    for (;;) {
      const waiting = this.waiting.get(hash);
      const next = waiting?.[0];
      if (waiting === undefined || next === undefined || !this.mayBegin(hash, next.touch)) break;
      waiting.shift();
      if (waiting.length === 0) this.waiting.delete(hash);
      this.add(hash, next.touch);
      next.begin();
    }
    this.going.delete(hash);
  }

  private mayEnter(hash: number, touch: Touch): boolean {
    return !this.isBarrier && this.gate.length === 0 && !this.waiting.has(hash) && this.mayBegin(hash, touch);
  }

  private mayBegin(hash: number, touch: Touch): boolean {
    const at = this.hashes.indexOf(hash);
    const found = at < 0 ? 0 : (this.touches[at] ?? 0);
    return found === 0 || (found > 0 && touch === 'reads');
  }

  private add(hash: number, touch: Touch): void {
    let at = this.hashes.indexOf(hash);
    if (at < 0) {
      at = this.hashes.push(hash) - 1;
      this.touches[at] = 0;
      this.open[at] = 0;
    }
    this.open[at] = (this.open[at] ?? 0) + 1;
    this.touches[at] = touch === 'reads' ? (this.touches[at] ?? 0) + 1 : WRITTEN;
  }

  /** Removes the entry by moving the last one into its position. */
  private forget(at: number): void {
    const [hash = 0, touch = 0, open = 0] = [this.hashes.pop(), this.touches.pop(), this.open.pop()];
    if (at === this.hashes.length) return;
    this.hashes[at] = hash;
    this.touches[at] = touch;
    this.open[at] = open;
  }

  private openGate(): void {
    while (!this.isBarrier) {
      const next = this.gate[0];
      if (next === undefined || (next.isAlone && this.inProgress > 0)) return;
      this.gate.shift();
      this.isBarrier = next.isAlone;
      next.begin();
    }
  }
}

const WRITTEN = -1;

/** Hashes a key's bytes with FNV-1a. */
function keyHash(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ (key[i] ?? 0), 0x01000193);
  // A small integer, which needs no memory of its own.
  return hash & 0x3fffffff;
}
