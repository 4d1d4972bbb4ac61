/** Runs one lap of load on one system: a given number of connections, spread over its endpoints, for a given time. */
import { Prng } from '../../../src/base/prng.js';
import { Latencies } from '../../../src/bench/measure/latencies.js';
import { type Sample, sampleDuring } from '../../../src/bench/measure/rounds.js';
import { Lane, type Endpoint, type KeySource, type Tally } from './lane.js';
import { type Mix, MixedRequests } from './mixed-requests.js';
import { RequestBatch, type RequestShape } from './request-batch.js';

export interface Lap {
  readonly endpoints: readonly Endpoint[];
  /** The system's processes. */
  readonly pids: readonly number[];
  readonly shape: RequestShape | Mix;
  readonly connections: number;
  /** Requests that a connection sends at once. */
  readonly depth: number;
  /** Keys are numbered from 0 to one less. */
  readonly keys: number;
  /** Uses random keys from this seed for this long. If it is undefined, each key is used once, in order. */
  readonly random: { readonly seed: number; readonly ms: number } | undefined;
  /** Requests per second over all connections. The default is a closed loop. */
  readonly rate?: number | undefined;
}

export type LapResult = Sample & Pick<Tally, 'failed' | 'failure'>;

/** Longer than a WAIT may take. */
const IDLE_TIMEOUT_MS = 15_000;
const READ_BYTES = 256 * 1024;

/** Rejects when a connection fails or closes, on a protocol error, or when no reply arrives for 15 s. */
export async function runLap(lap: Lap): Promise<LapResult> {
  const { endpoints, pids, shape, connections, depth, keys, random, rate } = lap;
  const tally: Tally = { answered: 0, failed: 0, failure: '', latencies: new Latencies() };
  const sourceOf = (own: readonly number[] | undefined): KeySource => {
    const count = own?.length ?? keys;
    const source = random === undefined ? sequentialKeys(count) : randomKeys(count, random.seed, random.ms);
    return own === undefined ? source : { ...source, next: () => own[source.next()] ?? 0 };
  };
  const common = sourceOf(undefined);
  const sources = endpoints.map(({ keys: own }) => (own === undefined ? common : sourceOf(own)));
  const buffer = Buffer.alloc(READ_BYTES);
  const lanes = Array.from({ length: connections }, (_, i) => {
    const endpoint = endpoints[i % endpoints.length] ?? { host: '127.0.0.1', port: 0 };
    const requests =
      'operation' in shape
        ? new RequestBatch(shape, depth)
        : new MixedRequests(shape, depth, (random?.seed ?? 0) * connections + i);
    const nextDueMs = rate === undefined ? undefined : schedule((1000 * depth * connections) / rate, i / connections);
    const source = sources[i % endpoints.length] ?? common;
    return new Lane({ endpoint, requests, depth, buffer, keys: source, tally, nextDueMs });
  });
  try {
    await Promise.all(lanes.map(({ connected }) => connected));
    const load = (): Promise<void> => withIdleTimeout(tally, Promise.all(lanes.map((lane) => lane.run())));
    const sample = await sampleDuring(pids, tally, load);
    return { ...sample, failed: tally.failed, failure: tally.failure };
  } finally {
    for (const lane of lanes) lane.close();
  }
}

/** Returns evenly spaced times, starting at the first call. @param phase The share of an interval by which they are delayed. */
function schedule(intervalMs: number, phase: number): () => number {
  let dueMs: number | undefined;
  return () => (dueMs = dueMs === undefined ? performance.now() + phase * intervalMs : dueMs + intervalMs);
}

function sequentialKeys(keys: number): KeySource {
  let drawn = 0;
  return { next: () => drawn++ % keys, isOver: () => drawn >= keys };
}

/** The time counts from the first key on. */
function randomKeys(keys: number, seed: number, ms: number): KeySource {
  const prng = new Prng(seed);
  let endsAtMs: number | undefined;
  return {
    next: () => {
      endsAtMs ??= performance.now() + ms;
      return prng.below(keys);
    },
    isOver: (nowMs) => nowMs >= (endsAtMs ?? Infinity),
  };
}

async function withIdleTimeout(tally: Tally, work: Promise<unknown>): Promise<void> {
  let before = 0;
  let onTimeout: (error: Error) => void = () => undefined;
  const timeout = new Promise<never>((_, reject) => (onTimeout = reject));
  const watch = setInterval(() => {
    const replied = tally.answered + tally.failed;
    if (replied === before) onTimeout(new Error(`no reply for ${IDLE_TIMEOUT_MS / 1000} s`));
    before = replied;
  }, IDLE_TIMEOUT_MS);
  try {
    await Promise.race([timeout, work]);
  } finally {
    clearInterval(watch);
  }
}
