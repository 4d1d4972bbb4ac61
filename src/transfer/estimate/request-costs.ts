/**
 * Forecasts the CPU time and the traffic of requests at the plain Redis ports of ecc mode. Pure.
 *
 * The constants are the figures of docs/reference/performance.md and docs/operations/sizing.md, for five nodes with
 * RS(3,2) and for Valkey with two replicas. `npm run bench -- forecast` compares the result with real clusters.
 */
import type { Code } from '../../core/cluster/code-layout.js';
import { crossingShare } from './zones.js';

/** Requests per second. */
export type Rates = Readonly<Record<'reads' | 'writes' | 'mgets' | 'msets' | 'scripts', number>>;
export const NO_REQUESTS: Rates = { reads: 0, writes: 0, mgets: 0, msets: 0, scripts: 0 };

export interface Workload {
  readonly rates: Rates;
  readonly valueBytes: number;
  /** The share of a value that remains after compression. */
  readonly storedShare: number;
}

const KIB = 1024;
const SIZES = [KIB, 16 * KIB, 128 * KIB, 2048 * KIB] as const;
/** A figure for each of `SIZES`. */
type BySize = readonly [number, number, number, number];

/** The CPU time of all servers per request, in microseconds. */
interface CpuCosts {
  readonly read: BySize;
  readonly write: BySize;
  readonly mget: number;
  readonly mset: number;
  readonly script: number;
}

const DCACHE: CpuCosts = {
  read: [112, 198, 552, 9_405],
  write: [581, 2_094, 7_241, 85_273],
  mget: 502,
  mset: 5_236,
  script: 996,
};
const VALKEY: CpuCosts = { read: [21, 27, 84, 792], write: [58, 94, 430, 6_833], mget: 33, mset: 131, script: 77 };
const MEASURED_COPIES = 3;
/** A server's statistics do not say how many keys an MGET or MSET has. This many were measured. */
export const BATCH_KEYS = 10;
const COMPRESSED_READ_FACTOR: BySize = [1.1, 1.1, 1.9, 1.9];
const COMPRESSED_WRITE_FACTOR = 1.4;
/** The store leaves values as they are unless they shrink to this share. */
const COMPRESSED_SHARE = 0.9;
const IDLE_CORES_PER_NODE = 0.04;

/** The bytes beside the value in a forwarded request with its reply, in a log entry, and in Valkey's replication. */
const OVERHEAD_BYTES = { request: 24, entry: 88, valkey: 36 };
/**
 * The bytes that each parity holder gets per byte of uniformly random overwrites, because cleaning moves other records
 * and updates their parity. They are from `npm run bench -- forecast`, whose nodes are as full as is advised, and the last
 * from `sizes`.
 */
const WRITE_AMPLIFICATION: BySize = [5, 4.2, 2.6, 1.9];
const IDLE_BYTES_PER_NODE = 5_800;

/** Interpolates between the measured sizes, and takes the nearest figure outside them. */
function atSize(figures: BySize, bytes: number): number {
  let [fromBytes, from] = [0, figures[0]];
  for (const i of [0, 1, 2, 3] as const) {
    if (bytes <= SIZES[i]) return from + ((figures[i] - from) * (bytes - fromBytes)) / (SIZES[i] - fromBytes);
    [fromBytes, from] = [SIZES[i], figures[i]];
  }
  return from;
}

function coresOf(costs: CpuCosts, { rates, valueBytes, storedShare }: Workload, copies: number): number {
  const microsecondsOf = (single: BySize, singles: number, batch: number, batches: number): number => {
    const each = atSize(single, valueBytes) * Math.max(1, valueBytes / SIZES[3]);
    return singles * each + batches * (batch + BATCH_KEYS * (each - single[0]));
  };
  let reads = microsecondsOf(costs.read, rates.reads, costs.mget, rates.mgets);
  let writes = microsecondsOf(costs.write, rates.writes, costs.mset, rates.msets);
  if (storedShare < COMPRESSED_SHARE) {
    reads *= atSize(COMPRESSED_READ_FACTOR, valueBytes);
    writes *= COMPRESSED_WRITE_FACTOR;
  }
  return (reads + (writes * copies) / MEASURED_COPIES + rates.scripts * costs.script) / 1e6;
}

/** Returns the cores that all nodes together keep busy. */
export function busyCores(workload: Workload, { m }: Code, nodes: number): number {
  return coresOf(DCACHE, workload, m + 1) + nodes * IDLE_CORES_PER_NODE;
}

/** The cost of a workload, and its cost on Valkey with m replicas. Traffic is in bytes per second. */
export interface LoadForecast {
  readonly busyCores: number;
  readonly valkeyBusyCores: number;
  /** The traffic between machines, and the part of it that crosses zones. */
  readonly networkBytes: number;
  readonly zoneBytes: number;
  readonly valkeyZoneBytes: number;
  /** What clients in all zones add to the traffic between zones, if they do not prefer a server in their own. */
  readonly clientZoneBytes: number;
}

export function forecastLoad(
  workload: Workload,
  code: Code,
  { machines, workers, zones }: Readonly<Record<'machines' | 'workers' | 'zones', number>>,
): LoadForecast {
  const { rates, valueBytes, storedShare } = workload;
  const { k, m } = code;
  const writes = rates.writes + BATCH_KEYS * rates.msets;
  const requestBytes = (writes + rates.reads + BATCH_KEYS * rates.mgets) * (valueBytes + OVERHEAD_BYTES.request);
  const loggedBytes =
    writes * (valueBytes * storedShare + OVERHEAD_BYTES.entry) * atSize(WRITE_AMPLIFICATION, valueBytes);
  const peerBytes = m * loggedBytes + machines * workers * IDLE_BYTES_PER_NODE;
  const peerShare = (members: number, domains: number): number =>
    members === 1 ? 0 : (crossingShare(members, domains) * members) / (members - 1);
  const bytesBetween = (domains: number): number =>
    Math.round(requestBytes * crossingShare(machines, domains) + peerBytes * peerShare(k + m, domains));
  return {
    busyCores: busyCores(workload, code, machines * workers),
    valkeyBusyCores: coresOf(VALKEY, { ...workload, storedShare: 1 }, m + 1),
    networkBytes: bytesBetween(machines),
    zoneBytes: bytesBetween(zones),
    valkeyZoneBytes: Math.round(writes * m * (valueBytes + OVERHEAD_BYTES.valkey) * peerShare(m + 1, zones)),
    clientZoneBytes: Math.round(requestBytes * (1 - 1 / zones)),
  };
}
