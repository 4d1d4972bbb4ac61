/**
 * Runs clients that continue through any cluster failure. They send every kind of request, on so few keys that they
 * contend.
 */
import type { Prng } from '../../src/base/prng.js';
import type { KvCondition, KvInput } from '../checker/kv-model.js';
import { request, versionIn, type ProtocolClient, type KvRecorder } from '../support/recorded-requests.js';
import { sizedValue } from '../support/sized-values.js';
import { until } from '../support/until.js';

export interface WorkloadParameters {
  readonly lanes: number;
  readonly keys: number;
  /** The number of lanes that use a new client for each request, which knows only one node. */
  readonly transientClients: number;
  /** The pause between two requests of a lane, in ms. */
  readonly maxPauseMs: number;
  readonly readPercent: number;
  readonly conditionPercent: number;
  /** The number of requests that a lane sends at once. */
  readonly maxConcurrent: number;
  /** The timeouts in ms, of which each request draws one. */
  readonly timeoutsMs: readonly number[];
  readonly maxValueBytes: number;
  /** Keys whose values are large: streamed in pieces. */
  readonly largeKeys: number;
}

const LARGE_BYTES = [300_000, 1_100_000, 2_500_000] as const;
/** The probability that a request uses a large value. */
const LARGE_ONE_IN = 120;
/** A lane pauses for this long after a refusal. */
const PAUSE_AFTER_FAILURE_MS = 30;
/** No request waits longer than its timeout, so after this time the client must have lost it. */
const MAX_WAIT_MS = 60_000;

export function drawWorkload(prng: Prng): WorkloadParameters {
  return {
    lanes: prng.pick([8, 12, 16]),
    transientClients: prng.pick([1, 3]),
    keys: prng.pick([12, 60, 200]),
    maxPauseMs: prng.pick([30, 60, 120]),
    readPercent: prng.pick([20, 45, 70]),
    conditionPercent: prng.pick([0, 20, 50]),
    maxConcurrent: prng.pick([1, 3, 8]),
    timeoutsMs: prng.pick([[10_000], [3_000, 10_000], [400, 3_000]]),
    maxValueBytes: prng.pick([40, 1_000, 20_000]),
    largeKeys: prng.pick([0, 1, 3]),
  };
}

export interface WorkloadDeps {
  readonly clients: readonly ProtocolClient[];
  /** The addresses of all nodes. */
  readonly endpoints: readonly string[];
  readonly connect: (endpoints: readonly string[]) => ProtocolClient;
  /** Whether clients can make a write conditional on a version. */
  readonly hasVersions: boolean;
  readonly recorder: KvRecorder;
  readonly prng: Prng;
  /** The prefix of all keys. */
  readonly prefix: string;
}

export class Workload {
  /** The longest time without a successful request, in ms. */
  longestStallMs = 0;
  /** Failures by their codes. */
  readonly failures = new Map<string, number>();
  private readonly parameters: WorkloadParameters;
  private readonly deps: WorkloadDeps;
  private readonly versions = new Map<string, number>();
  private readonly lanes: Promise<void>[];
  private lastDoneMs = performance.now();
  private nextValue = 1;
  private done = 0;
  private stopped = false;

  /** Starts at once, and uses the clients round-robin. */
  constructor(parameters: WorkloadParameters, deps: WorkloadDeps) {
    this.parameters = parameters;
    this.deps = deps;
    const { lanes, transientClients } = parameters;
    this.lanes = [
      ...Array.from({ length: lanes }, (_, lane) => this.work(lane, deps.prng.fork())),
      ...Array.from({ length: transientClients }, (_, authContext) => this.visit(authContext, deps.prng.fork())),
    ];
  }

  /** The time since the last successful request, in ms. */
  stallMs(): number {
    return performance.now() - this.lastDoneMs;
  }

  /** Resolves when that many requests have succeeded, or the workload stops. */
  async untilDone(count: number): Promise<void> {
    await until(`${count} requests have completed`, () => this.stopped || this.done >= count);
  }

  /**
   * Stops sending requests.
   * @returns Whether all requests in flight have settled in time.
   */
  async stop(): Promise<boolean> {
    this.stopped = true;
    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise<false>((resolve) => {
      timer = setTimeout(() => resolve(false), MAX_WAIT_MS);
    });
    const all = Promise.all(this.lanes).then(() => true);
    const ended = await Promise.race([all, timeout]);
    clearTimeout(timer);
    return ended;
  }

  private async work(lane: number, prng: Prng): Promise<void> {
    const { clients, recorder } = this.deps;
    const client = clients[lane % clients.length];
    if (client === undefined) throw new RangeError('a workload needs a client');
    while (!this.stopped) {
      const concurrent = 1 + prng.below(this.parameters.maxConcurrent);
      const outcomes = await Promise.all(
        Array.from({ length: concurrent }, (_, i) => this.send(prng, { name: `c${lane}.${i}`, client, recorder })),
      );
      const failed = outcomes.includes(false);
      await pause(prng.below(this.parameters.maxPauseMs) + (failed ? PAUSE_AFTER_FAILURE_MS : 0));
    }
  }

  /**
   * Such a client is redirected only by what one node knows, so it would trust a node that has been removed without
   * noticing.
   */
  private async visit(authContext: number, prng: Prng): Promise<void> {
    const { connect, endpoints, recorder } = this.deps;
    while (!this.stopped) {
      const client = connect([prng.pick(endpoints)]);
      await this.send(prng, { name: `v${authContext}`, client, recorder });
      await client.close();
      await pause(prng.below(this.parameters.maxPauseMs));
    }
  }

  /** @returns Whether the request succeeded. */
  private async send(prng: Prng, recorded: Parameters<typeof request>[0]): Promise<boolean> {
    const { parameters, deps } = this;
    const large = parameters.largeKeys > 0 && prng.chance(1, LARGE_ONE_IN);
    const number = prng.below(large ? parameters.largeKeys : parameters.keys);
    const key = large ? `${deps.prefix} large ${number}` : `${deps.prefix} ${number}`;
    const input = large ? this.drawLarge(prng) : this.draw(prng, number, this.versions.get(key) ?? 1);
    const timeoutMs = large ? 10_000 : prng.pick(parameters.timeoutsMs);
    const outcome = await request(recorded, key, input, { timeoutMs });
    if (outcome.type === 'failed') {
      this.failures.set(outcome.error.code, (this.failures.get(outcome.error.code) ?? 0) + 1);
      return false;
    }
    this.longestStallMs = Math.max(this.longestStallMs, this.stallMs());
    this.lastDoneMs = performance.now();
    this.done++;
    const version = versionIn(outcome.result);
    if (version !== undefined && version > 0) this.versions.set(key, version);
    return true;
  }

  private drawLarge(prng: Prng): KvInput {
    if (prng.chance(1, 2)) return { type: 'get' };
    return { type: 'set', value: sizedValue(this.newName(), prng.pick(LARGE_BYTES)) };
  }

  /** A third of the keys mostly hold numbers, and another third larger values. */
  private draw(prng: Prng, number: number, version: number): KvInput {
    const { readPercent, maxValueBytes } = this.parameters;
    if (prng.chance(readPercent, 100)) return { type: prng.chance(9, 10) ? 'get' : 'inspect' };
    if (number % 3 === 1 && prng.chance(2, 3)) return { type: 'incr', delta: String(prng.between(-3, 9)) };
    const draw = prng.below(10);
    if (draw === 0) return { type: 'delete' };
    if (draw === 1 && this.deps.hasVersions) return { type: 'delete', condition: { type: 'version', version } };
    if (draw === 2 && number % 3 !== 2) return { type: 'append', value: `+${this.newName()}` };
    if (number % 3 === 1)
      return { type: 'set', value: String(prng.below(1_000)), condition: this.drawCondition(prng, version) };
    const value = number % 3 === 2 ? sizedValue(this.newName(), prng.below(maxValueBytes)) : `=${this.newName()}`;
    return { type: 'set', value, condition: this.drawCondition(prng, version) };
  }

  private drawCondition(prng: Prng, version: number): KvCondition | undefined {
    if (!prng.chance(this.parameters.conditionPercent, 100)) return undefined;
    const common = [{ type: 'absent' }, { type: 'present' }] as const;
    return prng.pick(this.deps.hasVersions ? [...common, { type: 'version', version } as const] : common);
  }

  private newName(): string {
    return String(this.nextValue++);
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
