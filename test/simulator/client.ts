/**
 * A simulated client. It runs operations sequentially against one node until that node stops replying. Like the real
 * client (src/client), it retries requests that are definitely not done, and always retries reads. Its observations go
 * into the history.
 */
import { assert } from '../../src/base/assert.js';
import { asDcacheError, DcacheError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import type { KvReply } from '../../src/core/store/replies.js';
import { isWrite, type KvRequest } from '../../src/core/store/requests.js';
import { isLongScript, isScripted } from '../../src/core/store/scripts.js';
import { STANDARD_LAYOUT } from '../../src/core/store/segments/layout.js';
import { FirstClusterPin } from '../../src/net/grpc/cluster-pin.js';
import type { Ask } from '../../src/service/ask.js';
import type { KvResult } from '../checker/kv-model.js';
import { asScript } from './as-script.js';
import { maybeStaged } from './as-staged.js';
import { trueWallMs } from './clock.js';
import type { HashWork } from './hashes.js';
import { maybeInTransaction, maybeScripted, pickVariant, type RequestVariant } from './rephrase.js';
import { RequestSender } from './requests.js';
import { SimThread } from './thread.js';
import { type Operation, REFUSED_INCREMENT, toRequest, toResult, Workload } from './workload.js';
import type { World } from './world.js';

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 250;
const PRELOAD_RETRIES = 30;
const ABSOLUTE_TTL_MS = 600_000;
const POLLED_TTL_MS = 60;
const MAX_POLLS = 200;

export type ClientOutcome = 'done' | 'not-done' | 'unknown';

export class SimClient {
  readonly host: string;
  private readonly world: World;
  private readonly prng: Prng;
  /** Draws how it phrases its requests. */
  private readonly variantPrng: Prng;
  private readonly thread: SimThread;
  private readonly sender: RequestSender;
  private readonly workload: Workload;
  private readonly seen = new Map<string, number>();
  private readonly pin = new FirstClusterPin();
  /** The node addresses that it knows, and the one that it uses. */
  private readonly endpoints = new Set<string>();
  private endpoint: number;
  private stopped = false;
  /** Numbers of the keys that it writes before anything else. */
  private toPreload: number[] = [];
  private operationsLeft: number;
  private readonly outcomes: Record<ClientOutcome, number> = { done: 0, 'not-done': 0, unknown: 0 };

  constructor(world: World, number: number) {
    this.world = world;
    this.prng = world.prng.fork();
    this.host = `c${number}`;
    this.variantPrng = world.words.fork();
    this.thread = new SimThread(world.time, {
      clockRate: 1,
      onDefect: (error) => world.onDefect(this.host, error),
    });
    this.sender = new RequestSender(world, { host: this.host, thread: this.thread }, this.prng.fork(), this.pin);
    this.workload = new Workload(this.host, world.parameters.workload, this.prng.fork());
    this.endpoint = this.prng.below(world.nodes.length);
    const { keys, clients, preloads, maxOperations } = world.parameters.workload;
    this.operationsLeft = maxOperations;
    if (preloads) this.toPreload = Array.from({ length: keys }, (_, i) => i).filter((i) => i % clients === number - 1);
  }

  /** Operations by outcome. */
  get counts(): Readonly<Record<ClientOutcome, number>> {
    return this.outcomes;
  }

  /** Starts working, until `stop`. */
  start(): void {
    const { maxThinkMs } = this.world.parameters.workload;
    this.thread.after(this.prng.between(0, maxThinkMs), () => {
      if (this.stopped) return;
      void (this.world.areClientsIdle ? this.pause(LONGEST_PAUSE_MS) : this.work()).then(() => this.start());
    });
  }

  stop(): void {
    this.stopped = true;
  }

  /** Runs one operation with all its retries. It never rejects. */
  async perform(operation: Operation, maxRetries = this.world.parameters.workload.maxRetries): Promise<ClientOutcome> {
    const { history, time, trace } = this.world;
    const call = history.invoke(this.host, operation, time.nowMs);
    trace.record(time.nowMs, this.host, operation.input.type, operation.key, call.id);
    const { request, meaning } = this.variant(toRequest(operation));
    const reply = await this.tryUntilDone(request, maxRetries);
    const outcome = reply instanceof DcacheError ? reply : meaning(reply);
    if (isScripted(request) && !(reply instanceof DcacheError)) this.world.reach.count('scripts carried out');
    trace.record(time.nowMs, this.host, 'returns', call.id, outcome instanceof DcacheError ? outcome.code : 'done');
    if (!(outcome instanceof DcacheError)) {
      const result = toResult(outcome);
      if (result.type !== operation.input.type) {
        this.world.invariants.fail('an answer is to its request', `${operation.input.type} ${call.id}: ${result.type}`);
        return this.count('unknown');
      }
      if ('version' in result && result.version !== undefined) this.seen.set(operation.key, result.version);
      this.countCoverage(operation, result);
      call.done(result, time.nowMs);
      return this.count('done');
    }
    if (outcome.code === 'INVALID_ARGUMENT') {
      assert(operation.input.type === 'incr', 'only the increment of something else than a number is refused');
      this.countCoverage(operation, REFUSED_INCREMENT);
      call.done(REFUSED_INCREMENT, time.nowMs);
      return this.count('done');
    }
    if (outcome.code === 'STORE_FULL') this.world.reach.count('writes refused for want of memory');
    if (outcome.outcome === 'unknown') {
      call.unknown(time.nowMs);
      return this.count('unknown');
    }
    call.notDone(time.nowMs);
    return this.count('not-done');
  }

  /** Writes a key with a short TTL, and reads it until it has expired. Call it when everything is healed. */
  async observeExpiry(maxRetries: number): Promise<void> {
    const { expiry, time, invariants } = this.world;
    const request = this.workload.shortLived();
    const written = await this.tryUntilDone(request, maxRetries);
    if (written instanceof DcacheError) return; // it may not fit in memory
    const onFound = expiry.startTtl(`the last key of ${this.host}`, request.lifetime.ttlMs, time.nowMs);
    while (invariants.violation === undefined) {
      const askedMs = time.nowMs;
      const reply = await this.tryUntilDone({ type: 'get', key: request.key }, maxRetries);
      if (!(reply instanceof DcacheError)) {
        if (reply.type === 'get' && reply.value === null) return;
        onFound(askedMs);
      }
      await this.pause(LONGEST_PAUSE_MS);
    }
  }

  /**
   * Polls a key with a script until it is missing, and checks that a get agrees (I39). Call it when everything is healed:
   * without writes, the log time lags behind the clocks.
   */
  async observeScriptExpiry(mayWrite: boolean, maxRetries: number): Promise<void> {
    const { expiry, parameters } = this.world;
    if (parameters.workload.scriptsPercent === 0) return;
    const key = Buffer.from(`polled ${mayWrite}`).slice();
    const lifetime = { type: 'ttl', ttlMs: POLLED_TTL_MS } as const;
    const written = await this.tryUntilDone({ ...this.workload.shortLived(), key, lifetime }, maxRetries);
    if (written instanceof DcacheError || written.type !== 'set') return; // There may be no memory for it.
    const [name, get] = [key.toString(), { type: 'get', key }] as const;
    expiry.onSeen(name, written.version);
    const script = asScript(get, false, false, mayWrite);
    assert(script !== undefined, 'a script can express a get');
    for (let polls = 0; polls < MAX_POLLS; polls++) {
      const answer = await this.tryUntilDone(script.request, maxRetries);
      const polled = answer instanceof DcacheError ? answer : script.meaning(answer);
      if (polled instanceof DcacheError || polled.type !== 'get' || polled.value !== null) continue;
      expiry.startRead(name)(0);
      const onRead = expiry.startRead(name);
      const reply = await this.tryUntilDone(get, maxRetries);
      if (!(reply instanceof DcacheError) && reply.type === 'get') onRead(reply.version);
      return;
    }
  }

  /** Corrects all clocks, and then writes a key with an absolute expiry time. To be called when everything is healed. */
  async checkAbsoluteTime(maxRetries: number): Promise<void> {
    const { expiry, time, nodes, reach } = this.world;
    // Few runs would otherwise end with a large offset in the log of this very key.
    if (this.variantPrng.chance(1, 2)) {
      for (const { clock } of nodes) clock.jump(2 * ABSOLUTE_TTL_MS);
      await this.tryUntilDone(this.workload.shortLived(), maxRetries);
    }
    for (const { clock } of nodes) clock.correct();
    const correctedAtMs = time.nowMs;
    const atMs = trueWallMs(time) + ABSOLUTE_TTL_MS;
    const request = { ...this.workload.shortLived(), lifetime: { type: 'until', atMs } } as const;
    const written = await this.tryUntilDone(pickVariant(request, this.variantPrng).request, maxRetries);
    if (written instanceof DcacheError || written.type === 'rejected') return; // There may be no memory for it.
    const check = (what: string, errorMs: number): void =>
      expiry.onAbsoluteTime(what, errorMs, time.nowMs - correctedAtMs);
    if (written.type === 'set' && written.version === 0) check('a key that expired at once', ABSOLUTE_TTL_MS);
    const reply = await this.tryUntilDone({ type: 'inspect', key: request.key }, maxRetries);
    if (reply instanceof DcacheError || reply.type !== 'inspect' || !reply.found) return; // It may have been evicted.
    check('the TTL', (reply.ttlMs ?? Infinity) - (atMs - trueWallMs(time)));
    check('the expiry time', (reply.expiresAtMs ?? Infinity) - atMs);
    reach.count('absolute times checked');
    await this.observeExpiry(maxRetries);
  }

  drawOperation(): Operation {
    return this.workload.next((key) => this.seen.get(key) ?? 1);
  }

  private async work(): Promise<void> {
    const { maxRetries, expiringPercent, keyPairsPercent, getOrSetPercent, hashesPercent, databasesPercent } =
      this.world.parameters.workload;
    if (this.toPreload.length > 0) {
      const preloads = this.toPreload.map((number) => this.workload.preload(number));
      this.toPreload = [];
      await Promise.all(preloads.map((preload) => this.perform(preload, PRELOAD_RETRIES)));
      return;
    }
    if (this.operationsLeft <= 0) return this.stop();
    this.operationsLeft--;
    if (keyPairsPercent > 0 && this.variantPrng.chance(keyPairsPercent, 100)) await this.performKeyPairs();
    else if (getOrSetPercent > 0 && this.variantPrng.chance(getOrSetPercent, 100)) await this.performGetOrSet();
    else if (hashesPercent > 0 && this.variantPrng.chance(hashesPercent, 100)) {
      const { hashes, largeCollections } = this.world;
      await this.performHash((this.variantPrng.chance(1, 5) ? largeCollections : hashes).next(this.variantPrng), 0);
    } else if (databasesPercent > 0 && this.variantPrng.chance(databasesPercent, 100)) await this.performDatabases();
    else if (this.prng.chance(expiringPercent, 100)) await this.performExpiring();
    else await this.perform(this.drawOperation(), maxRetries);
  }

  /** Never rejects. */
  async performHash({ request: original, calls, onReply }: HashWork, maxRetries: number): Promise<void> {
    const { history, time, trace } = this.world;
    const handles = calls.map((call) => history.invoke(this.host, call, time.nowMs));
    trace.record(
      time.nowMs,
      this.host,
      original.type,
      Buffer.from(original.key).toString('latin1'),
      handles[0]?.id ?? '',
    );
    const { request, meaning } =
      original.type === 'transaction'
        ? { request: original, meaning: (reply: KvReply) => reply }
        : maybeInTransaction(original, this.variantPrng);
    const reply = await this.tryUntilDone(request, maxRetries);
    const outcome = reply instanceof DcacheError ? reply : meaning(reply);
    onReply(outcome);
    for (const [i, handle] of handles.entries()) {
      const { input, resultOf } = calls[i] ?? {};
      const isRefused = outcome instanceof DcacheError && outcome.code === 'INVALID_ARGUMENT' && input?.type === 'incr';
      const result = isRefused ? REFUSED_INCREMENT : resultOf?.(outcome);
      if (result !== undefined) handle.done(result, time.nowMs);
      else if (outcome instanceof DcacheError && outcome.outcome === 'unknown') handle.unknown(time.nowMs);
      else handle.notDone(time.nowMs);
    }
  }

  private async performKeyPairs(): Promise<void> {
    const { keyPairs } = this.world;
    const reply = await this.tryUntilDone(keyPairs.next(this.variantPrng), 0);
    if (!(reply instanceof DcacheError)) keyPairs.onReply(reply);
  }

  private async performDatabases(): Promise<void> {
    const ask: Ask = async (request) => {
      const reply = await this.tryUntilDone(request, this.world.parameters.workload.maxRetries);
      if (reply instanceof DcacheError) throw reply;
      if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
      return reply;
    };
    try {
      await this.world.databases.perform(this.host, this.variantPrng, ask);
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error; // no node replied in time
    }
  }

  private async performGetOrSet(): Promise<void> {
    const { request, onReply } = this.world.getOrSets.next(this.variantPrng);
    const variant = this.variant(request);
    const reply = await this.tryUntilDone(variant.request, 0);
    const outcome = reply instanceof DcacheError ? reply : variant.meaning(reply);
    if (!(outcome instanceof DcacheError)) onReply(outcome);
  }

  private async performExpiring(): Promise<void> {
    const request = this.workload.nextExpiring();
    const key = Buffer.from(request.key).toString('latin1');
    const { expiry, reach } = this.world;
    const onRead = expiry.startRead(key);
    const misses = expiry.expired;
    const script = request.type === 'get' ? this.maybeScripted(request) : undefined;
    const answer = await this.tryUntilDone(script?.request ?? request, 0);
    const reply = answer instanceof DcacheError ? answer : (script?.meaning(answer) ?? answer);
    if (reply instanceof DcacheError) return;
    // A script reports no version, so only its misses can be checked.
    if (script !== undefined && reply.type === 'get' && reply.value !== null) return;
    if (reply.type === 'get') onRead(reply.value === null ? 0 : reply.version);
    else if (reply.type === 'set' && reply.applied) expiry.onSeen(key, reply.version);
    if (expiry.expired > misses) reach.count('keys seen to expire');
  }

  private variant(request: KvRequest): RequestVariant {
    const variant = this.maybeScripted(request) ?? pickVariant(request, this.variantPrng);
    const stages = isLongScript(variant.request) && this.variantPrng.chance(1, 2);
    return stages ? { ...variant, request: maybeStaged(this.world, variant.request) } : variant;
  }

  private maybeScripted(request: KvRequest): RequestVariant | undefined {
    return maybeScripted(request, this.variantPrng, this.world.parameters.workload.scriptsPercent);
  }

  private countCoverage({ input }: Operation, result: KvResult): void {
    const { reach } = this.world;
    const value = input.type === 'set' || input.type === 'append' ? input.value : '';
    if (value.length > STANDARD_LAYOUT.fragmentAboveBytes) reach.count('values of several fragments written');
    if (result.type === 'set' && !result.applied) reach.count('conditions that failed');
    if (result.type === 'incr' && result.value === null) reach.count('increments of what is no number');
  }

  private count(outcome: ClientOutcome): ClientOutcome {
    this.outcomes[outcome]++;
    return outcome;
  }

  private async tryUntilDone(request: KvRequest, maxRetries: number): Promise<KvReply | DcacheError> {
    const { timeoutMs } = this.world.parameters.workload;
    let pauseMs = FIRST_PAUSE_MS;
    for (let tried = 0; ; tried++) {
      const address = this.nextAddress();
      try {
        return await this.sender.execute(address, request, timeoutMs, false);
      } catch (error) {
        const failure = asDcacheError(error);
        if (failure.code === 'INTERNAL') this.world.onDefect(address, error);
        if (!mayRetry(failure, request) || tried >= maxRetries) return failure;
      }
      this.endpoint++;
      await this.pause(pauseMs);
      pauseMs = Math.min(LONGEST_PAUSE_MS, pauseMs * 2);
    }
  }

  /** Adds the new addresses of moved nodes. It keeps the old ones, where another cluster may be by now. */
  private nextAddress(): string {
    // The first node that replies identifies the cluster, so until then the client asks its own nodes.
    if (this.pin.id === '') this.endpoints.clear();
    for (const { clientAddress } of this.world.nodes) this.endpoints.add(clientAddress);
    const address = [...this.endpoints][this.endpoint % this.endpoints.size];
    assert(address !== undefined, 'a cluster has a node');
    return address;
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.thread.after(ms, resolve));
  }
}

function mayRetry(error: DcacheError, request: KvRequest): boolean {
  if (error.retryable) return error.outcome === 'not-done';
  return !isWrite(request) && error.outcome === 'unknown';
}
