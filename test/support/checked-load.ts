/**
 * Keeps a cluster busy with clients that check every reply. Each key has one writer, which therefore knows its value.
 * Most clients read and write strings, through the Redis port or the Node.js client. The others move amounts between keys
 * of different partitions, and pass jobs through a list on which a consumer is blocked.
 */
import { Prng } from '../../src/base/prng.js';
import { Values } from '../../src/bench/workload/entries.js';
import { DcacheClient } from '../../src/client/client.js';
import { bufferCodec } from '../../src/client/codec.js';
import { Phase, type PhaseStats } from '../benchmarks/growth/steady-load.js';
import type { NodePlan } from './process-cluster.js';
import { pipeline } from './redis-replies.js';
import { RedisSocket, request } from './redis-socket.js';

const ACCOUNTS = 16;
const FILL_BYTES = 256 * 1024;
const FILLERS = 8;

export interface CheckedLoadOptions {
  readonly keys: number;
  readonly valueBytes: number;
  /** The number of clients that use strings. */
  readonly clients: number;
}

export class CheckedLoad {
  /** The wrong replies so far. */
  readonly violations: string[] = [];
  /** The longest wait in ms, by phase and kind of client. */
  readonly longestMs = new Map<string, number>();
  /** The requests that have succeeded so far. */
  answered = 0;
  private readonly options: CheckedLoadOptions;
  private readonly values: Values;
  /** How often each key has been overwritten, or -1 after a write whose outcome is unknown. */
  private readonly writes: Int32Array;
  private readonly phases: Phase[] = [];
  private running: Promise<unknown> = Promise.resolve();
  private isStopped = true;

  constructor(options: CheckedLoadOptions) {
    this.options = options;
    this.values = new Values(options.valueBytes);
    this.writes = new Int32Array(options.keys);
  }

  fill(nodes: readonly NodePlan[]): Promise<void> {
    return this.inBatches(nodes, async (client, numbers) => {
      await client.mset(numbers.map((n) => [keyOf(n), this.valueOf(n)] as const));
    });
  }

  /** Reads every key. Call it while the clients are stopped. */
  checkAll(nodes: readonly NodePlan[]): Promise<void> {
    return this.inBatches(nodes, async (client, numbers) => {
      const values = await client.mget(numbers.map(keyOf));
      numbers.forEach((n, i) => this.check(n, values[i]));
    });
  }

  start(nodes: readonly NodePlan[], phase: string): void {
    const { clients } = this.options;
    const redisOf = (i: number): string => nodes[i % nodes.length]?.redis ?? '';
    this.isStopped = false;
    this.enter(phase);
    const library = new DcacheClient({ endpoints: nodes.map(({ client }) => client), codec: bufferCodec });
    const strings = Array.from({ length: clients }, (_, i) =>
      i % 2 === 0 ? this.useLibrary(library, i) : this.useRedis(redisOf(i), i),
    );
    const others = [this.transfer(redisOf(0), 1), this.transfer(redisOf(1), 2), this.passJobs(redisOf(1), redisOf(2))];
    this.running = Promise.all([...strings, ...others]).finally(() => library.close());
  }

  /** Assigns the requests that start from now on to that phase. */
  enter(name: string): void {
    const [last, next] = [this.phases.at(-1), new Phase(name)];
    if (last !== undefined) last.endedAtMs = next.startedAtMs;
    this.phases.push(next);
  }

  async stop(): Promise<readonly PhaseStats[]> {
    const last = this.phases.at(-1);
    if (last !== undefined) last.endedAtMs = performance.now();
    this.isStopped = true;
    await this.running;
    return this.phases.splice(0).map((phase) => phase.figures());
  }

  private valueOf(n: number): Buffer {
    return this.values.of(n + 7_919 * (this.writes[n] ?? 0));
  }

  private check(n: number, value: Uint8Array | undefined): void {
    if (this.writes[n] === -1 || (value !== undefined && this.valueOf(n).equals(value))) return;
    this.violations.push(`${keyOf(n)} ${value ? 'has another value than' : 'lacks'} write ${this.writes[n]}`);
  }

  private async inBatches(
    nodes: readonly NodePlan[],
    work: (client: DcacheClient<Buffer>, numbers: readonly number[]) => Promise<void>,
  ): Promise<void> {
    const { keys, valueBytes } = this.options;
    const client = new DcacheClient({
      endpoints: nodes.map((node) => node.client),
      timeoutMs: 60_000,
      codec: bufferCodec,
    });
    const count = Math.ceil(FILL_BYTES / valueBytes);
    let next = 0;
    const lane = async (): Promise<void> => {
      for (let first = next; first < keys; first = next) {
        next += count;
        await work(
          client,
          Array.from({ length: Math.min(count, keys - first) }, (_, i) => first + i),
        );
      }
    };
    await Promise.all(Array.from({ length: FILLERS }, lane)).finally(() => client.close());
  }

  /** Repeats a request until `stop`, and counts it in the phase in which it began. */
  private async repeat(kind: string, send: () => Promise<void>): Promise<void> {
    while (!this.isStopped) {
      const [phase, startedAtMs] = [this.phases.at(-1), performance.now()];
      try {
        await send();
        this.answered++;
      } catch (error) {
        const reason = (error instanceof Error ? error.message : String(error)).slice(0, 100);
        phase?.failed.set(reason, (phase.failed.get(reason) ?? 0) + 1);
      }
      const [name, ms] = [`${phase?.name}, ${kind}`, performance.now() - startedAtMs];
      phase?.latencies.record(ms);
      if (ms > (this.longestMs.get(name) ?? 0)) this.longestMs.set(name, ms);
    }
  }

  private useStrings(
    index: number,
    get: (key: string) => Promise<Uint8Array | undefined>,
    set: (key: string, value: Buffer) => Promise<unknown>,
  ): Promise<void> {
    const { keys, clients } = this.options;
    const prng = new Prng(index + 1);
    return this.repeat('strings', async () => {
      const n = index + clients * prng.below(Math.floor(keys / clients));
      const writes = this.writes[n] ?? -1;
      if (writes < 0 || prng.chance(1, 2)) return this.check(n, await get(keyOf(n)));
      this.writes[n] = writes + 1;
      const value = this.valueOf(n);
      this.writes[n] = -1;
      await set(keyOf(n), value);
      this.writes[n] = writes + 1;
    });
  }

  private useLibrary(client: DcacheClient<Buffer>, index: number): Promise<void> {
    return this.useStrings(
      index,
      (key) => client.get(key),
      (key, value) => client.set(key, value),
    );
  }

  private async useRedis(address: string, index: number): Promise<void> {
    const socket = await RedisSocket.open(address);
    const ask = async (...words: (string | Buffer)[]): Promise<Buffer | undefined> => {
      socket.send(request(...words));
      const reply = await socket.reply();
      if (reply.startsWith('-')) throw new Error(reply.trim());
      return reply.startsWith('$-') ? undefined : Buffer.from(reply.slice(reply.indexOf('\n') + 1, -2), 'latin1');
    };
    await this.useStrings(
      index,
      (key) => ask('GET', key),
      (key, value) => ask('SET', key, value),
    ).finally(() => socket.close());
  }

  private async transfer(address: string, seed: number): Promise<void> {
    const socket = await RedisSocket.open(address);
    const prng = new Prng(seed);
    const accounts = Array.from({ length: ACCOUNTS }, (_, i) => `account:${i}`);
    await this.repeat('transactions', async () => {
      const moves = [`INCR ${prng.pick(accounts)}`, `DECR ${prng.pick(accounts)}`];
      const [, , , moved, amounts] = await pipeline(socket, ['MULTI', ...moves, 'EXEC', ['MGET', ...accounts]]);
      if (!Array.isArray(moved) || !Array.isArray(amounts)) throw new Error(`${String(moved)} ${String(amounts)}`);
      const sum = amounts.map(Number).reduce((a, b) => a + b);
      if (sum !== 0) this.violations.push(`the accounts add up to ${sum}`);
    }).finally(() => socket.close());
  }

  private async passJobs(producerAddress: string, consumerAddress: string): Promise<void> {
    const [producer, consumer] = [await RedisSocket.open(producerAddress), await RedisSocket.open(consumerAddress)];
    let job = 0;
    await this.repeat('jobs', async () => {
      const queue = `queue:${++job % ACCOUNTS}`;
      const [popped, pushed] = await Promise.all([
        consumer.ask('BLPOP', queue, '60'),
        producer.ask('RPUSH', queue, `${job}`),
      ]);
      for (const reply of [popped, pushed]) if (reply.startsWith('-')) throw new Error(reply.trim());
      if (!popped.endsWith(`\n${job}\r\n`)) this.violations.push(`job ${job} was popped as ${JSON.stringify(popped)}`);
    }).finally(() => [producer, consumer].forEach((socket) => socket.close()));
  }
}

function keyOf(n: number): string {
  return `checked:${n}`;
}
