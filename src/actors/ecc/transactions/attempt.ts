/**
 * Runs one attempt of a cross-partition transaction at the primary of its home partition: it locks and fetches keys until
 * the programs have all they need, and then commits in two phases (docs/internals/transactions.md).
 */
import { assert } from '../../../base/assert.js';
import type { ByteReader } from '../../../base/byte-reader.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Metrics } from '../../../base/metrics.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { type Completion, completionBytes } from '../../../protocol/completions.js';
import { NO_EFFECTS } from '../../../core/store/log/effects.js';
import { CLOCK_TOLERANCE_MS } from '../../../core/store/log/log-clock.js';
import type { RemoteKeys } from '../../../core/store/overlay/overlay-key.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import type { KeyEvent, KeyRequest } from '../../../protocol/requests.js';
import type { ScriptReply, ScriptEngine } from '../../../core/store/scripts.js';
import type { ScriptedTransaction } from '../../../protocol/programs.js';
import { FetchedKeys, tooLarge } from '../../locked-keys/fetched-keys.js';
import { readSnapshot } from '../../locked-keys/key-snapshots.js';
import { Conflict } from '../../staged/key-source.js';
import { replyForCoordinator, snapshotForCoordinator, writeForOwner } from './clock-skew.js';
import type { DerivedKeys } from './derived-keys.js';
import {
  type LockMode,
  type Message,
  type MessageOf,
  NO_TOKEN,
  requestWith,
  type Response,
  type Token,
} from './messages.js';
import { exchange, type PartitionRoutes } from './transaction-deps.js';

/** Beyond this, a program gives up and is staged, because each of its runs blocks the node. */
const MAX_UNSTAGED_RUNS = 16;
/** Programs that take longer together run one by one. */
const MAX_SHARED_RUN_MS = 100;

export interface AttemptDeps {
  readonly id: string;
  readonly ageMs: number;
  readonly mode: LockMode;
  readonly homeKey: Uint8Array;
  readonly isBlind: boolean;
  /** Makes random choices the same in each run of the programs. */
  readonly seed: number;
  readonly lockTimeoutMs: number;
  /** See `ScriptEngine.run`. */
  readonly waitedMs: number;
  readonly routes: PartitionRoutes;
  readonly engine: ScriptEngine;
  readonly scheduler: Scheduler;
  readonly metrics: Metrics;
  readonly derivedKeys: DerivedKeys;
  readonly wallMs: () => number;
  /** Resolves in the programs' turn of a later event-loop iteration. */
  readonly nextTurn: () => Promise<void>;
  /** Returns false once a request has failed. */
  readonly isWanted: () => boolean;
}

/** One partition's part in the attempt. */
export interface Part {
  /** The key by which its messages are routed. */
  readonly key: Uint8Array;
  token: Token;
  /** How far its clock is ahead of the coordinator's, or 0 within the tolerance. */
  skewMs: number;
  /** Whether it may hold locks that the coordinator has to release. */
  isOpen: boolean;
  readonly writes: KeyRequest[];
  readonly events: KeyEvent[];
  mayUseReserve: boolean;
  /** The databases that a staged batch flushes there. */
  cleared?: number[];
  completions?: Completion[];
}

interface Run {
  readonly answers: readonly ScriptReply[];
  readonly writes: readonly KeyRequest[];
  readonly usedKeys: readonly Uint8Array[];
}

export class Attempt<Deps extends AttemptDeps = AttemptDeps> {
  /** Whether a lock has been held by a transaction of another node. */
  isContended = false;
  protected readonly deps: Deps;
  protected readonly keys = new FetchedKeys();
  protected readonly parts = new Map<number, Part>();
  protected readonly home: Part;
  private fetchedBytes = 0;
  /** Whether a program has run on the writes of another. They need records even if they cancel out (I83). */
  private hasSharedWrites = false;
  /** The division of the slots at the start of the attempt (I74 c). */
  protected readonly numberOf: PartitionRoutes['numberOf'];

  constructor(deps: Deps) {
    this.deps = deps;
    this.numberOf = deps.routes.numberOf;
    this.home = this.partOf(deps.homeKey);
  }

  get hasWrites(): boolean {
    return this.hasSharedWrites || [...this.parts.values()].some(isWritten);
  }

  /** Returns the answers of the programs. If one was stopped, it is the last, and the attempt must not commit. */
  async execute(requests: readonly ScriptedTransaction[]): Promise<readonly ScriptReply[]> {
    const { keys, deps } = this;
    deps.metrics.counter('transactionSteps', { step: 'attempt' }).add();
    keys.want(deps.homeKey);
    for (const request of requests) for (const { key } of request.requests) keys.want(key);
    const declaredCount = keys.size;
    for (const request of requests) for (const key of deps.derivedKeys.predict(request)) keys.want(key);
    const fetch = (): Promise<void> => this.fetchMisses(requests.length);
    await fetch();
    if (!deps.scheduler.work.hasTime()) await this.pause();
    const nowMs = deps.wallMs();
    let runs = 0;
    const runPrograms = (): Run => {
      if (++runs > MAX_UNSTAGED_RUNS + requests.length) throw tooLarge('read');
      deps.metrics.counter('transactionSteps', { step: 'run' }).add(requests.length);
      return this.run(requests, nowMs);
    };
    // Other requests are served between runs, even if all partitions are local.
    const run = await keys.runUntilValid(runPrograms, fetch, () => this.pause());
    if (keys.size > declaredCount) deps.derivedKeys.learn(requests, run.usedKeys);
    const mayUseReserve = run.answers.every((answer) => answer.mayUseReserve);
    for (const write of run.writes) {
      const part = this.partOf(write.key);
      part.writes.push(writeForOwner(write, part.skewMs));
      part.mayUseReserve = mayUseReserve;
    }
    for (const { events = [] } of run.answers) for (const event of events) this.partOf(event.key).events.push(event);
    return run.answers;
  }

  /** Has records committed with the effects, in the partition of their program's first key (I83 c). */
  addCompletions(key: Uint8Array, completions: readonly Completion[]): void {
    if (completions.length > 0) (this.partOf(key).completions ??= []).push(...completions);
  }

  /** Collects the votes of all partitions but a home partition that still has to decide. */
  async prepare(): Promise<void> {
    const { home, hasWrites } = this;
    const { id } = this.deps;
    const voters = [...this.parts.values()].filter((part) => part !== home || !hasWrites);
    const votes = voters.map(async (part) => {
      const { token } = part;
      if (needsIntent(part)) return void (await this.ask(part, { type: 'prepare', id, token, effects: part }));
      await this.ask(part, { type: 'validate', id, token });
      part.isOpen = false;
    });
    // Read locks end with the vote, so the next primary must not serve the home keys while the decision could still appear.
    if (isWritten(home) && !voters.every(needsIntent))
      votes.push(this.ask(home, { type: 'prepare', id, token: home.token, effects: NO_EFFECTS }).then(() => undefined));
    await settleAll(votes);
  }

  /** Logs the decision. Unless it fails with a `Conflict` or as not done, the transaction may be committed. */
  async decide(): Promise<void> {
    const { home } = this;
    const participants = [...this.parts.values()].filter((part) => part !== home && needsIntent(part));
    await this.ask(home, {
      type: 'decide',
      id: this.deps.id,
      token: home.token,
      effects: home,
      participants: participants.map(({ key }) => key),
    });
  }

  /** Releases all locks and intents. A partition that misses the message finds out by a query. */
  async abort(): Promise<void> {
    const { id, routes, lockTimeoutMs } = this.deps;
    const open = [...this.parts.values()].filter(({ isOpen }) => isOpen);
    await Promise.all(
      open.map(({ key }) => exchange(routes, requestWith({ type: 'abort', id, token: NO_TOKEN }, key), lockTimeoutMs)),
    );
  }

  areColocated(a: Uint8Array, b: Uint8Array): boolean {
    return this.numberOf(a) === this.numberOf(b);
  }

  skewOf(key: Uint8Array): number {
    return this.parts.get(this.numberOf(key))?.skewMs ?? 0;
  }

  protected async pause(): Promise<void> {
    await this.deps.nextTurn();
    if (!this.deps.isWanted()) throw new Conflict();
  }

  protected run(requests: readonly ScriptedTransaction[], nowMs: number): Run {
    const { engine, scheduler } = this.deps;
    const endMs = scheduler.nowMs() + MAX_SHARED_RUN_MS;
    const answers: ScriptReply[] = [];
    engine.begin(this.keys.read, nowMs, true, this.remoteKeys());
    this.hasSharedWrites = false;
    for (const { script, requests: declared } of requests) {
      if (answers.length > 0 && scheduler.nowMs() > endMs) throw tooLarge('read');
      this.hasSharedWrites ||= answers.length > 0 && !this.keys.isRunInvalid && engine.changes().length > 0;
      const answer = engine.run(script, declared, this.deps.waitedMs);
      answers.push(answer);
      if (answer.isStopped) return { answers, writes: [], usedKeys: [] };
    }
    if (this.keys.isRunInvalid) return { answers, writes: [], usedKeys: [] };
    return { answers, writes: engine.changes(), usedKeys: engine.seen.map(({ key }) => key) };
  }

  private remoteKeys(): RemoteKeys {
    return this.keys.asRemote(this.deps.seed, this);
  }

  /** Locks and reads what the programs have asked for. The home partition is locked first, where contenders queue. */
  private async fetchMisses(programs: number): Promise<void> {
    const { home, keys } = this;
    if (keys.size > THRESHOLDS.unstagedKeys) throw tooLarge('read');
    this.deps.metrics.counter('transactionSteps', { step: 'round' }).add();
    const readsOf = this.byPartition(keys.takeReads(programs));
    if (home.token === NO_TOKEN && this.deps.mode !== 'mark') {
      await this.lock(home, readsOf.get(home) ?? []);
      readsOf.delete(home);
    }
    await this.lockAll(readsOf);
    if (this.fetchedBytes > LIMITS.maxCrossPartitionBytes) throw tooLarge('read');
  }

  protected lockAll(readsOf: ReadonlyMap<Part, readonly KeyRequest[]>): Promise<void> {
    return settleAll([...readsOf].map(([part, reads]) => this.lock(part, reads)));
  }

  protected byPartition<Read extends KeyRequest>(reads: readonly Read[]): Map<Part, Read[]> {
    const readsOf = new Map<Part, Read[]>();
    for (const read of reads) {
      const part = this.partOf(read.key);
      if (readsOf.get(part)?.push(read) === undefined) readsOf.set(part, [read]);
    }
    return readsOf;
  }

  /** Sends a lock message, and returns the answers to its reads. */
  protected async requestLocks(
    part: Part,
    reads: readonly KeyRequest[],
    staged?: Pick<MessageOf<'lock'>, 'horizonMs' | 'whole' | 'isBlind'>,
  ): Promise<ByteReader> {
    const { id, mode, ageMs, homeKey, isBlind, wallMs } = this.deps;
    const sentAtMs = wallMs();
    part.isOpen = true;
    const known = part.token === NO_TOKEN ? { epoch: 0, serial: this.numberOf(part.key) } : part.token;
    const message = { type: 'lock', id, token: known, mode, ageMs, homeKey, isBlind } as const;
    const { token, body } = await this.ask(part, staged === undefined ? message : { ...message, ...staged }, reads);
    const ownerMs = body.varint();
    const skewMs = ownerMs - Math.min(Math.max(ownerMs, sentAtMs), wallMs());
    if (part.token === NO_TOKEN && Math.abs(skewMs) > CLOCK_TOLERANCE_MS) part.skewMs = skewMs;
    part.token = token;
    return body;
  }

  private async lock(part: Part, reads: readonly KeyRequest[]): Promise<void> {
    const body = await this.requestLocks(part, reads);
    this.fetchedBytes += body.remaining;
    for (const read of reads) {
      if (read.type === 'get') {
        this.keys.onReply(read, replyForCoordinator(read, body.lengthAndBytes(), part.skewMs));
        continue;
      }
      const found = readSnapshot(
        body,
        () => this.keys.onAwaited(read.key),
        (absence) => this.keys.onAbsence(read.key, absence),
      );
      if (found !== undefined) this.keys.onFound(read.key, snapshotForCoordinator(found, part.skewMs));
    }
    this.isContended ||= body.remaining > 0;
  }

  /** @throws Conflict or DcacheError unless the partition agrees. */
  protected async ask({ key }: Part, message: Message, reads?: readonly KeyRequest[]): Promise<Response> {
    const { routes, lockTimeoutMs } = this.deps;
    const request = requestWith(message, reads?.[0]?.key ?? key, reads);
    assert(request.requests.length > 0, 'a message names a key');
    this.checkSize(request, 'effects' in message ? completionBytes(message.effects.completions) : 0);
    // A write may have to wait for memory. One that has not found the partition available yet must not keep other locks as long.
    const timeoutMs =
      request.script.readsOnly || message.type === 'replace' ? lockTimeoutMs : LIMITS.defaultRequestTimeoutMs;
    const response = await exchange(routes, request, timeoutMs);
    if (response instanceof DcacheError) throw response;
    if (response.verdict !== 'yes') throw new Conflict();
    return response;
  }

  protected checkSize(request: ScriptedTransaction, recordBytes: number): void {
    if (
      requestBytes(request) - recordBytes > LIMITS.maxTransactionBytes ||
      request.requests.length > LIMITS.maxTransactionRequests
    )
      throw tooLarge(request.script.readsOnly ? 'read' : 'write');
  }

  protected partOf(key: Uint8Array): Part {
    const number = this.numberOf(key);
    let part = this.parts.get(number);
    if (part === undefined) {
      part = { key, token: NO_TOKEN, skewMs: 0, isOpen: false, writes: [], events: [], mayUseReserve: false };
      this.parts.set(number, part);
    }
    return part;
  }
}

export function isWritten({ writes, events, cleared }: Part): boolean {
  return writes.length + events.length > 0 || cleared !== undefined;
}

export function needsIntent(part: Part): boolean {
  return isWritten(part) || part.completions !== undefined;
}

/** Rejects only when no message is in flight any more, so that an abort cannot overtake one. */
export async function settleAll(exchanges: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(exchanges)) if (result.status === 'rejected') throw result.reason;
}
