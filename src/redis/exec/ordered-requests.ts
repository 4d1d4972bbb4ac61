/**
 * The requests of one connection whose client counts on their order, as Redis' clients do: for each key they take effect in the order in
 * which they were made, whatever waits or is tried again inside of the node. Those for different keys go side by side.
 */
import { PendingRequest } from '../../actors/data/pending-request.js';
import type { RpcServer } from '../../actors/rpc-server.js';
import { asDcacheError, type DcacheError } from '../../base/errors.js';
import { isStorableKey, isWrite, type KeyRequest, type KvRequest } from '../../store/requests.js';
import type { AuthContext } from '../../service/access.js';
import type { Ask, KvAnswer } from '../../service/ask.js';
import { answerForUnstorable } from './unstorable-keys.js';

/** A request that has its turn with its key. */
export abstract class InOrder extends PendingRequest {
  /** From when it has one. */
  order: KeyOrder | undefined;
  hash = 0;
  touch: Touch = 'reads';

  /** The request is answered. */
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

  /** What has waited for it begins when the store has done what it is at. */
  private leave(): void {
    const { order, hash, touch, isPlaced } = this;
    if (order === undefined) return;
    if (order.isWaitedFor) queueMicrotask(() => order.over(hash, touch, isPlaced));
    else order.over(hash, touch, isPlaced);
  }
}

/** Asks for a promise. */
class Awaited extends InOrder {
  readonly onAnswer: (answer: KvAnswer) => void;
  protected readonly onRefusal: (error: DcacheError) => void;

  constructor(resolve: (answer: KvAnswer) => void, reject: (error: DcacheError) => void) {
    super();
    this.onAnswer = resolve;
    this.onRefusal = reject;
  }
}

/** In place of the hash of a key. */
const ALL_KEYS = -1;
/** A request with more distinct keys waits for all earlier requests instead, because KeyOrder searches its keys linearly. */
const MAX_ORDERED_KEYS = 256;

export class OrderedRequests {
  private readonly service: RpcServer;
  private readonly authContext: AuthContext;
  private readonly order = new KeyOrder();
  /** By the hash of a key, or ALL_KEYS: work that has not begun, and behind which nothing waits. */
  private readonly gatherings = new Map<number, unknown>();

  constructor(service: RpcServer, authContext: AuthContext) {
    this.service = service;
    this.authContext = authContext;
  }

  /** Orders a request that names one key. @param caller asks for this alone */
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

  /** Several requests for one key as if they were one write. */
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

  /** Work that concerns all keys: behind everything that came before it, ahead of everything that comes later. */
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
   * As `change`, or as `alone` without a key, of work that takes in more of its kind until it begins. Without a key that is not before all that has come with it is read.
   * @param gathering what `gatheringFor` gives meanwhile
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

  /** What something for that key, or for all keys, would stand right behind. */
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
 * The order of one connection's work, key by key: what touches a key begins when it can no longer be seen or overtaken by what came
 * before it. Reads of a key go together, and so does what concerns different keys; what concerns all keys goes alone.
 *
 * A write need not be answered for that. Once it is *placed* (its change is in the primary's log behind all earlier ones) whatever is
 * decided later comes after it, at this primary and at every later one.
 *
 * Most keys are touched by one request at a time, and are remembered in arrays of numbers: a Map of objects that come and go would keep
 * dead requests alive until all memory is collected.
 */
export class KeyOrder {
  /**
   * Keys that are touched now, by hash (two that share one wait for each other without need), and what is under way there: so many
   * reads, or WRITTEN for a write that is not placed yet, or 0 for writes that are.
   */
  private readonly hashes: number[] = [];
  private readonly touches: number[] = [];
  /** Begun and not over, of each. */
  private readonly open: number[] = [];
  private readonly waiting = new Map<number, Waiting[]>();
  private inProgress = 0;
  private isBarrier = false;
  /** What concerns all keys, and everything behind it. */
  private readonly gate: { readonly isAlone: boolean; readonly begin: () => void }[] = [];
  /** The hash of which what has waited is being begun, further down the stack: what begins may be placed at once. */
  private readonly going = new Set<number>();

  /** Whether anything has to wait now. */
  get isWaitedFor(): boolean {
    return this.waiting.size > 0 || this.gate.length > 0;
  }

  /** Whether a read that is over before anything else begins is in order now. */
  mayUseFastGet(hash: number): boolean {
    return this.mayEnter(hash, 'reads');
  }

  /** As `enter`, if it may begin now; false if it has to wait. */
  enterImmediately(hash: number, touch: Touch): boolean {
    if (!this.mayEnter(hash, touch)) return false;
    this.inProgress++;
    this.add(hash, touch);
    return true;
  }

  /** Calls `begin`, perhaps at once; to be followed by `placed` or `over` of the same key, and by `over` in any case. */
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

  /** The write that began last on that key is placed. */
  placed(hash: number): void {
    const at = this.hashes.indexOf(hash);
    if (at >= 0) this.touches[at] = 0;
    if (this.waiting.size > 0) this.go(hash);
  }

  /** @param wasPlaced `placed` has been called for it */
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

  /** Calls `begin` when nothing is under way; nothing else begins until `aloneOver`. */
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

  /** The last one takes its place. */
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

/** FNV-1a over the key's bytes. */
function keyHash(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ (key[i] ?? 0), 0x01000193);
  // A small integer, which needs no memory of its own.
  return hash & 0x3fffffff;
}
