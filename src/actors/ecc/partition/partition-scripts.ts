/**
 * Runs scripts on the primary of their keys. Each runs on an overlay of its keys, and its effects are applied in the
 * same event-loop iteration (docs/internals/replication.md, I27).
 */
import { bytesEqual } from '../../../base/bytes.js';
import { NO_ITEMS } from '../../../base/short-lists.js';
import { isApplied } from '../../../protocol/completions.js';
import type { ReadKey } from '../../../core/store/overlay/transaction-overlay.js';
import type { KvReply } from '../../../protocol/replies.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import { type KeyRequest, type KeyWrite, type KvRequest, mayChange } from '../../../protocol/requests.js';
import { KeyNeeded, noScripts, type ScriptReply } from '../../../core/store/scripts.js';
import { isScripted, isStaged, type ScriptedTransaction } from '../../../protocol/programs.js';
import { KeyReserved } from '../../../core/store/watch/reservations.js';
import type { PendingRequest } from '../../data/pending-request.js';
import { type ReservationWaits, waitedMsOf } from '../../data/reservation-waits.js';
import type { Coordinator } from '../transactions/coordinator.js';
import type { PartitionLocks } from '../transactions/partition-locks.js';
import type { Decisions, KeyedRequest } from './decisions.js';
import type { PartitionServiceDeps, Serving } from './partition-deps.js';

/** The steps that scripts share with other requests (slow-path.ts). */
interface SharedSteps {
  readonly locks: PartitionLocks;
  readonly reservations: ReservationWaits;
  attempt(pending: PendingRequest): void;
  tryAdmit(pending: PendingRequest, write: KeyWrite, nowMs: number): boolean;
  recordWrite(request: KeyWrite, reply: KvReply, nowMs: number): void;
  newestOf(request: KeyedRequest): number;
}

/** The effects of a script. */
type ScriptedWrite = Extract<KeyWrite, { readonly type: 'transaction' }>;

/**
 * A script restarts for each part that it misses, so n misses cost about as much as decoding n² times this many bytes.
 * Once that reaches the size of a key, all of the key is decoded.
 */
const RESTART_BYTES = 8 * 1024;

/** A program with more keys is unlikely to need only those of this partition, as `BRPOP` often does. */
const MAX_LOCAL_KEYS = 8;

const SMALL_WRITE_BYTES = 64 * 1024;

export class PartitionScripts {
  private readonly deps: PartitionServiceDeps;
  private readonly service: Serving;
  private readonly steps: SharedSteps;
  private readonly coordinator: Coordinator;
  /** The keys that each script needed but that were not available locally. */
  private readonly keysNeeded = new WeakMap<PendingRequest, readonly KeyRequest[]>();

  constructor(deps: PartitionServiceDeps, service: Serving, steps: SharedSteps, coordinator: Coordinator) {
    this.coordinator = coordinator;
    this.deps = deps;
    this.service = service;
    this.steps = steps;
  }

  /** Passes a program to the coordinator, unless it should first be tried within this partition. */
  tryCoordinate(pending: PendingRequest, request: ScriptedTransaction): boolean {
    const { key, requests, script } = request;
    const isLikelyRemote = script.readsOnly || requests.length > MAX_LOCAL_KEYS || this.coordinator.hasQueueFor(key);
    const triesLocally = requests.length === 1 || !isLikelyRemote || requests.every((part) => this.isOwn(part.key));
    if (triesLocally && !isStaged(request) && pending.homeKey === undefined) return false;
    this.coordinator.submit(pending, request);
    return true;
  }

  isOwn(key: Uint8Array): boolean {
    const { routes, partition } = this.deps.transactions;
    return routes.numberOf(key) === partition;
  }

  /**
   * Returns the request extended by the parts that must be local before its script runs. A script reads only what it
   * needs of its keys, so a large key costs no more than a small one. Parts that were missing are fetched before it
   * runs again, whether their key was declared or computed.
   */
  withKeysNeeded(pending: PendingRequest): KvRequest {
    const { request } = pending;
    if (!isScripted(request)) return request;
    const declared = request.requests.map(({ key }): KeyRequest => ({ type: 'inspect', key }));
    const needed = this.keysNeeded.get(pending);
    return { ...request, requests: needed === undefined ? declared : declared.concat(needed) };
  }

  private fetchPart(pending: PendingRequest, part: KeyRequest): void {
    const before = this.keysNeeded.get(pending) ?? [];
    const { store } = this.deps.primary;
    const misses = before.filter(({ key }) => bytesEqual(key, part.key)).length;
    const exists = misses > 0 && store.lookUp(part.key, store.clockMs) === 'hit';
    const isLargeRead = exists && misses ** 2 * RESTART_BYTES >= store.entry.valueBytes;
    this.keysNeeded.set(pending, [...before, part, ...(isLargeRead ? [asFullRead(part.key)] : [])]);
    this.steps.attempt(pending);
  }

  private removeLost(parts: readonly KeyRequest[], nowMs: number): void {
    const { decisions } = this.deps;
    const lost = parts.filter((part) => decisions.refersToLostData(part));
    if (lost.length > 0) this.service.change(() => lost.forEach((part) => decisions.removeIfExpired(part, nowMs)));
  }

  run(pending: PendingRequest, request: ScriptedTransaction, nowMs: number): void {
    const { decisions, scripts } = this.deps;
    if (scripts === undefined) return pending.failed(noScripts());
    const needed = this.keysNeeded.get(pending);
    if (needed !== undefined) this.removeLost(needed, nowMs);
    const read: ReadKey = (part) => {
      if (!this.isOwn(part.key) || this.steps.locks.blocks(part.key, request.script.readsOnly))
        throw new KeyNeeded(part.key);
      if (decisions.recordsNeeded(part).length > 0 || decisions.refersToLostData(part))
        throw new KeyNeeded(part.key, part);
      return decisions.read(part, nowMs);
    };
    let answer: ScriptReply;
    try {
      scripts.begin(read, nowMs - this.deps.primary.store.clockOffsetMs, true);
      answer = scripts.run(request.script, request.requests, waitedMsOf(pending, this.deps.scheduler));
    } catch (error) {
      if (error instanceof KeyReserved) return this.steps.reservations.park(pending, error.key);
      if (!(error instanceof KeyNeeded)) throw error;
      return this.isOwn(error.key)
        ? this.fetchPart(pending, error.part)
        : this.coordinator.submit(pending, request, error.key);
    }
    const { encodedReply, events = NO_ITEMS, isStopped, mayUseReserve } = answer;
    const done: KvReply = { type: 'transaction', replies: NO_ITEMS, encodedReply };
    if (isStopped) return pending.done(done);
    const unchanged = scripts.seen;
    const requests = scripts.changes();
    for (const part of requests) if (decisions.recordsNeeded(part).length > 0) return this.fetchPart(pending, part);
    const effects = { type: 'transaction', key: request.key, unchanged, requests, events } as const;
    const write = mayUseReserve ? { mayUseReserve, ...effects } : effects;
    this.executeScript(pending, write, done, nowMs);
  }

  /**
   * @param write The effects of the script.
   * @param done The reply to send once they are applied.
   */
  private executeScript(pending: PendingRequest, write: ScriptedWrite, done: KvReply, nowMs: number): void {
    const { primary, decisions, scheduler } = this.deps;
    if (!this.steps.tryAdmit(pending, write, nowMs)) return;
    const execute = (): KvReply => {
      primary.store.tick(nowMs, 0);
      const reply = decisions.write(this.deps.compress(onlyWriteOf(write, decisions) ?? write));
      return isApplied(reply) ? done : reply;
    };
    const { result, index } = this.service.change(
      () => primary.recorded(pending.writeId, write.key, execute, pending.attempt),
      true,
    );
    if (result.type === 'transaction' && result.replies === null) {
      // One of its keys was evicted or has expired.
      return scheduler.nextIteration(() => this.steps.attempt(pending));
    }
    if (index > 0 && mayChange(pending.request)) pending.enter('applying');
    this.steps.recordWrite(write, result, nowMs);
    const dependsOn = index > 0 ? index : this.steps.newestOf(write);
    this.service.respond(pending, result, dependsOn, index > 0);
    if (pending.mayHaveApplied && isApplied(result)) pending.onPlaced();
  }
}

/**
 * Returns the one small write that most lone commands and short scripts come down to. It needs none of the limits of a
 * transaction. Its key was read in this event-loop iteration, and an edit does nothing to a collection that has been
 * evicted since.
 */
function onlyWriteOf(
  { unchanged, requests }: ScriptedWrite,
  decisions: Decisions,
): (KeyRequest & KeyWrite) | undefined {
  const only = requests[0];
  if (unchanged.length !== 1 || requests.length !== 1 || only === undefined || requestBytes(only) > SMALL_WRITE_BYTES)
    return undefined;
  if (only.type === 'change-hash') return only.change.type === 'edit' ? only : undefined;
  return (only.type === 'set' || only.type === 'increment') && decisions.isUnchanged(unchanged[0]!) ? only : undefined;
}

function asFullRead(key: Uint8Array): KeyRequest {
  return { type: 'get', key, hash: { type: 'any' } };
}
