/** What a node notes about the requests of its clients, for whoever looks at the cluster: how many, how fast, which keys. */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { type ErrorCode, ERRORS, type GrpcStatusName } from '../../base/errors.js';
import type { Metrics } from '../../base/metrics.js';
import { isWrite, type KvReply, type KvRequest } from '../../store/requests.js';
import { SLOW_MS, SlowRequests } from './slow-requests.js';

/** Of requests that clients have sent to this node, whoever carried them out. */
export interface RequestTotals {
  readonly reads: number;
  readonly writes: number;
  /** Of the gets. */
  readonly hits: number;
  readonly misses: number;
  /** For what is not the client's fault. */
  readonly failures: number;
  readonly latencies: readonly number[];
}

/** Asked for what cannot be, or may not, or given up: nothing of the cluster has failed. */
const FAULTS_OF_CLIENTS: ReadonlySet<GrpcStatusName> = new Set([
  ...(['INVALID_ARGUMENT', 'NOT_FOUND', 'FAILED_PRECONDITION', 'ALREADY_EXISTS'] as const),
  ...(['UNAUTHENTICATED', 'PERMISSION_DENIED', 'CANCELLED'] as const),
]);

export class Activity {
  readonly busyKeys: HotKeys;
  readonly slowRequests = new SlowRequests();
  private readonly wallMs: () => number;
  private readonly hitCounter;
  private readonly missCounter;
  /** Since the node was started. */
  allHits = 0;
  allMisses = 0;
  private reads = 0;
  private writes = 0;
  private hits = 0;
  private misses = 0;
  private failures = 0;
  private latencies = new Array<number>(LATENCY_BUCKETS).fill(0);

  constructor(metrics: Metrics, wallMs: () => number, random: () => number) {
    this.busyKeys = new HotKeys(random);
    this.wallMs = wallMs;
    this.hitCounter = metrics.counter('gets', { result: 'hit' });
    this.missCounter = metrics.counter('gets', { result: 'miss' });
  }

  /** @param from the address of the client */
  onReply(request: KvRequest, reply: KvReply, ms: number, from: string): void {
    if (reply.type === 'pinned' || (reply.type === 'get' && reply.value !== null)) {
      this.hits++;
      this.allHits++;
      this.hitCounter.add();
    } else if (reply.type === 'get') {
      this.misses++;
      this.allMisses++;
      this.missCounter.add();
    }
    this.onAnswered(request, ms, 'OK', from);
  }

  onFailure(request: KvRequest, code: ErrorCode, ms: number, from: string): void {
    if (!FAULTS_OF_CLIENTS.has(ERRORS[code].grpcStatus)) this.failures++;
    this.onAnswered(request, ms, code, from);
  }

  /** Since the last time that it was asked. */
  takeTotals(): RequestTotals {
    const { reads, writes, hits, misses, failures, latencies } = this;
    this.reads = this.writes = this.hits = this.misses = this.failures = 0;
    this.latencies = new Array<number>(LATENCY_BUCKETS).fill(0);
    return { reads, writes, hits, misses, failures, latencies };
  }

  private onAnswered(request: KvRequest, ms: number, code: string, from: string): void {
    if (isWrite(request)) this.writes++;
    else this.reads++;
    const bucket = bucketOf(ms);
    this.latencies[bucket] = (this.latencies[bucket] ?? 0) + 1;
    this.busyKeys.onRequest(request);
    if (ms < SLOW_MS) return;
    this.slowRequests.add({ atMs: this.wallMs(), ms, type: request.type, key: keyOf(request), code, from });
  }
}

/** The first one; empty where it is about none. */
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

/** The last one has everything above 12 seconds. */
export const LATENCY_BUCKETS = 48;

/** How long requests took is counted in buckets that grow with the time: two to each doubling, from a microsecond on. Counts of several nodes add up. */
export function bucketOf(ms: number): number {
  const microseconds = Math.max(1, Math.min(ms * 1000, 2 ** 30)) | 0;
  const power = 31 - Math.clz32(microseconds);
  const isUpperHalf = power > 0 && ((microseconds >>> (power - 1)) & 1) === 1;
  return Math.min(LATENCY_BUCKETS - 1, 2 * power + (isUpperHalf ? 1 : 0));
}

/** Where a bucket begins, in ms. */
function startOf(bucket: number): number {
  return (2 ** (bucket >> 1) * (bucket % 2 === 0 ? 1 : 1.5)) / 1000;
}

/** Within which time so large a share of the requests was answered, in ms; undefined when there was none. */
export function percentile(counts: readonly number[], share: number): number | undefined {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total === 0) return undefined;
  let left = total * share;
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
  /** Of the requests of the last window that was full, about. */
  readonly requests: number;
}

const MOST_COUNTERS = 256;
/** Of a window: so many are all looked at, of twice as many every other one, on average, and so on. */
const ALL_UP_TO = 1_000;
const MOST_GAP = 64;
/** Told of a longer key. */
const LONGEST_KEY_BYTES = 1_024;

/**
 * Which keys get the most requests. The more requests there are, the fewer are looked at, down to one in 64, and of the keys only those are counted on
 * that come up often: with 256 counters every key is found that gets more than one request in 256 (Misra and Gries).
 */
export class HotKeys {
  private readonly random: () => number;
  private counters = new Map<string, number>();
  private requests = 0;
  /** One in so many is looked at now. */
  private gap = 1;
  /** Requests until the next one that is. */
  private left = 1;
  private last: readonly HotKey[] = [];

  /** @param random from 0 to below 1: whoever sends in a fixed rhythm is not to fall between the looks */
  constructor(random: () => number) {
    this.random = random;
  }

  onRequest(request: KvRequest): void {
    this.requests++;
    if (--this.left > 0) return;
    const key = keyOf(request);
    if (key.length > 0) this.count(key, this.gap);
    this.gap = Math.min(MOST_GAP, Math.ceil((this.requests + 1) / ALL_UP_TO));
    this.left = 1 + Math.floor(this.random() * (2 * this.gap - 1));
  }

  /** Of the last full window, the busiest first. */
  get busiest(): readonly HotKey[] {
    return this.last;
  }

  /** The window is full. @param most so many keys are kept of it */
  turn(most: number): void {
    this.last = [...this.counters]
      .sort(([, a], [, b]) => b - a)
      .slice(0, most)
      .map(([key, requests]) => ({ key: fromLatin1(key), requests }));
    this.counters = new Map();
    this.requests = 0;
    this.gap = this.left = 1;
  }

  private count(key: Uint8Array, weight: number): void {
    const name = toLatin1(key.length > LONGEST_KEY_BYTES ? key.subarray(0, LONGEST_KEY_BYTES) : key);
    const known = this.counters.get(name);
    if (known !== undefined || this.counters.size < MOST_COUNTERS) {
      this.counters.set(name, (known ?? 0) + weight);
      return;
    }
    for (const [other, count] of this.counters) {
      if (count <= weight) this.counters.delete(other);
      else this.counters.set(other, count - weight);
    }
  }
}
