/**
 * Builds a cluster overview for the on-call operator from the report of all nodes and their recent activity. Each
 * node's web dashboard and `dcache top` both show it. It is plain data, with strings that can be displayed as they are.
 * Pure.
 */
import { formatLine } from '../../../base/bytes.js';
import { sanitizeText } from '../../../base/sanitize-text.js';
import type { JobReport } from '../../../base/scheduling/jobs.js';
import type { MapReport } from '../../../core/cluster/map/map-report.js';
import { recoveryState } from '../../../core/recovery/recovery-state.js';
import { type ClusterEvent, mergeEvents } from '../activity/cluster-events.js';
import { type Connected, type ConnectedClients, countClients } from '../activity/connected-clients.js';
import {
  hottestOf,
  largestOf,
  dataPointOf,
  dataPointsOf,
  slowestFirst,
  type DataPoint,
  type NodeActivity,
  type NodeSamples,
  type SummedDataPoint,
} from '../activity/node-activity.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';
import { totalResidentBytes } from '../resident.js';
import { findingsOf, type Finding } from './findings.js';
import { healthOf, isServing, type HealthState } from './health.js';
import { assignmentOf } from './node-positions.js';
import { parityDiskBytesOf } from './parity.js';
import { describeReshape, reshapePercent } from './reshape-status.js';
import { recoveryLines, summary, describeUnassigned } from './sentences.js';
import { writableShareOf } from './writable-memory.js';

export interface Overview {
  /** The time of the overview, in ms since the Unix epoch. */
  readonly atMs: number;
  readonly mode: string;
  readonly serves: boolean;
  readonly health: HealthState;
  readonly summary: string;
  /** The problems, worst first, with the commands that address them. */
  readonly findings: readonly Finding[];
  readonly recovery: readonly string[];
  /** The unfinished background jobs of all nodes. */
  readonly jobs: readonly (JobReport & { readonly nodeId: string })[];
  /** The running reshape, if any. */
  readonly reshape?: { readonly text: string; readonly percent: number } | undefined;
  readonly now: DataPoint;
  /** The totals over all nodes. */
  readonly total: Total;
  readonly nodes: readonly NodeOverview[];
  /** In ecc mode, the primaries and holders of each group. */
  readonly groups: readonly GroupOverview[];
  /** The timeline of the whole cluster. */
  readonly timeline: Timeline;
  readonly busiest: readonly { readonly key: string; readonly share: number; readonly perSecond: number }[];
  /** The first keys of frequent cross-partition transactions, which would gain from a hash tag. */
  readonly spanning: readonly { readonly key: string; readonly perSecond: number }[];
  readonly largest: readonly { readonly key: string; readonly bytes: number }[];
  readonly slow: readonly SlowOverview[];
  readonly clients: readonly ClientOverview[];
  /** The recent events, newest first. */
  readonly events: readonly ClusterEvent[];
}

export interface Total {
  readonly keys: number;
  readonly bytes: number;
  readonly parityDiskBytes: number;
  readonly savedBytes: number;
  /** The sum over the nodes that are up, or null if one of them does not report it. */
  readonly residentBytes: number | null;
  /** The memory limit and the free memory, which are 0 without a limit. */
  readonly capBytes: number;
  readonly freeBytes: number;
  /** That of the fullest node. */
  readonly writableShare: number | null;
}

export interface ClientOverview extends ConnectedClients {
  /** The names of the nodes to which these clients are connected. */
  readonly nodes: readonly string[];
}

export interface NodeOverview {
  readonly nodeId: string;
  readonly up: boolean;
  readonly role: string;
  readonly notServing: string;
  /** Whether the node would serve if more of the others were up. */
  readonly isShortOfNodes: boolean;
  readonly clientAddress: string;
  readonly httpAddress: string;
  readonly version: string;
  readonly uptimeMs: number;
  readonly keys: number;
  readonly bytes: number;
  readonly bytesFor: Readonly<Record<string, number>>;
  /** The parity shards that are on disk, and so not part of `bytes`. */
  readonly parityDiskBytes: number;
  /** What compression saves, or null if the node is down or does not report it. */
  readonly savedBytes: number | null;
  /** The resident memory, or null if the node is down or does not report it. */
  readonly residentBytes: number | null;
  readonly capBytes: number;
  readonly freeBytes: number;
  /** The share of its capacity that new data can still take, or null if it has no limit or does not report it. */
  readonly writableShare: number | null;
  /** The number of partitions for which the node is primary, and of groups in which it is in sync. */
  readonly leads: number;
  readonly holds: number;
  readonly answerMs: number;
  readonly leastAnswerMs: number;
  readonly latency?: NodeReport['latency'];
  readonly suspect?: NodeReport['suspect'];
  /** The current figures, or undefined if the node is down. */
  readonly now: DataPoint | undefined;
  readonly timeline: Timeline;
}

export interface GroupOverview {
  readonly id: number;
  readonly positions: readonly {
    readonly holder: string;
    /** Either data or parity. */
    readonly role: string;
    /** One of in-sync, joining and out. */
    readonly state: string;
    /** The partition's primary. Empty at parity positions, and while there is none. */
    readonly primary: string;
  }[];
}

/** Columns of numbers rounded to three digits, with null where there is no value. */
export type Timeline = Readonly<Record<TimelineColumn, readonly (number | null)[]>>;

export type TimelineColumn = keyof DataPoint;

export interface SlowOverview {
  readonly nodeId: string;
  readonly atMs: number;
  readonly ms: number;
  readonly type: string;
  /** The request's key, or empty if it has none or it may not be shown. */
  readonly key: string;
  readonly code: string;
  /** The client's address, followed by its name if it has one. */
  readonly client: string;
}

/** The interval at which nodes take samples. */
export const SPAN_MS = 5_000;
/** The age up to which a sample counts as current. */
const NOW_MS = 3 * SPAN_MS;
/** Keys with a smaller share of the requests are not listed as hot. */
const MIN_SHARE = 0.01;
/** The minimum request rate of a hot key. With almost no traffic, every key would otherwise qualify. */
const MIN_PER_SECOND = 1;
/** The number of spans over which hot keys are counted. */
export const HOT_KEY_SPANS = 4;
const MAX_ROWS = 20;
/** The longest key shown, in characters. A longer one would push the figures out of view. */
const MAX_KEY_LENGTH = 120;
/** The recent history: a minute, plus the span in which it begins. */
export const RECENT_MS = 60_000 + 2 * SPAN_MS;

/**
 * @param activity The activity of the nodes that report it, with only the keys that may be shown.
 * @param whole Completes the commands in a text (typed-commands.ts).
 * @param history The samples for the timelines, which may include those of nodes that are down.
 */
export function overviewOf(
  report: ClusterReport,
  activity: readonly NodeActivity[],
  atMs: number,
  whole: (text: string) => string = (text) => text,
  history: readonly NodeSamples[] = activity,
): Overview {
  const busiest = hottestOf(activity).slice(0, MAX_ROWS);
  const now = currentOf(activity, atMs);
  const perSecond = now.readsPerSecond + now.writesPerSecond;
  const nodes = report.nodes.map((node) => nodeOverview(node, report, activity, history, atMs));
  const busy = busiest
    .map(({ key, requests }) => {
      const rate = (1000 * requests) / (HOT_KEY_SPANS * SPAN_MS);
      return { key: displayKey(key), perSecond: rate, share: rate / Math.max(perSecond, rate) };
    })
    .filter(({ share, perSecond: rate }) => share >= MIN_SHARE && rate >= MIN_PER_SECOND);
  return {
    atMs,
    mode: report.mode,
    serves: isServing(report),
    health: healthOf(report),
    summary: whole(summary(report)),
    findings: findingsOf(report, recoveryState(report, new Map()), busy).map((finding) => ({
      ...finding,
      toDo: finding.toDo.map((sentence) => whole(sentence)),
    })),
    recovery: [...recoveryLines(report.nodes), ...describeUnassigned(report)].map((line) => whole(line)),
    jobs: report.nodes.flatMap(({ nodeId, jobs = [] }) => jobs.map((job) => ({ nodeId, ...job }))),
    reshape: report.map?.reshape && {
      text: whole(describeReshape(report) ?? ''),
      percent: reshapePercent(report.map.reshape),
    },
    now,
    total: totalOf(report),
    nodes,
    groups: groupsOf(report.map),
    timeline: timelineOf(dataPointsOf(history, SPAN_MS, report.mode === 'raft'), SUMS),
    busiest: busy,
    spanning: hottestOf(activity, 'spanning')
      .slice(0, MAX_ROWS)
      .map(({ key, requests }) => ({ key: displayKey(key), perSecond: (1000 * requests) / (HOT_KEY_SPANS * SPAN_MS) })),
    largest: largestOf(activity)
      .slice(0, MAX_ROWS)
      .map(({ key, valueBytes }) => ({ key: displayKey(key), bytes: valueBytes })),
    slow: slowestFirst(activity)
      .slice(0, MAX_ROWS)
      .map(({ key, nodeId, atMs: answeredAtMs, ms, type, code, from, clientName }) => {
        const client = sanitizeText(clientName ? `${from} ${clientName}` : from, MAX_KEY_LENGTH);
        return { nodeId, atMs: answeredAtMs, ms, type, code, client, key: key.length === 0 ? '' : displayKey(key) };
      }),
    clients: clientsOf(activity).slice(0, MAX_ROWS),
    events: mergeEvents(activity.map(({ events }) => events)).slice(0, MAX_ROWS),
  };
}

const displayKey = (key: Uint8Array): string => sanitizeText(formatLine(key), MAX_KEY_LENGTH);

function totalOf({ nodes, mode }: ClusterReport): Total {
  const sum = (of: (node: NodeReport) => number): number => nodes.reduce((all, node) => all + of(node), 0);
  return {
    // In raft mode every node has all keys.
    keys: mode === 'raft' ? Math.max(0, ...nodes.map(({ keys }) => keys)) : sum(({ keys }) => keys),
    bytes: sum(({ bytes }) => bytes),
    parityDiskBytes: sum(parityDiskBytesOf),
    savedBytes: sum(({ compression }) => compression?.savedBytes ?? 0),
    residentBytes: totalResidentBytes(nodes.filter(({ up }) => up)),
    capBytes: sum(({ capBytes }) => capBytes),
    freeBytes: sum(({ freeBytes }) => freeBytes),
    writableShare: writableShareOf(nodes),
  };
}

/** Merges the clients with the same machine, protocol and user on several nodes into one row. */
function clientsOf(activity: readonly NodeActivity[]): readonly ClientOverview[] {
  const isSame = (a: Connected, b: Connected): boolean =>
    a.from === b.from && a.protocol === b.protocol && a.user === b.user;
  return countClients(activity.flatMap(({ clients }) => clients)).map((client) => ({
    ...client,
    nodes: activity.filter(({ clients }) => clients.some((one) => isSame(one, client))).map(({ nodeId }) => nodeId),
  }));
}

function nodeOverview(
  node: NodeReport,
  report: ClusterReport,
  activity: readonly NodeActivity[],
  history: readonly NodeSamples[],
  atMs: number,
): NodeOverview {
  const { nodeId, up, role, notServing, clientAddress, httpAddress, version, uptimeMs } = node;
  const { keys, bytes, bytesFor, capBytes, freeBytes, answerMs, leastAnswerMs } = node;
  const { primaryCount: leads, held: holds } = assignmentOf(report, nodeId);
  const own = activity.filter((other) => other.nodeId === nodeId);
  return {
    nodeId,
    up,
    role,
    notServing,
    clientAddress,
    httpAddress,
    version,
    uptimeMs,
    keys,
    bytes,
    bytesFor,
    parityDiskBytes: parityDiskBytesOf(node),
    capBytes,
    freeBytes,
    writableShare: writableShareOf([node]),
    answerMs,
    leastAnswerMs,
    latency: node.latency,
    suspect: node.suspect,
    leads,
    holds,
    savedBytes: node.compression?.savedBytes ?? null,
    residentBytes: node.residentBytes ?? null,
    isShortOfNodes: up && notServing !== '' && node.reachable < node.needed,
    now: own.length === 0 ? undefined : currentOf(own, atMs),
    timeline: timelineOf(
      dataPointsOf(
        history.filter((other) => other.nodeId === nodeId),
        SPAN_MS,
      ),
    ),
  };
}

/** Aggregates each node's latest sample from the last few seconds, by the nodes' clocks. */
function currentOf(activity: readonly NodeActivity[], atMs: number): DataPoint {
  const latest = activity.flatMap(({ samples }) => samples.at(-1) ?? []);
  return dataPointOf(
    atMs,
    latest.filter(({ endMs }) => endMs > atMs - NOW_MS),
  );
}

const SUMS: readonly TimelineColumn[] = [
  'readsPerSecond',
  'writesPerSecond',
  'failuresPerSecond',
  'evictionsPerSecond',
  'keys',
  'bytes',
  'residentBytes',
];

/** @param sums The columns that have a gap where a node's samples are lost. */
function timelineOf(points: readonly SummedDataPoint[], sums: readonly TimelineColumn[] = []): Timeline {
  const column = (name: TimelineColumn): (number | null)[] =>
    points.map((point) => {
      const isTooLow = point.isPartial || (name === 'keys' && point.isFailingOver);
      return isTooLow && sums.includes(name) ? null : rounded(point[name], name);
    });
  return {
    endMs: column('endMs'),
    readsPerSecond: column('readsPerSecond'),
    writesPerSecond: column('writesPerSecond'),
    failuresPerSecond: column('failuresPerSecond'),
    evictionsPerSecond: column('evictionsPerSecond'),
    hitRate: column('hitRate'),
    p50Ms: column('p50Ms'),
    p99Ms: column('p99Ms'),
    lateMs: column('lateMs'),
    keys: column('keys'),
    bytes: column('bytes'),
    residentBytes: column('residentBytes'),
  };
}

function rounded(value: number | null, name: TimelineColumn): number | null {
  return value === null || name === 'endMs' ? value : Number(value.toPrecision(3));
}

function groupsOf(map: MapReport | undefined): readonly GroupOverview[] {
  return (map?.groups ?? []).map(({ id, positions }) => ({
    id,
    positions: positions.map(({ holder, role, state, primary }) => ({ holder, role, state, primary })),
  }));
}
