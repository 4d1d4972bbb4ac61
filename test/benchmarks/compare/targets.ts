/** Loads a system through a client library, as one application would, or through the load generator. */
import { type Cluster, Redis } from 'ioredis';
import { reasonOf } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import { runLanes } from '../../../src/bench/measure/load.js';
import { sampleClients } from '../../../src/bench/measure/rounds.js';
import type { Generator } from '../redis/generator.js';
import type { Lap, LapResult } from '../redis/lap.js';
import type { Operation } from '../redis/request-batch.js';
import type { System } from '../redis/systems.js';

/** `lanes` senders, each of which sends `depth` requests at once and waits for their replies. */
export interface Load {
  readonly operation: Operation;
  readonly lanes: number;
  readonly depth: number;
}

/** A system together with the client that loads it. */
export interface Target {
  readonly name: string;
  /** Sets each key once. */
  fill(): Promise<void>;
  run(load: Load, random: NonNullable<Lap['random']>): Promise<LapResult>;
}

interface TargetOptions {
  readonly keys: number;
  readonly valueBytes: number;
  readonly signal: AbortSignal;
}

const FILL: Load = { operation: 'set', lanes: 50, depth: 1 };
/** A new cluster still moves its primaries, and the load generator does not retry a failed SET. */
const MAX_FILLS = 5;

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

export function clientTarget(name: string, send: Send, pids: readonly number[], options: TargetOptions): Target {
  const { keys, valueBytes, signal } = options;
  const value = Buffer.alloc(valueBytes, 'v');
  const fill = (): Promise<void> => {
    let sent = 0;
    return runLanes({ lanes: FILL.lanes, until: () => sent >= keys }, () => send('set', [`key:${sent++}`], value));
  };
  const run: Target['run'] = async ({ operation, lanes, depth }, { seed, ms }) => {
    const prng = new Prng(seed);
    const nextKeys = (): string[] => Array.from({ length: depth }, () => `key:${prng.below(keys)}`);
    const sample = await sampleClients(pids, { lanes, depth, ms, signal }, () => send(operation, nextKeys(), value));
    return { ...sample, failed: 0, failure: '' };
  };
  return { name, fill, run };
}

export function generatorTarget(generator: Generator, system: System, options: TargetOptions): Target {
  const { keys, valueBytes, signal } = options;
  const { name, endpoints, pids, replicas } = system;
  const run = ({ operation, lanes, depth }: Load, random?: Lap['random']): Promise<LapResult> => {
    const shape = { operation, valueBytes, replicas };
    const lap = { endpoints, pids, shape, connections: lanes, depth, keys, random };
    return generator.run(lap, signal).catch((cause: unknown) => {
      throw new Error(`${name}: ${reasonOf(cause)}${system.lastOutput()}`, { cause });
    });
  };
  const fill = async (): Promise<void> => {
    for (let attempt = 1; ; attempt++) {
      const { failed, failure } = await run(FILL);
      if (failed === 0) return;
      if (attempt === MAX_FILLS) throw new Error(`${name} has failed ${failed} of its first SETs: ${failure}`);
    }
  };
  return { name, fill, run };
}
