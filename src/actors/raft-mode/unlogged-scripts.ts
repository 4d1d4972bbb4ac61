/**
 * Answers scripts that write nothing without a log entry (docs/internals/raft.md, I39).
 *
 * A script is *confirmed* once this node has applied a read index that was requested after the script arrived. Every
 * later state of the local store is then recent enough for it, so it needs one confirmation at most and cannot starve.
 */
import type { ReadKey } from '../../core/store/overlay/transaction-overlay.js';
import type { KvReply } from '../../protocol/replies.js';
import type { KeyRequest, SeenKey } from '../../protocol/requests.js';
import { KeyNeeded, type ScriptEngine } from '../../core/store/scripts.js';
import { isStaged, type ScriptedTransaction } from '../../protocol/programs.js';
import type { KvStore } from '../../core/store/store.js';
import type { PendingRequest } from '../data/pending-request.js';
import { unlessLocked } from './locked-reads.js';

export type PendingScript = PendingRequest<ScriptedTransaction>;

export interface UnloggedScriptsDeps {
  readonly engine: ScriptEngine;
  /** Returns a reader with a fixed time, so that no field expires in the middle of a script. */
  readonly beginReads: () => ReadKey;
  readonly store: KvStore;
  mayBeReserved(key: Uint8Array): boolean;
  appliedIndex(): number;
  /** Returns the log time as this node's clock estimates it. */
  readTimeMs(): number;
  /** Returns whether a client may be computing a value for a missing key, which a delete must invalidate (I14). */
  mayHaveNotedMisses(): boolean;
  /** Queues the script on the read path, which leads to `onConfirmed`. */
  confirm(pending: PendingScript): void;
}

/** What the replies of one run depend on. All scripts of the run share it. */
export interface ReadSet {
  readonly seen: readonly SeenKey[];
  /** The run's changes, which had no effect on the store that it saw. */
  readonly requests: readonly KeyRequest[];
  /** An applied index at which `seen` is known to hold. It saves checking the keys for each script. */
  validAtIndex: number;
}

export class UnloggedScripts {
  private readonly deps: UnloggedScriptsDeps;
  private readonly confirmed = new WeakSet<PendingScript>();
  /** The replies of scripts that ran before their confirmation. */
  private readonly withheld = new WeakMap<PendingScript, { readonly reply: KvReply; readonly readSet: ReadSet }>();

  constructor(deps: UnloggedScriptsDeps) {
    this.deps = deps;
  }

  /** Returns whether the script starts on the read path of this node. */
  runsLocally(pending: PendingScript): boolean {
    const { request } = pending;
    return request.script.readsOnly && !isStaged(request) && !this.confirmed.has(pending);
  }

  /** Requests the script's confirmation. Returns false if it has one already. */
  maybeConfirm(pending: PendingScript): boolean {
    if (this.confirmed.has(pending)) return false;
    this.deps.confirm(pending);
    return true;
  }

  /** Returns whether the requests would have no effect. Idle queue workers delete missing keys in every poll. */
  areNoOps(requests: readonly KeyRequest[]): boolean {
    if (requests.length === 0) return true;
    if (this.deps.mayHaveNotedMisses()) return false;
    return requests.every(({ type, key }) => type === 'delete' && this.holds({ key, version: 0, expiresAtMs: null }));
  }

  /**
   * Returns whether the store has the keys as a script saw them. Directly after a run, that is false only if the script
   * saw a key as expired before the log time has reached its expiry.
   */
  areUnchanged(seen: readonly SeenKey[]): boolean {
    return seen.every((each) => this.holds(each));
  }

  /** Returns the basis of a run that has just ended. */
  readSetOf(seen: readonly SeenKey[], requests: readonly KeyRequest[] = []): ReadSet {
    return { seen, requests, validAtIndex: this.deps.appliedIndex() };
  }

  /** Answers a script that has just run without effect, or withholds the reply until the script is confirmed. */
  answer(pending: PendingScript, reply: KvReply, readSet: ReadSet): void {
    // A reply that depends on no key cannot be stale.
    if (readSet.seen.length > 0 && this.maybeConfirm(pending)) this.withheld.set(pending, { reply, readSet });
    else pending.done(reply);
  }

  /**
   * Called between two entries, when the script's read index is applied. Returns false if the script is not answered
   * and must run on the leader.
   */
  onConfirmed(pending: PendingScript): boolean {
    const reply = this.runsLocally(pending) ? this.tryReadOnly(pending.request) : this.takeWithheld(pending);
    if (reply === undefined) this.confirmed.add(pending);
    else pending.done(reply);
    return reply !== undefined;
  }

  /** Returns the script's withheld reply if it is still valid. */
  private takeWithheld(pending: PendingScript): KvReply | undefined {
    const withheld = this.withheld.get(pending);
    if (withheld === undefined) return undefined;
    this.withheld.delete(pending);
    const { reply, readSet } = withheld;
    const index = this.deps.appliedIndex();
    if (readSet.validAtIndex !== index && !this.areUnchanged(readSet.seen)) return undefined;
    readSet.validAtIndex = index;
    return this.areNoOps(readSet.requests) ? reply : undefined;
  }

  /** A script that meets a locked or reserved key waits for it on the leader. */
  private tryReadOnly(request: ScriptedTransaction): KvReply | undefined {
    try {
      return this.runReadOnly(request);
    } catch (error) {
      if (error instanceof KeyNeeded) return undefined;
      throw error;
    }
  }

  /** Returns undefined if the script has changes after all. The flag comes from its sender. */
  private runReadOnly(request: ScriptedTransaction): KvReply | undefined {
    const { engine, beginReads, store } = this.deps;
    // Only the log expires keys (I2), so the script's clock stops short of the earliest expiry that is not logged yet.
    const nowMs = this.deps.readTimeMs();
    const timeMs = Math.max(store.timeMs, store.isMaintenanceDueAt(nowMs) ? store.maintenanceDueMs - 1 : nowMs);
    const wallMs = timeMs - store.clockOffsetMs;
    const lone = engine.runSingle(request, this.readApplied, wallMs);
    if (lone !== undefined && lone.write === undefined) return scriptReply(lone.encodedReply);
    engine.begin(unlessLocked(beginReads(), this.locks), wallMs, store.memoryRules.supportsCollections === true);
    const { encodedReply, isStopped } = engine.run(request.script, request.requests);
    return isStopped || engine.changes().length === 0 ? scriptReply(encodedReply) : undefined;
  }

  private readonly locks = {
    isLocked: (key: Uint8Array): boolean => this.deps.store.batches.isLocked(key) || this.deps.mayBeReserved(key),
  };

  /** It is one function for the life of the store, because the engine caches rank indexes by reader. */
  private readonly readApplied: ReadKey = unlessLocked(
    (request) => this.deps.store.read(request, this.deps.store.timeMs),
    this.locks,
  );

  private holds({ key, version, expiresAtMs, absence }: SeenKey): boolean {
    const { store } = this.deps;
    if (store.batches.isLocked(key)) return false;
    const now = store.read(
      absence === undefined ? { type: 'inspect', key } : { type: 'inspect', key, opens: true },
      store.timeMs,
    );
    if (now.type !== 'inspect' || now.absence !== absence) return false;
    return now.found ? now.version === version && now.expiresAtMs === expiresAtMs : version === 0;
  }
}

export function scriptReply(encodedReply: Uint8Array): KvReply {
  return { type: 'transaction', replies: [], encodedReply };
}
