/** Defines a node's activity report for the last day, and aggregates the reports of several nodes. Pure. */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { displayName } from '../../../protocol/databases.js';
import type { LargeValue } from '../../../core/store/segments/largest-values.js';
import { totalResidentBytes } from '../resident.js';
import { addCounts, type HotKey, percentile, type RequestTotals } from './activity.js';
import type { ClusterEvent } from './cluster-events.js';
import type { ConnectedClients } from './connected-clients.js';
import type { EvictionReport } from './evicted-keys.js';
import type { SlowRequest } from './slow-requests.js';

/** A node's activity during a few seconds. */
export interface ActivitySample extends RequestTotals {
  /** The end of the sample, in ms since the Unix epoch. */
  readonly endMs: number;
  readonly lengthMs: number;
  /** The number of values evicted to free memory. */
  readonly evictions: number;
  /** The longest sampled event-loop lag of the main thread. */
  readonly lateMs: number;
  /** The keys and bytes held at the end of the sample. */
  readonly keys: number;
  readonly bytes: number;
  /** The resident memory of the process. */
  readonly residentBytes?: number | undefined;
  /** A lower bound on the number of nodes that were up. */
  readonly nodesUp?: number | undefined;
  /** Whether a partition had no serving primary, so that no node has counted its keys. */
  readonly isFailingOver?: boolean | undefined;
}

export interface NodeActivity {
  readonly nodeId: string;
  /** When the report was made, in ms since the Unix epoch, on the clock of all its other times. */
  readonly nowMs: number;
  /** The samples, oldest first. */
  readonly samples: readonly ActivitySample[];
  /** The slow requests, newest first. */
  readonly slow: readonly SlowRequest[];
  /** The hot keys of the last complete window. */
  readonly busiest: readonly HotKey[];
  /** The first keys of the transactions that spanned hash slots in that window. */
  readonly spanning: readonly HotKey[];
  readonly largest: readonly LargeValue[];
  /** The connected clients, excluding other nodes. */
  readonly clients: readonly ConnectedClients[];
  /** The cluster events, newest first. */
  readonly events: readonly ClusterEvent[];
  readonly evicted?: EvictionReport | undefined;
}

/** Shifts a report's times to another clock, which currently reads `nowMs`. */
export function shiftToClock(nowMs: number, activity: NodeActivity): NodeActivity {
  const ahead = nowMs - activity.nowMs;
  return {
    ...activity,
    nowMs,
    samples: activity.samples.map((sample) => ({ ...sample, endMs: sample.endMs + ahead })),
    slow: activity.slow.map((request) => ({ ...request, atMs: request.atMs + ahead })),
    events: activity.events.map((event) => ({ ...event, atMs: event.atMs + ahead })),
  };
}

/** The figures of the whole cluster or of one node at one point in time. */
export interface DataPoint {
  readonly endMs: number;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  readonly failuresPerSecond: number;
  readonly evictionsPerSecond: number;
  /** The hit rate from 0 to 1, or null if there were no gets. */
  readonly hitRate: number | null;
  /** The latency percentiles, or null if there were no requests. */
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  readonly lateMs: number;
  readonly keys: number;
  readonly bytes: number;
  /** The resident memory, or null if a node does not report it. */
  readonly residentBytes: number | null;
}

/** @param samples The samples of one time span, from one node or several. */
export function dataPointOf(endMs: number, samples: readonly ActivitySample[]): DataPoint {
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

export type NodeSamples = Pick<NodeActivity, 'nodeId' | 'samples'>;

export interface SummedDataPoint extends DataPoint {
  /** Whether the samples of a node that was up are lost, so that the sums are too low. */
  readonly isPartial: boolean;
  /** Whether some keys were not counted. */
  readonly isFailingOver: boolean;
}

/** Keeps the samples that nodes have reported, so that their history outlives them. */
export class SampleHistory {
  private readonly byNode = new Map<string, readonly ActivitySample[]>();

  /** Adds reports, and returns all known samples after `sinceMs`. */
  merge(reports: readonly NodeSamples[], sinceMs: number, nowMs: number): readonly NodeSamples[] {
    for (const { nodeId, samples } of reports) {
      const [first] = samples;
      // The times of one sample differ slightly between reports.
      const fromMs =
        first === undefined ? Infinity : first.endMs - first.lengthMs + Math.min(MAX_DELAY_MS, first.lengthMs / 2);
      this.byNode.set(nodeId, [...(this.byNode.get(nodeId) ?? []).filter(({ endMs }) => endMs < fromMs), ...samples]);
    }
    for (const [nodeId, samples] of this.byNode) {
      const retained = downsample(samples, nowMs);
      if (retained.length === 0) this.byNode.delete(nodeId);
      else this.byNode.set(nodeId, retained);
    }
    return [...this.byNode].map(([nodeId, samples]) => ({
      nodeId,
      samples: samples.filter(({ endMs }) => endMs > sinceMs),
    }));
  }
}

/** If a node has not reported a span yet, what it held up to this many spans earlier is counted. */
const MISSED_SPANS = 3;

/**
 * Aggregates the whole cluster span by span. Each node takes one sample per span.
 * @param isCopied Whether every node holds all keys.
 */
export function dataPointsOf(
  nodes: readonly NodeSamples[],
  spanMs: number,
  isCopied = false,
): readonly SummedDataPoint[] {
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
      const counts = [...samples.values()].flatMap(({ nodesUp }) => nodesUp ?? []);
      const nodesUp = counts.length === 0 ? 0 : Math.min(...counts);
      // The keys of a node that is down have been taken over, and must not count twice.
      if (samples.size === nodesUp) for (const nodeId of latest.keys()) if (!samples.has(nodeId)) latest.delete(nodeId);
      const sinceMs = (span - MISSED_SPANS) * spanMs;
      const known = [...latest.values()].filter(({ endMs, lengthMs }) => endMs + lengthMs > sinceMs);
      const keys = known.map((sample) => sample.keys);
      return {
        ...dataPointOf(span * spanMs, [...samples.values()]),
        keys: isCopied ? Math.max(...keys) : keys.reduce((sum, one) => sum + one, 0),
        bytes: known.reduce((sum, { bytes }) => sum + bytes, 0),
        residentBytes: totalResidentBytes(known),
        isPartial: known.length < nodesUp,
        isFailingOver: known.some(({ isFailingOver }) => isFailingOver === true),
      };
    });
}

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** The length of the samples that are older than an hour. */
const LONG_SPAN_MS = 300_000;
const MAX_DELAY_MS = 2_000;

/**
 * Keeps a day of samples, merging those older than an hour at the same boundaries on all nodes.
 * @param samples The samples, oldest first.
 */
export function downsample(samples: readonly ActivitySample[], nowMs: number): readonly ActivitySample[] {
  const isOld = ({ endMs }: ActivitySample): boolean => spanOf(endMs) * LONG_SPAN_MS <= nowMs - HOUR_MS;
  const spans = new Map<number, ActivitySample[]>();
  for (const sample of samples) {
    if (!isOld(sample)) break;
    if (sample.endMs <= nowMs - DAY_MS) continue;
    const span = spanOf(sample.endMs);
    spans.set(span, [...(spans.get(span) ?? []), sample]);
  }
  return [...[...spans.values()].map(mergeSamples), ...samples.filter((sample) => !isOld(sample))];
}

/** Returns a sample's span. A sample that ends with a span belongs to it, even if it was taken slightly late. */
const spanOf = (endMs: number): number => Math.ceil((endMs - MAX_DELAY_MS) / LONG_SPAN_MS);

function mergeSamples(samples: readonly ActivitySample[]): ActivitySample {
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

/** Sums the hot keys of several nodes, and returns them hottest first. */
export function hottestOf(nodes: readonly NodeActivity[], list: 'busiest' | 'spanning' = 'busiest'): readonly HotKey[] {
  const sums = new Map<string, HotKey>();
  for (const { key, requests } of nodes.flatMap((node) => node[list])) {
    const name = toLatin1(key);
    sums.set(name, { key, requests: requests + (sums.get(name)?.requests ?? 0) });
  }
  return [...sums.values()].sort((a, b) => b.requests - a.requests);
}

/** Returns the largest values without duplicates, since in raft mode every node has all of them. */
export function largestOf(nodes: readonly NodeActivity[]): readonly LargeValue[] {
  const values = new Map(nodes.flatMap(({ largest }) => largest).map((value) => [toLatin1(value.key), value]));
  return [...values.values()].sort((a, b) => b.valueBytes - a.valueBytes);
}

export function slowestFirst(nodes: readonly NodeActivity[]): readonly (SlowRequest & { readonly nodeId: string })[] {
  return nodes
    .flatMap(({ nodeId, slow }) => slow.map((request) => ({ ...request, nodeId })))
    .sort((a, b) => b.atMs - a.atMs);
}

/** The part of a user's `AuthContext` that omits the keys which it may not read. */
export interface KeyFilter {
  visible<Entry extends { readonly key: Uint8Array }>(entries: readonly Entry[]): readonly Entry[];
}

/**
 * Filters a node's activity for a user, who sees all figures but only the keys that it may read.
 * @param authContext Undefined while the users are not yet known.
 */
export function visibleTo(authContext: KeyFilter | undefined, activity: NodeActivity): NodeActivity {
  const { slow, busiest, spanning, largest, evicted } = activity;
  const known = new Set(authContext?.visible(slow));
  const visible = <Entry extends { readonly key: Uint8Array }>(entries: readonly Entry[]): readonly Entry[] =>
    (authContext?.visible(entries) ?? []).map((entry) => ({ ...entry, key: displayName(entry.key) }));
  return {
    ...activity,
    slow: slow.map((request) => ({ ...request, key: known.has(request) ? displayName(request.key) : EMPTY_BYTES })),
    busiest: visible(busiest),
    spanning: visible(spanning),
    largest: visible(largest),
    evicted: evicted && { ...evicted, named: visible(evicted.named) },
  };
}
