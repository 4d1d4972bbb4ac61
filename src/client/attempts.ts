/**
 * Sends single attempts of requests. It gives writes their IDs, resolves those whose reply is lost
 * (docs/internals/exactly-once.md), and stops waiting for nodes that have fallen silent.
 */
import { copyBytes } from '../base/bytes.js';
import { asDcacheError, DcacheError } from '../base/errors.js';
import { IndexedSet } from '../base/indexed-set.js';
import { keyInSlot } from '../base/slots.js';
import { decodeResolution, needsRelease, recordRequest, withWriteId } from '../protocol/completions.js';
import type { WriteAttempt, WriteId } from '../protocol/write-ids.js';
import type { KvReply } from '../protocol/replies.js';
import { type KvRequest, mayChange } from '../protocol/requests.js';
import { UnresponsiveAddress } from '../net/grpc/channel.js';
import { abortError } from '../net/link/request-outcomes.js';
import { nowMs, queueMicrotask, setTimeout } from '../platform/system/real-timers.js';
import { decodeTextSteps, encodeTextSteps, isTextGet, readAfterMismatch } from '../service/text-reads.js';
import type { Connections } from './connections.js';
import { type NodeClient, SILENCE } from './node-client.js';
import { AbandonedWrites } from './order/abandoned-writes.js';

const RELEASE_TIMEOUT_MS = 1_000;
/** Each new connection has new streams. The records of the oldest are left to expire. */
const MAX_USED_STREAMS = 1_024;

export interface Attempted {
  readonly request: KvRequest;
  readonly signal: AbortSignal | undefined;
}

export interface AttemptsDeps<Call> {
  readonly connections: Connections;
  leftMs(call: Call): number;
  /** Executes a request with retries, ahead of any queued writes. */
  execute(request: KvRequest, timeoutMs: number, signal?: AbortSignal): Promise<KvReply>;
  /** Called once for each attempt. */
  onOutcome(call: Call, node: NodeClient, outcome: KvReply | DcacheError): void;
}

interface Attempt<Call> {
  /** See `IndexedSet`. */
  index: number;
  readonly call: Call;
  readonly node: NodeClient;
  readonly write: WriteAttempt | undefined;
  state: 'sent' | 'resolving' | 'unresolved' | 'ended';
  isFenced: boolean;
  /** The error of the original request, if it has failed during the resolution. */
  failure: DcacheError | undefined;
}

export class Attempts<Call extends Attempted> {
  private readonly deps: AttemptsDeps<Call>;
  private readonly open = new IndexedSet<Attempt<Call>>();
  private abandoned = new AbandonedWrites();
  /** The highest answered sequence number of each stream, and a key of each log that it has written to. */
  private readonly usedStreams = new Map<number, { sequence: number; readonly keys: Map<number, Uint8Array> }>();
  private isWatching = false;

  constructor(deps: AttemptsDeps<Call>) {
    this.deps = deps;
  }

  send(call: Call, node: NodeClient, timeoutMs: number): void {
    const { request, signal } = call;
    const write = mayChange(request) ? node.issueId(request, this.deps.connections.logOf(request)) : undefined;
    const attempt: Attempt<Call> = { index: -1, call, node, write, state: 'sent', isFenced: false, failure: undefined };
    this.open.add(attempt);
    if (!this.isWatching) this.watch();
    node.send(
      withWriteId(encodeTextSteps(request), write?.id),
      timeoutMs,
      signal,
      (reply) => this.end(attempt, reply),
      (error) => this.onFailure(attempt, error),
    );
  }

  /**
   * Fences the abandoned writes that could take effect after a call's own. Returns undefined if there are none. The
   * promise has the error that keeps the call from being sent, if any.
   */
  fenceBefore({ request, signal }: Attempted, timeoutMs: number): Promise<DcacheError | undefined> | undefined {
    if (this.abandoned.isEmpty || !mayChange(request)) return undefined;
    const fences = this.abandoned.before(request, nowMs()).map(async (write) => {
      decodeResolution(await this.deps.execute(recordRequest('resolve', write.id, write.key), timeoutMs, signal));
      this.abandoned.onFenced(write);
    });
    if (fences.length === 0) return undefined;
    return Promise.all(fences).then(
      () => undefined,
      (error: unknown) => {
        const cause = asDcacheError(error);
        if (signal?.aborted === true) return abortError({ request, mayHaveApplied: false });
        if (cause.outcome === 'not-done') return cause;
        return new DcacheError('NO_LEADER', `not sent, because an earlier write is still in doubt: ${cause.message}`, {
          cause,
        });
      },
    );
  }

  /** Forgets the writes to a cluster that has been replaced. */
  onReplaced(): void {
    this.abandoned = new AbandonedWrites();
    this.usedStreams.clear();
  }

  /** Another cluster would report that any write was not applied. */
  private isResolvable({ node }: Attempt<Call>): boolean {
    return node.pin === this.deps.connections.pin;
  }

  /** Frees the client's records on the nodes. No write may be in flight or follow. Never rejects. */
  async releaseAll(): Promise<void> {
    const releases = [...this.usedStreams].flatMap(([stream, { sequence, keys }]) =>
      [...keys.values()].map((key) =>
        this.release({ stream, sequence, acknowledged: sequence + 1, action: 'release' }, key),
      ),
    );
    await Promise.all(releases);
  }

  /** If the release fails, the record is acknowledged or expires like any other. */
  private release(id: WriteId, key: Uint8Array): Promise<unknown> {
    return this.deps.execute(recordRequest('release', id, key), RELEASE_TIMEOUT_MS).catch(asDcacheError);
  }

  /** A stream that began before the topology was known has records in several logs. */
  private noteRecord(call: Call, { stream, sequence }: WriteId): void {
    const { usedStreams } = this;
    let used = usedStreams.get(stream);
    if (used === undefined) usedStreams.set(stream, (used = { sequence, keys: new Map() }));
    if (usedStreams.size > MAX_USED_STREAMS) usedStreams.delete(usedStreams.keys().next().value ?? stream);
    used.sequence = Math.max(used.sequence, sequence);
    const log = this.deps.connections.logOf(call.request);
    if (!used.keys.has(log)) used.keys.set(log, copyBytes(keyOf(call)));
  }

  private onFailure(attempt: Attempt<Call>, error: DcacheError): void {
    const isLost = error.code === 'OUTCOME_UNKNOWN' && attempt.call.signal?.aborted !== true;
    if (isLost) this.suspect(attempt);
    if (isLost && attempt.state === 'resolving') attempt.failure = error;
    else this.end(attempt, error);
  }

  private end(attempt: Attempt<Call>, outcome: KvReply | DcacheError): void {
    if (attempt.state === 'ended') return;
    const { call, node, write } = attempt;
    attempt.state = 'ended';
    this.open.delete(attempt);
    write?.finish();
    if (write !== undefined && node.carries(call.request, write.id) && this.isResolvable(attempt)) {
      if (!(outcome instanceof DcacheError)) {
        this.noteRecord(call, write.id);
        if (needsRelease(outcome)) void this.release(write.id, keyOf(call));
      } else if (outcome.outcome === 'unknown' && !attempt.isFenced)
        this.abandoned.add(write.id, call.request, nowMs());
    }
    this.report(call, node, outcome);
  }

  /** A get that has met a document ends only once it has read it, so that no later write passes it. */
  private report(call: Call, node: NodeClient, outcome: KvReply | DcacheError): void {
    const { deps } = this;
    const { request, signal } = call;
    if (!(outcome instanceof DcacheError)) return deps.onOutcome(call, node, decodeTextSteps(request, outcome));
    if (outcome.code !== 'WRONG_TYPE' || !isTextGet(request)) return deps.onOutcome(call, node, outcome);
    void readAfterMismatch({ type: 'get', key: request.key }, outcome, (next) =>
      deps.execute(next, deps.leftMs(call), signal),
    )
      .catch(asDcacheError)
      .then((last) => deps.onOutcome(call, node, last));
  }

  private watch(): void {
    this.isWatching = this.open.size > 0;
    if (!this.isWatching) return;
    setTimeout(() => {
      if (this.open.size > 0) for (const node of this.deps.connections.checkLiveness()) this.onSilent(node);
      this.watch();
    }, SILENCE.checkMs).unref();
  }

  /** A primary or leader may only be busy, and no other node could answer for it until the cluster replaces it. */
  private onSilent(node: NodeClient): void {
    const error = new UnresponsiveAddress(node.address, SILENCE.checkMs * SILENCE.checks);
    node.withdraw(error);
    for (const attempt of this.open.all.filter((each) => each.node === node)) {
      const { request } = attempt.call;
      if (this.deps.connections.ownerOf(request) === node.address) continue;
      if (mayChange(request)) this.suspect(attempt);
      else this.end(attempt, error);
    }
  }

  /** Starts to resolve a write, unless that has been done or is impossible. */
  private suspect(attempt: Attempt<Call>): void {
    const { call, node, write } = attempt;
    if (attempt.state !== 'sent' || write === undefined || !node.carries(call.request, write.id)) return;
    if (!this.isResolvable(attempt)) return;
    attempt.state = 'resolving';
    this.deps.connections.failOver(node);
    // The connection may still be failing its other requests.
    queueMicrotask(() => void this.resolve(attempt, write));
  }

  /** Never rejects. A failed resolution says nothing about the write, which is left to its original request. */
  private async resolve(attempt: Attempt<Call>, write: WriteAttempt): Promise<void> {
    const { call, node } = attempt;
    const answer = await this.deps
      .execute(recordRequest('resolve', write.id, keyOf(call)), this.deps.leftMs(call), call.signal)
      .then(decodeResolution)
      .catch(asDcacheError);
    if (attempt.state === 'ended') return;
    if (!(answer instanceof DcacheError) && this.isResolvable(attempt)) {
      attempt.isFenced = true;
      if (answer.type === 'applied') return this.end(attempt, answer.reply);
      if (write.isCoveredBy(answer.completeForMs, nowMs(), Date.now()))
        return this.end(
          attempt,
          new DcacheError('NO_LEADER', `${node.address} did not reply; the write was not applied`),
        );
    }
    attempt.state = 'unresolved';
    if (attempt.failure !== undefined) this.end(attempt, attempt.failure);
  }
}

/** A write without a key has an ID only in raft mode, where all keys have the same log. */
function keyOf({ request }: Attempted): Uint8Array {
  return 'key' in request ? request.key : keyInSlot(0);
}
