/** A simulated client whose observations go into the history. It also checks expiry once all faults have healed. */
import { assert } from '../../src/base/assert.js';
import { DcacheError } from '../../src/base/errors.js';
import { STANDARD_LAYOUT } from '../../src/core/store/segments/layout.js';
import { isScripted } from '../../src/protocol/programs.js';
import type { KvResult } from '../checker/kv-model.js';
import { asScript } from './as-script.js';
import { trueWallMs } from './clock.js';
import { HistoryOperations, type Operation, REFUSED_INCREMENT, toRequest, toResult } from './history-operations.js';
import { pickVariant } from './rephrase.js';
import { LONGEST_PAUSE_MS, StoreClient } from './store-client.js';
import type { World } from './world.js';

const PRELOAD_RETRIES = 30;
const ABSOLUTE_TTL_MS = 600_000;
const POLLED_TTL_MS = 60;
const MAX_POLLS = 200;

export type ClientOutcome = 'done' | 'not-done' | 'unknown';

export class SimClient extends StoreClient {
  private readonly number: number;
  private readonly operations: HistoryOperations;
  private readonly seen = new Map<string, number>();
  private readonly outcomes: Record<ClientOutcome, number> = { done: 0, 'not-done': 0, unknown: 0 };

  constructor(world: World, number: number) {
    super(world, `c${number}`, world.prng.fork());
    this.number = number;
    this.operations = new HistoryOperations(this.host, world.parameters.workload, this.prng.fork());
  }

  /** Operations by outcome. */
  get counts(): Readonly<Record<ClientOutcome, number>> {
    return this.outcomes;
  }

  /** Writes its share of the keys, if the run begins with data. */
  async preload(): Promise<void> {
    const { keys, clients, preloads } = this.world.parameters.workload;
    const numbers = Array.from({ length: preloads ? keys : 0 }, (_, i) => i).filter(
      (i) => i % clients === this.number - 1,
    );
    await Promise.all(numbers.map((number) => this.perform(this.operations.preload(number), PRELOAD_RETRIES)));
  }

  /** Runs one operation with all its retries. It never rejects. */
  async perform(operation: Operation, maxRetries = this.world.parameters.workload.maxRetries): Promise<ClientOutcome> {
    const { history, time, trace } = this.world;
    const call = history.invoke(this.host, operation, time.nowMs);
    trace.record(time.nowMs, this.host, operation.input.type, operation.key, call.id);
    const returnsOld = this.prng.chance(1, 2);
    const { request, meaning } = this.variantOf(toRequest(operation, returnsOld));
    const reply = await this.send(request, maxRetries);
    const outcome = reply instanceof DcacheError ? reply : meaning(reply);
    if (isScripted(request) && !(reply instanceof DcacheError)) this.world.reach.count('scripts carried out');
    trace.record(time.nowMs, this.host, 'returns', call.id, outcome instanceof DcacheError ? outcome.code : 'done');
    if (!(outcome instanceof DcacheError)) {
      const result = toResult(outcome, returnsOld);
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
    const request = this.operations.shortLived();
    const written = await this.send(request, maxRetries);
    if (written instanceof DcacheError) return; // it may not fit in memory
    const onFound = expiry.startTtl(`the last key of ${this.host}`, request.lifetime.ttlMs, time.nowMs);
    while (invariants.violation === undefined) {
      const askedMs = time.nowMs;
      const reply = await this.send({ type: 'get', key: request.key }, maxRetries);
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
    const written = await this.send({ ...this.operations.shortLived(), key, lifetime }, maxRetries);
    if (written instanceof DcacheError || written.type !== 'set') return; // There may be no memory for it.
    const [name, get] = [key.toString(), { type: 'get', key }] as const;
    expiry.onSeen(name, written.version);
    const script = asScript(get, false, mayWrite);
    assert(script !== undefined, 'a script can express a get');
    for (let polls = 0; polls < MAX_POLLS; polls++) {
      const answer = await this.send(script.request, maxRetries);
      const polled = answer instanceof DcacheError ? answer : script.meaning(answer);
      if (polled instanceof DcacheError || polled.type !== 'get' || polled.value !== null) continue;
      expiry.startRead(name)(0);
      const onRead = expiry.startRead(name);
      const reply = await this.send(get, maxRetries);
      if (!(reply instanceof DcacheError) && reply.type === 'get') onRead(reply.version);
      return;
    }
  }

  /** Corrects all clocks, and then writes a key with an absolute expiry time. To be called when everything is healed. */
  async checkAbsoluteTime(maxRetries: number): Promise<void> {
    const { expiry, time, nodes, reach } = this.world;
    // Few runs would otherwise end with a large offset in the log of this very key.
    if (this.prng.chance(1, 2)) {
      for (const { clock } of nodes) clock.jump(2 * ABSOLUTE_TTL_MS);
      await this.send(this.operations.shortLived(), maxRetries);
    }
    for (const { clock } of nodes) clock.correct();
    const correctedAtMs = time.nowMs;
    const atMs = trueWallMs(time) + ABSOLUTE_TTL_MS;
    const request = { ...this.operations.shortLived(), lifetime: { type: 'until', atMs } } as const;
    const written = await this.send(pickVariant(request, this.prng).request, maxRetries);
    if (written instanceof DcacheError || written.type === 'rejected') return; // There may be no memory for it.
    const check = (what: string, errorMs: number): void =>
      expiry.onAbsoluteTime(what, errorMs, time.nowMs - correctedAtMs);
    if (written.type === 'set' && written.version === 0) check('a key that expired at once', ABSOLUTE_TTL_MS);
    const reply = await this.send({ type: 'inspect', key: request.key }, maxRetries);
    if (reply instanceof DcacheError || reply.type !== 'inspect' || !reply.found) return; // It may have been evicted.
    // The earlier write may have timed out, and taken effect since.
    if (written.type === 'set' && reply.version !== written.version) return;
    check('the TTL', (reply.ttlMs ?? Infinity) - (atMs - trueWallMs(time)));
    check('the expiry time', (reply.expiresAtMs ?? Infinity) - atMs);
    reach.count('absolute times checked');
    await this.observeExpiry(maxRetries);
  }

  drawOperation(): Operation {
    return this.operations.next((key) => this.seen.get(key) ?? 1);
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
}
