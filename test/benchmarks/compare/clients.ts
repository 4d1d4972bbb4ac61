/** Loads a system as one application would: through a client library, on one connection per node. */
import { type Cluster, Redis } from 'ioredis';
import { Prng } from '../../../src/base/prng.js';
import { Latencies } from '../../../src/bench/measure/latencies.js';
import { runLanes } from '../../../src/bench/measure/load.js';
import { cpuSecondsOf } from '../../../src/bench/measure/proc.js';
import type { Operation } from '../redis/request-batch.js';
import type { Target } from './rounds.js';

/** Sends one request per key at once, and resolves when all are answered. */
type Send = (operation: Operation, keys: readonly string[], value: Buffer) => Promise<unknown>;

interface Client {
  set(key: string, value: Buffer): Promise<unknown>;
  get(key: string): Promise<unknown>;
}

export function sendEach(client: Client): Send {
  return (operation, keys, value) =>
    Promise.all(keys.map((key) => (operation === 'set' ? client.set(key, value) : client.get(key))));
}

/** @param replicas The number of replicas that each batch of SETs waits for. */
export function sendByIoredis(client: Redis | Cluster, replicas = 0): Send {
  client.on('error', () => undefined); // The requests reject.
  const each = sendEach({ set: (key, value) => client.set(key, value), get: (key) => client.getBuffer(key) });
  return async (operation, keys, value) => {
    const waits = operation === 'set' && replicas > 0;
    // A cluster client's pipeline must stay on one node, so applications send single requests instead.
    if (!(client instanceof Redis) || (keys.length === 1 && !waits)) return each(operation, keys, value);
    const pipeline = client.pipeline();
    for (const key of keys) void (operation === 'set' ? pipeline.set(key, value) : pipeline.getBuffer(key));
    if (waits) void pipeline.call('WAIT', replicas, 0);
    for (const [error] of (await pipeline.exec()) ?? []) if (error) throw error;
    return undefined;
  };
}

export function runOf(send: Send, pids: readonly number[], keys: number, valueBytes: number): Target['run'] {
  const value = Buffer.alloc(valueBytes, 'v');
  return async ({ operation, lanes, depth }, random) => {
    const [prng, latencies] = [new Prng(random?.seed ?? 0), new Latencies()];
    const [startedAtMs, systemBefore, ownBefore] = [performance.now(), cpuSecondsOf(pids), process.cpuUsage()];
    let sent = 0;
    const until = (): boolean => (random === undefined ? sent >= keys : performance.now() - startedAtMs >= random.ms);
    await runLanes({ lanes, until }, async () => {
      const batch = Array.from({ length: depth }, (_, i) => `key:${random ? prng.below(keys) : sent + i}`);
      const sentAtMs = performance.now();
      sent += depth;
      await send(operation, batch, value);
      latencies.record(performance.now() - sentAtMs);
    });
    const { user, system } = process.cpuUsage(ownBefore);
    return {
      answered: sent,
      failed: 0,
      failure: '',
      seconds: (performance.now() - startedAtMs) / 1000,
      p50Ms: latencies.at(50),
      p99Ms: latencies.at(99),
      systemCpuSeconds: cpuSecondsOf(pids) - systemBefore,
      generatorCpuSeconds: (user + system) / 1e6,
    };
  };
}
