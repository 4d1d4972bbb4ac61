/** Runs Redis clients that continuously write and read a random mix of typical cache data. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { Prng } from '../../../src/base/prng.js';
import { runLanes } from '../../../src/bench/measure/load.js';

const PIPELINE_DEPTH = 8;
const MAX_STRING_BYTES = 1_500;
const LARGE_BYTES = [50_000, 200_000, 1_000_000] as const;
/** The number of hashes as a share of all keys, and their maximum number of fields. */
const HASHES_SHARE = 1 / 20;
const FIELDS = 50;
const COUNT_SCRIPT = `local n = redis.call('incr', KEYS[1]); redis.call('pexpire', KEYS[1], ARGV[1]); return n`;

type Pipeline = ReturnType<Redis['pipeline']>;

export class FullCacheLoad {
  readonly errors: Record<string, number> = {};
  private readonly keys: number;
  private readonly running: Promise<void>;
  private isOver = false;
  private done = 0;

  /** @param rate The maximum number of requests per second. */
  constructor(clients: readonly Redis[], keys: number, rate: number) {
    this.keys = keys;
    const prngs = clients.map((_, i) => new Prng(i + 1));
    for (const client of clients) client.on('error', (error: Error) => this.note(error));
    const loop = { lanes: clients.length, until: () => this.isOver };
    const intervalMs = (1_000 * PIPELINE_DEPTH * clients.length) / rate;
    this.running = runLanes(loop, async (lane) => {
      await Promise.all([this.send(clients[lane]!, prngs[lane]!), intervalMs > 0 && sleep(intervalMs)]);
    });
  }

  /** Requests that were answered since the last call. */
  takeDone(): number {
    const { done } = this;
    this.done = 0;
    return done;
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await this.running;
  }

  private async send(client: Redis, prng: Prng): Promise<void> {
    const pipeline = client.pipeline();
    for (let i = 0; i < PIPELINE_DEPTH; i++) this.add(pipeline, prng);
    const replies = await pipeline.exec().catch((error: unknown) => {
      this.note(error as Error);
      return null;
    });
    for (const [error] of replies ?? []) {
      if (error === null) this.done++;
      else this.note(error);
    }
  }

  private note({ message }: Error): void {
    const start = message.slice(0, 60);
    this.errors[start] = (this.errors[start] ?? 0) + 1;
  }

  private add(pipeline: Pipeline, prng: Prng): void {
    const number = prng.below(this.keys);
    const hash = `hash:${prng.below(this.keys * HASHES_SHARE)}`;
    const kind = prng.below(10_000);
    if (kind < 4_500) pipeline.get(`key:${number}`);
    else if (kind < 7_000) pipeline.set(`key:${number}`, 'v'.repeat(prng.below(MAX_STRING_BYTES)));
    else if (kind < 7_500)
      pipeline.set(`key:${number}`, 'v'.repeat(prng.below(MAX_STRING_BYTES)), 'PX', prng.between(1_000, 600_000));
    else if (kind < 9_000) pipeline.hset(hash, `field:${prng.below(FIELDS)}`, 'f'.repeat(prng.below(80)));
    else if (kind < 9_300) pipeline.hgetall(hash);
    else if (kind < 9_600) pipeline.eval(COUNT_SCRIPT, 1, `count:${number}`, 60_000);
    else if (kind < 9_998) pipeline.del(`key:${number}`);
    else pipeline.set(`large:${number}`, 'l'.repeat(prng.pick(LARGE_BYTES)));
  }
}
