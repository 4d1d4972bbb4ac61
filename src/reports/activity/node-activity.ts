/** What a node tells of its work in the last day, and what several nodes come to together. Pure. */
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { shownName } from '../../store/databases.js';
import type { LargeValue } from '../../store/segments/largest-values.js';
import type { AuthContext } from '../../service/access.js';
import { totalResidentBytes } from '../resident.js';
import type { ClusterEvent } from './cluster-events.js';
import type { ConnectedClients } from './connected-clients.js';
import { addCounts, type HotKey, percentile, type RequestTotals } from './activity.js';
import type { SlowRequest } from './slow-requests.js';

/** A few seconds of a node. */
export interface ActivitySample extends RequestTotals {
  /** In ms since 1970. */
  readonly endMs: number;
  readonly lengthMs: number;
  /** Values ended to make room. */
  readonly evictions: number;
  /** How late the main thread was at most, about. */
  readonly lateMs: number;
  /** At its end; 0 from a node of release 0.2.0. */
  readonly keys: number;
  readonly bytes: number;
  /** Undefined from a node of an earlier release. */
  readonly residentBytes?: number | undefined;
}

export interface NodeActivity {
  readonly nodeId: string;
  /** When it was told, by the clock that all other times are of, in ms since 1970. */
  readonly nowMs: number;
  /** The oldest first. */
  readonly samples: readonly ActivitySample[];
  /** The newest first. */
  readonly slow: readonly SlowRequest[];
  /** Of the last minute that was full. */
  readonly busiest: readonly HotKey[];
  readonly largest: readonly LargeValue[];
  /** Other nodes are not counted. */
  readonly clients: readonly ConnectedClients[];
  /** The newest first. */
  readonly events: readonly ClusterEvent[];
}

/** The same by another clock, which shows `nowMs` now. */
export function byClock(nowMs: number, activity: NodeActivity): NodeActivity {
  const ahead = nowMs - activity.nowMs;
  return {
    ...activity,
    nowMs,
    samples: activity.samples.map((sample) => ({ ...sample, endMs: sample.endMs + ahead })),
    slow: activity.slow.map((request) => ({ ...request, atMs: request.atMs + ahead })),
    events: activity.events.map((event) => ({ ...event, atMs: event.atMs + ahead })),
  };
}

/** A moment of the whole cluster, or of one node. */
export interface Moment {
  readonly endMs: number;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  readonly failuresPerSecond: number;
  readonly evictionsPerSecond: number;
  /** 0 to 1; null without gets. */
  readonly hitRate: number | null;
  /** Null without requests. */
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  readonly lateMs: number;
  readonly keys: number;
  readonly bytes: number;
  /** Null if a node does not report it. */
  readonly residentBytes: number | null;
}

/** @param samples of one span of time, of one node or several */
export function momentOf(endMs: number, samples: readonly ActivitySample[]): Moment {
  const rate = (of: (sample: ActivitySample) => number): number =>
    samples.reduce((sum, sample) => sum + (1000 * of(sample)) / Math.max(1, sample.lengthMs), 0);
  const [hits, misses] = [rate(({ hits: count }) => count), rate(({ misses: count }) => count)];
  const latencies = addCounts(samples.map((sample) => sample.latencies));
  return {
    endMs,
    readsPerSecond: rate(({ reads }) => reads),
    writesPerSecond: rate(({ writes }) => writes),
    failuresPerSecond: rate(({ failures }) => failures),
    evictionsPerSecond: rate(({ evictions }) => evictions),
    hitRate: hits + misses === 0 ? null : hits / (hits + misses),
    p50Ms: percentile(latencies, 0.5) ?? null,
    p99Ms: percentile(latencies, 0.99) ?? null,
    lateMs: Math.max(0, ...samples.map((sample) => sample.lateMs)),
    keys: samples.reduce((sum, { keys }) => sum + keys, 0),
    bytes: samples.reduce((sum, { bytes }) => sum + bytes, 0),
    residentBytes: totalResidentBytes(samples),
  };
}

/** Of a node that has not told of a moment yet what it held just before is counted. */
const MISSED_SPANS = 3;

/** The cluster as a whole, moment by moment. Each node takes a sample in each span. @param isCopied whether every node has all keys */
export function momentsOf(nodes: readonly NodeActivity[], spanMs: number, isCopied = false): readonly Moment[] {
  const spans = new Map<number, Map<string, ActivitySample>>();
  for (const { nodeId, samples } of nodes) {
    for (const sample of samples) {
      const span = Math.round(sample.endMs / spanMs);
      spans.set(span, (spans.get(span) ?? new Map<string, ActivitySample>()).set(nodeId, sample));
    }
  }
  const latest = new Map<string, ActivitySample>();
  return [...spans]
    .sort(([a], [b]) => a - b)
    .map(([span, samples]) => {
      for (const [nodeId, sample] of samples) latest.set(nodeId, sample);
      const sinceMs = (span - MISSED_SPANS) * spanMs;
      const known = [...latest.values()].filter(({ endMs, lengthMs }) => endMs + lengthMs > sinceMs);
      const keys = known.map((sample) => sample.keys);
      return {
        ...momentOf(span * spanMs, [...samples.values()]),
        keys: isCopied ? Math.max(...keys) : keys.reduce((sum, one) => sum + one, 0),
        bytes: known.reduce((sum, { bytes }) => sum + bytes, 0),
        residentBytes: totalResidentBytes(known),
      };
    });
}

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Samples of earlier hours are of so long. */
const LONG_SPAN_MS = 300_000;
const MOST_LATE_MS = 2_000;

/** A day of them: those that are older than an hour are put together, by the same times at all nodes. @param samples the oldest first */
export function keptSamples(samples: readonly ActivitySample[], nowMs: number): readonly ActivitySample[] {
  const isOld = ({ endMs }: ActivitySample): boolean => spanOf(endMs) * LONG_SPAN_MS <= nowMs - HOUR_MS;
  const spans = new Map<number, ActivitySample[]>();
  for (const sample of samples) {
    if (!isOld(sample)) break;
    if (sample.endMs <= nowMs - DAY_MS) continue;
    const span = spanOf(sample.endMs);
    spans.set(span, [...(spans.get(span) ?? []), sample]);
  }
  return [...[...spans.values()].map(together), ...samples.filter((sample) => !isOld(sample))];
}

/** A sample that ends with a span belongs to it, though it was taken a little late. */
const spanOf = (endMs: number): number => Math.ceil((endMs - MOST_LATE_MS) / LONG_SPAN_MS);

function together(samples: readonly ActivitySample[]): ActivitySample {
  const last = samples.at(-1);
  assert(last !== undefined, 'there is a sample in each span');
  if (samples.length === 1) return last;
  const sum = (of: (sample: ActivitySample) => number): number => samples.reduce((all, sample) => all + of(sample), 0);
  return {
    ...last,
    lengthMs: sum(({ lengthMs }) => lengthMs),
    reads: sum(({ reads }) => reads),
    writes: sum(({ writes }) => writes),
    hits: sum(({ hits }) => hits),
    misses: sum(({ misses }) => misses),
    failures: sum(({ failures }) => failures),
    evictions: sum(({ evictions }) => evictions),
    latencies: addCounts(samples.map(({ latencies }) => latencies)),
    lateMs: Math.max(...samples.map(({ lateMs }) => lateMs)),
  };
}

/** The same keys of several nodes added up, the busiest first. */
export function hottestOf(nodes: readonly NodeActivity[]): readonly HotKey[] {
  const sums = new Map<string, HotKey>();
  for (const { key, requests } of nodes.flatMap(({ busiest }) => busiest)) {
    const name = toLatin1(key);
    sums.set(name, { key, requests: requests + (sums.get(name)?.requests ?? 0) });
  }
  return [...sums.values()].sort((a, b) => b.requests - a.requests);
}

/** Each once: in raft mode every node has them all. */
export function largestOf(nodes: readonly NodeActivity[]): readonly LargeValue[] {
  const values = new Map(nodes.flatMap(({ largest }) => largest).map((value) => [toLatin1(value.key), value]));
  return [...values.values()].sort((a, b) => b.valueBytes - a.valueBytes);
}

export function slowestFirst(nodes: readonly NodeActivity[]): readonly (SlowRequest & { readonly nodeId: string })[] {
  return nodes
    .flatMap(({ nodeId, slow }) => slow.map((request) => ({ ...request, nodeId })))
    .sort((a, b) => b.atMs - a.atMs);
}

/**
 * What somebody may know of the activity of a node: numbers all, keys only those that he may read.
 *
 * @param authContext undefined while nobody knows who may what
 */
export function visibleTo(authContext: AuthContext | undefined, activity: NodeActivity): NodeActivity {
  const { slow, busiest, largest } = activity;
  const known = new Set(authContext?.visible(slow));
  const visible = <Entry extends { readonly key: Uint8Array }>(entries: readonly Entry[]): readonly Entry[] =>
    (authContext?.visible(entries) ?? []).map((entry) => ({ ...entry, key: shownName(entry.key) }));
  return {
    ...activity,
    slow: slow.map((request) => ({ ...request, key: known.has(request) ? shownName(request.key) : EMPTY_BYTES })),
    busiest: visible(busiest),
    largest: visible(largest),
  };
}
