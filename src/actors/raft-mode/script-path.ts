/**
 * Runs scripts on the leader in raft mode. They run on an overlay of the applied state, and their effects are proposed
 * as a transaction, conditional on their keys being unchanged. If the condition fails, the scripts run again.
 *
 * Scripts that wait for the same keys run in sequence on one overlay and form one transaction, so many of them take no
 * more log rounds than one. If none of them writes, they need no entry (unlogged-scripts.ts).
 */
import { toLatin1 } from '../../base/bytes.js';
import type { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { ClientWork } from '../../base/scheduling/work-queue.js';
import { type Completion, completionsOf } from '../../protocol/completions.js';
import type { LogTime } from '../../core/store/log/log-clock.js';
import type { ReadKey } from '../../core/store/overlay/transaction-overlay.js';
import type { Caller } from '../../protocol/replies.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import type { KeyEvent, KeyRequest, KvRequest } from '../../protocol/requests.js';
import { KeyNeeded, type ScriptEngine } from '../../core/store/scripts.js';
import { KeyReserved } from '../../core/store/watch/reservations.js';
import { onBehalfOf } from '../data/pending-request.js';
import type { ReservationWaits } from '../data/reservation-waits.js';
import { tooLargeForFullStore } from '../data/reserve-refusals.js';
import type { RequestErrors } from './request-errors.js';
import { type PendingScript, scriptReply, type UnloggedScripts } from './unlogged-scripts.js';

export interface ScriptPathDeps {
  readonly engine: ScriptEngine;
  readonly errors: RequestErrors;
  readonly unlogged: UnloggedScripts;
  readonly reservations: ReservationWaits;
  waitedMs(pending: PendingScript): number;
  /** Returns a reader with a fixed time, so that no field expires in the middle of a script. */
  readonly beginReads: () => ReadKey;
  /** Returns that setting of the store's `MemoryRules`. */
  supportsCollections(): boolean;
  /** Proposes a request ahead of the queued writes. Without `mustBeFirst`, it passes only those in its own entry. */
  propose(
    request: KvRequest,
    timeoutMs: number,
    caller: Caller,
    mustBeFirst: boolean,
    completions: readonly Completion[],
  ): void;
  /** Takes a script that has met a key of a staged batch, for which the reader throws KeyNeeded. */
  onLocked(pending: PendingScript): void;
  /** Schedules another call of `run`. */
  runLater(): void;
  /** Calls `run` and proposes the effects, if that is possible now. */
  runNow(): void;
  readonly work: ClientWork;
}

type Transaction = Extract<KvRequest, { readonly type: 'transaction' }>;

/** Scripts that are connected by common keys. */
interface Group {
  readonly keys: Set<string>;
  readonly scripts: PendingScript[];
}

/** The maximum number of scripts in one transaction. */
const MAX_BATCHED = 256;
/** The refusals of a shared transaction that one of its scripts may have caused. */
const CAUSED_BY_ONE: ReadonlySet<DcacheError['code']> = new Set([
  'STORE_FULL',
  'VALUE_TOO_LARGE',
  'INTERNAL_NOT_APPLIED',
  'QUARANTINED',
]);

export class ScriptPath {
  private readonly deps: ScriptPathDeps;
  private waiting: PendingScript[] = [];
  /** The keys of scripts whose transaction is in flight. */
  private readonly busy = new Set<string>();
  private overtaken = false;
  /** Scripts that a concurrent write has overtaken. Their next attempt goes first, so that they cannot starve. */
  private readonly repeated = new WeakSet<PendingScript>();
  /**
   * Scripts whose shared transaction was rejected, or that were stopped after another's writes. Each runs alone, so
   * that a producer does not make a consumer fail.
   */
  private readonly separated = new WeakSet<PendingScript>();
  /** The commands that have a task in the work queue. Their scripts wait for it. */
  private readonly scheduled = new Set<string>();
  private readonly commands = new WeakMap<PendingScript, string>();

  constructor(deps: ScriptPathDeps) {
    this.deps = deps;
  }

  /**
   * Whether a concurrent write has changed a script's keys. The script then runs again when no proposal is in flight,
   * so that it cannot starve.
   */
  get isInvalidated(): boolean {
    return this.overtaken && this.waiting.length > 0;
  }

  add(pending: PendingScript): void {
    // Behind new pushes, a script that has waited for blocked clients would have to wait again.
    if (pending.deferredAtMs === undefined) this.waiting.push(pending);
    else this.waiting.unshift(pending);
  }

  /** Takes back all scripts that are not in flight. */
  takeWaiting(): PendingScript[] {
    for (const pending of this.waiting) pending.setQueued(false);
    return this.waiting.splice(0);
  }

  /**
   * Runs the scripts whose keys are free, as far as the thread's budget allows (I87).
   * @param now The time of the batch in which their effects will be proposed.
   */
  run(now: LogTime): void {
    if (this.waiting.length === 0) return;
    this.overtaken = false;
    const deferred: PendingScript[] = [];
    let hasRun = false;
    for (const group of this.takeGroups()) {
      const first = group.scripts[0]!;
      const isInTurn = this.scheduled.size === 0 || !this.scheduled.has(this.commandOf(first));
      // All writes have been held up for a script that was overtaken.
      const mayRun: boolean = (isInTurn && this.deps.work.hasTime()) || (!hasRun && this.repeated.has(first));
      hasRun ||= mayRun;
      for (const pending of group.scripts) if ((pending.stage === 'queued') === mayRun) pending.setQueued(!mayRun);
      if (mayRun) this.runAsBatch(group, now.timeMs - now.clockOffsetMs);
      else {
        deferred.push(...group.scripts);
        this.schedule(this.commandOf(first));
      }
    }
    if (deferred.length > 0) this.waiting = deferred.concat(this.waiting);
  }

  private commandOf(pending: PendingScript): string {
    const command = this.commands.get(pending) ?? this.deps.engine.commandOf(pending.request.script);
    this.commands.set(pending, command);
    return command;
  }

  private schedule(command: string): void {
    if (this.scheduled.has(command)) return;
    this.scheduled.add(command);
    this.deps.work.enqueue(command, () => {
      this.scheduled.delete(command);
      this.deps.runNow();
    });
  }

  /** Returns undefined if the script has to wait for a lock or a reservation, or has failed. */
  private unlessLocked<Result>(pending: PendingScript, run: () => Result): Result | undefined {
    try {
      return run();
    } catch (error) {
      this.waiting = this.waiting.filter((each) => each !== pending);
      if (error instanceof KeyReserved) this.deps.reservations.park(pending, error.key);
      else if (error instanceof KeyNeeded) this.deps.onLocked(pending);
      else pending.failed(this.deps.errors.failureOf(error));
      return undefined;
    }
  }

  private takeGroups(): ReadonlySet<Group> {
    const groups = new Set<Group>();
    const groupOf = new Map<string, Group>();
    const left: PendingScript[] = [];
    // Later scripts for the same keys wait behind it.
    const blockedKeys = new Set<string>();
    for (const pending of this.waiting) {
      if (pending.settled) continue;
      const keys = keysOf(pending);
      const found: Group[] = [];
      for (const key of keys) {
        const group = groupOf.get(key);
        if (group !== undefined && !found.includes(group)) found.push(group);
      }
      if (keys.some((key) => this.busy.has(key) || blockedKeys.has(key)) || !this.mayJoin(pending, found)) {
        for (const key of keys) blockedKeys.add(key);
        left.push(pending);
        continue;
      }
      const [group = { keys: new Set<string>(), scripts: [] }, ...others] = found;
      const addKey = (key: string): void => {
        group.keys.add(key);
        groupOf.set(key, group);
      };
      // The groups have no key in common, so their scripts may run in either order.
      for (const other of others) {
        groups.delete(other);
        group.scripts.push(...other.scripts);
        other.keys.forEach(addKey);
      }
      groups.add(group);
      group.scripts.push(pending);
      keys.forEach(addKey);
    }
    this.waiting = left;
    return groups;
  }

  /** Returns whether the script may form one transaction with all of these groups. */
  private mayJoin(pending: PendingScript, groups: readonly Group[]): boolean {
    if (groups.length === 0) return true;
    if (this.separated.has(pending) || groups.some(({ scripts }) => this.separated.has(scripts[0]!))) return false;
    return groups.reduce((sum, { scripts }) => sum + scripts.length, 0) < MAX_BATCHED;
  }

  /** @param isRestart Whether a script has used the group's turn already. */
  private runAsBatch(group: Group, wallMs: number, isRestart = false): void {
    try {
      this.runGroup(group, wallMs, isRestart);
    } catch (error) {
      // The cause is in their combined effects, and shows when each runs alone (I163).
      const { scripts } = group;
      const failure = this.deps.errors.failureOf(
        error,
        scripts.some(({ mayHaveApplied }) => mayHaveApplied),
      );
      for (const pending of scripts.toReversed()) {
        if (scripts.length === 1 || pending.mayHaveApplied) pending.failed(failure);
        else if (!pending.settled) this.runAloneLater(pending);
      }
    }
  }

  private runGroup({ keys, scripts }: Group, wallMs: number, isRestart: boolean): void {
    const { engine, beginReads, unlogged } = this.deps;
    engine.begin(beginReads(), wallMs, this.deps.supportsCollections());
    const answers: Uint8Array[] = [];
    const events: KeyEvent[] = [];
    let mayUseReserve = true;
    // It is checked after each script, because a push and a pop cancel out but must take effect together.
    let isReadOnly = true;
    let changes: readonly KeyRequest[] | undefined;
    for (const [index, pending] of scripts.entries()) {
      if ((index > 0 || isRestart) && !this.deps.work.hasTime()) {
        this.waiting.unshift(...scripts.splice(index));
        this.deps.runLater();
        break;
      }
      const answer = this.unlessLocked(pending, () =>
        engine.run(pending.request.script, pending.request.requests, this.deps.waitedMs(pending)),
      );
      if (answer === undefined)
        return this.runAsBatch({ keys, scripts: scripts.toSpliced(index, 1) }, wallMs, index === 0);
      if (answer.isStopped) {
        if (isReadOnly) unlogged.answer(pending, scriptReply(answer.encodedReply), unlogged.readSetOf(engine.seen));
        else this.runAloneLater(pending);
        return this.runAsBatch({ keys, scripts: scripts.toSpliced(index, 1) }, wallMs, index === 0);
      }
      answers.push(answer.encodedReply);
      mayUseReserve &&= answer.mayUseReserve === true;
      for (const event of answer.events ?? []) events.push(event);
      changes = isReadOnly ? engine.changes() : undefined;
      isReadOnly = changes !== undefined && events.length === 0 && unlogged.areNoOps(changes);
    }
    const { key } = scripts[0]?.request ?? {};
    if (key === undefined) return;
    const [seen, requests] = [engine.seen, changes ?? engine.changes()];
    // A script that saw a key expire needs the entry, which makes that expiry final (I2).
    if (isReadOnly && unlogged.areUnchanged(seen)) {
      const basis = unlogged.readSetOf(seen, requests);
      return scripts.forEach((pending, index) => unlogged.answer(pending, scriptReply(answers[index]!), basis));
    }
    const request = { type: 'transaction', key, events, unchanged: seen, requests } as const;
    const replyBytes = answers.reduce((sum, { length }) => sum + length, 0);
    if (scripts.length > 1 && requestBytes(request) + replyBytes > LIMITS.maxTransactionBytes) {
      const half = scripts.length >> 1;
      this.waiting.unshift(...scripts.slice(half));
      this.deps.runLater();
      return this.runAsBatch({ keys, scripts: scripts.slice(0, half) }, wallMs);
    }
    this.propose({ keys, scripts }, mayUseReserve ? { mayUseReserve, ...request } : request, answers);
  }

  /** Repeats a script that was stopped on writes which may never be committed. */
  private runAloneLater(pending: PendingScript): void {
    this.separated.add(pending);
    this.waiting.unshift(pending);
    this.deps.runLater();
  }

  private propose({ keys, scripts }: Group, request: Transaction, answers: readonly Uint8Array[]): void {
    const settle = (each: (pending: PendingScript, index: number) => void): void => {
      for (const key of keys) this.busy.delete(key);
      scripts.forEach(each);
    };
    // The scripts accessed no key, so there is nothing to log and nothing that could be stale.
    if (request.unchanged.length === 0) return settle((pending, index) => pending.done(scriptReply(answers[index]!)));
    for (const key of keys) this.busy.add(key);
    for (const pending of scripts) pending.enter('applying');
    const timeoutMs = Math.max(...scripts.map((pending) => pending.timeoutMs));
    const caller: Caller = {
      onReply: (reply) => {
        const isDone = reply.type === 'transaction' && reply.replies !== null;
        settle((pending, index) => {
          if (isDone) pending.done(scriptReply(answers[index]!));
          else pending.enter('accepted');
        });
        if (isDone) return;
        this.overtaken = true;
        for (const pending of scripts) this.repeated.add(pending);
        this.waiting.unshift(...scripts);
      },
      onFailure: (error: DcacheError) => {
        const hasOneCause = CAUSED_BY_ONE.has(error.code);
        const isReturned = error.code === 'NO_LEADER' || error.code === 'KEY_LOCKED';
        if (!isReturned && (!hasOneCause || scripts.length === 1)) {
          const mayBeStaged = error.code === 'STORE_FULL' && request.mayUseReserve === true;
          return settle((pending) => pending.failed(mayBeStaged ? tooLargeForFullStore() : error));
        }
        settle((pending) => {
          pending.enter('accepted');
          if (hasOneCause) this.separated.add(pending);
        });
        this.waiting.unshift(...scripts);
        this.deps.runLater();
      },
    };
    const mustBeFirst = scripts.some((pending) => this.repeated.has(pending));
    const completions = scripts.flatMap(({ writeId }, index) => completionsOf(writeId, answers[index]!));
    this.deps.propose(request, timeoutMs, onBehalfOf(scripts, caller), mustBeFirst, completions);
  }
}

function keysOf(pending: PendingScript): readonly string[] {
  return (pending.keyNames ??= pending.request.requests.map(({ key }) => toLatin1(key)));
}
