/** Records a node's client requests for monitoring: their number, their latency and their keys. */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { type DcacheError, type ErrorCode, ERRORS, type GrpcStatusName } from '../../../base/errors.js';
import type { Metrics } from '../../../base/metrics.js';
import type { KvReply } from '../../../protocol/replies.js';
import { isWrite, type KvRequest } from '../../../protocol/requests.js';
import { countLookups, type LookupCounter } from './lookups.js';
import { SlowRequests } from './slow-requests.js';

/** The totals of the requests that clients sent to this node, whichever node executed them. */
export interface RequestTotals {
  readonly reads: number;
  readonly writes: number;
  /** The keys that were read and found, and those that were missing. */
  readonly hits: number;
  readonly misses: number;
  /** The number of failures that were not the client's fault. */
  readonly failures: number;
  readonly latencies: readonly number[];
}

/** The statuses of invalid, forbidden or cancelled requests, which are not failures of the cluster. */
const CLIENT_ERROR_STATUSES: ReadonlySet<GrpcStatusName> = new Set([
  ...(['INVALID_ARGUMENT', 'NOT_FOUND', 'FAILED_PRECONDITION', 'ALREADY_EXISTS'] as const),
  ...(['UNAUTHENTICATED', 'PERMISSION_DENIED', 'CANCELLED'] as const),
]);

export class Activity implements LookupCounter {
  readonly busyKeys: HotKeys;
  /** The first keys of the transactions that span hash slots. */
  readonly spanningKeys: HotKeys;
  readonly slowRequests = new SlowRequests();
  private readonly wallMs: () => number;
  private readonly hitCounter;
  private readonly missCounter;
  /** The requests since the node started. */
  allRequests = 0;
  /** The totals since the node started. */
  readonly totals = { writes: 0, peakBytes: 0 };
  /** The totals since the node started, or since `resetStatistics`. */
  readonly statistics = { hits: 0, misses: 0, expiredKeys: 0, evictedKeys: 0 };
  readonly metrics: Metrics;
  private reads = 0;
  private writes = 0;
  private hits = 0;
  private misses = 0;
  private failures = 0;
  private latencies = new Array<number>(LATENCY_BUCKETS).fill(0);

  constructor(metrics: Metrics, wallMs: () => number, random: () => number) {
    this.busyKeys = new HotKeys(random);
    this.spanningKeys = new HotKeys(random);
    this.wallMs = wallMs;
    this.metrics = metrics;
    this.hitCounter = metrics.counter('gets', { result: 'hit' });
    this.missCounter = metrics.counter('gets', { result: 'miss' });
  }

  /**
   * @param from The client's address. It is null for a Redis client, whose port counts lookups and fills the slow log by
   *   command, because a command may take several requests.
   */
  onReply(request: KvRequest, reply: KvReply, ms: number, from: string | null): void {
    if (from !== null) countLookups(this, request, reply);
    this.onAnswered(request, ms, 'OK', from);
  }

  /** Records the parts of a bulk set. The slow log gets only the first. */
  onSets(sets: readonly KvRequest[], code: ErrorCode | 'OK', ms: number, from: string | null): void {
    const { length } = sets;
    if (code !== 'OK' && !CLIENT_ERROR_STATUSES.has(ERRORS[code].grpcStatus)) this.failures += length;
    for (let i = 0; i < length; i++) this.onAnswered(sets[i]!, ms, code, i === 0 ? from : null);
  }

  onLookups(hits: number, misses: number): void {
    this.hits += hits;
    this.statistics.hits += hits;
    this.hitCounter.add(hits);
    this.misses += misses;
    this.statistics.misses += misses;
    this.missCounter.add(misses);
  }

  /** Leaves the metrics and the dashboard as they are, because their counters must not decrease. */
  resetStatistics(): void {
    const { statistics } = this;
    statistics.hits = statistics.misses = statistics.expiredKeys = statistics.evictedKeys = 0;
  }

  onFailure(request: KvRequest, error: DcacheError, ms: number, from: string | null): void {
    const { code } = error;
    if (from !== null) countLookups(this, request, error);
    if (!CLIENT_ERROR_STATUSES.has(ERRORS[code].grpcStatus)) this.failures++;
    this.onAnswered(request, ms, code, from);
  }

  /** Returns the totals since the previous call, and resets them. */
  takeTotals(): RequestTotals {
    const { reads, writes, hits, misses, failures, latencies } = this;
    this.reads = this.writes = this.hits = this.misses = this.failures = 0;
    this.latencies = new Array<number>(LATENCY_BUCKETS).fill(0);
    return { reads, writes, hits, misses, failures, latencies };
  }

  private onAnswered(request: KvRequest, ms: number, code: string, from: string | null): void {
    if (isWrite(request) && !(request.type === 'transaction' && request.script?.readsOnly === true)) {
      this.writes++;
      this.totals.writes++;
    } else this.reads++;
    this.allRequests++;
    const bucket = bucketOf(ms);
    this.latencies[bucket] = (this.latencies[bucket] ?? 0) + 1;
    this.busyKeys.onRequest(request);
    if (from === null || ms < this.slowRequests.thresholdMs) return;
    this.slowRequests.add({ atMs: this.wallMs(), ms, type: request.type, key: keyOf(request), code, from });
  }
}

/** Returns a request's first key, or an empty one if it has none. */
function keyOf(request: KvRequest): Uint8Array {
  switch (request.type) {
    case 'scan':
    case 'count':
    case 'flush':
      return EMPTY_BYTES;
    case 'transaction':
      return request.requests[0]?.key ?? request.unchanged[0]?.key ?? EMPTY_BYTES;
    default:
      return request.key;
  }
}

/** The number of latency buckets. The last one holds everything above 12 seconds. */
export const LATENCY_BUCKETS = 48;

/**
 * Returns the histogram bucket of a latency. Buckets grow exponentially from one microsecond, with two per doubling.
 * The counts of several nodes can be summed.
 */
export function bucketOf(ms: number): number {
  const microseconds = Math.max(1, Math.min(ms * 1000, 2 ** 30)) | 0;
  const power = 31 - Math.clz32(microseconds);
  const isUpperHalf = power > 0 && ((microseconds >>> (power - 1)) & 1) === 1;
  return Math.min(LATENCY_BUCKETS - 1, 2 * power + (isUpperHalf ? 1 : 0));
}

/** Returns the lower bound of a bucket, in ms. */
function startOf(bucket: number): number {
  return (2 ** (bucket >> 1) * (bucket % 2 === 0 ? 1 : 1.5)) / 1000;
}

/** Returns the latency in ms within which this share of requests completed, or undefined if there were none. */
export function percentile(counts: readonly number[], quantile: number): number | undefined {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total === 0) return undefined;
  let left = total * quantile;
  for (const [bucket, count] of counts.entries()) {
    if (count >= left) return startOf(bucket) + (startOf(bucket + 1) - startOf(bucket)) * (left / Math.max(1, count));
    left -= count;
  }
  return startOf(LATENCY_BUCKETS);
}

export function addCounts(all: readonly (readonly number[])[]): readonly number[] {
  const sum = new Array<number>(LATENCY_BUCKETS).fill(0);
  for (const counts of all) for (const [bucket, count] of counts.entries()) sum[bucket] = (sum[bucket] ?? 0) + count;
  return sum;
}

export interface HotKey {
  readonly key: Uint8Array;
  /** The approximate number of requests in the last complete window. */
  readonly requests: number;
}

const MAX_COUNTERS = 256;
/**
 * Within a window, this many requests are all sampled. At twice as many, every second one is sampled on average, and so
 * on.
 */
const UNSAMPLED_REQUESTS = 1_000;
const MAX_SAMPLE_INTERVAL = 64;
/** The keys of a larger request are sampled too. */
const MAX_KEYS_PER_SAMPLE = 64;
/** Longer keys are truncated to this length. */
const MAX_KEY_BYTES = 1_024;

/**
 * Finds the keys that get the most requests. The sampling rate falls as requests increase, down to one in 64, and only
 * frequent keys keep their counters: 256 counters find every key that has more than one use in 256 (Misra and
 * Gries). A sampled request counts for each of its keys.
 */
export class HotKeys {
  private readonly random: () => number;
  private counters = new Map<string, number>();
  private requests = 0;
  /** The current sampling interval: one in this many requests is sampled. */
  private sampleInterval = 1;
  /** The number of requests until the next sample. */
  private left = 1;
  private last: readonly HotKey[] = [];

  /**
   * @param random Returns a number in [0, 1). Sampling is random so that it cannot miss a client with a fixed request
   *   pattern.
   */
  constructor(random: () => number) {
    this.random = random;
  }

  onRequest(request: KvRequest): void {
    this.requests++;
    if (--this.left > 0) return;
    if (request.type !== 'transaction' || request.requests.length === 0) this.sample([keyOf(request)]);
    else this.sample(request.script?.namedKeys ?? request.requests.map(({ key }) => key));
  }

  /** Works like `onRequest`, for a request with these keys. */
  onKeys(keys: readonly Uint8Array[]): void {
    this.requests++;
    if (--this.left <= 0) this.sample(keys);
  }

  private sample(keys: readonly Uint8Array[]): void {
    const stride = Math.ceil(keys.length / MAX_KEYS_PER_SAMPLE);
    for (let i = stride > 1 ? Math.floor(this.random() * stride) : 0; i < keys.length; i += stride)
      if (keys[i]!.length > 0) this.count(keys[i]!, stride * this.sampleInterval);
    this.sampleInterval = Math.min(MAX_SAMPLE_INTERVAL, Math.ceil((this.requests + 1) / UNSAMPLED_REQUESTS));
    this.left = 1 + Math.floor(this.random() * (2 * this.sampleInterval - 1));
  }

  /** The hot keys of the last complete window, hottest first. */
  get busiest(): readonly HotKey[] {
    return this.last;
  }

  /**
   * Ends the current window.
   * @param max The number of keys to keep from it.
   */
  rotate(max: number): void {
    this.last = [...this.counters]
      .sort(([, a], [, b]) => b - a)
      .slice(0, max)
      .map(([key, requests]) => ({ key: fromLatin1(key), requests }));
    this.counters = new Map();
    this.requests = 0;
    this.sampleInterval = this.left = 1;
  }

  private count(key: Uint8Array, weight: number): void {
    const name = toLatin1(key.length > MAX_KEY_BYTES ? key.subarray(0, MAX_KEY_BYTES) : key);
    const known = this.counters.get(name);
    if (known !== undefined || this.counters.size < MAX_COUNTERS) {
      this.counters.set(name, (known ?? 0) + weight);
      return;
    }
    for (const [other, count] of this.counters) {
      if (count <= weight) this.counters.delete(other);
      else this.counters.set(other, count - weight);
    }
  }
}
