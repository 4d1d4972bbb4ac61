/**
 * Forecasts the CPU time and the traffic of a workload in ecc mode and on Valkey, from the unit costs. Pure.
 *
 * `npm run bench -- forecast` compares the result with real clusters.
 */
import type { Code } from '../../core/cluster/code-layout.js';
import { type EntrySize, requestCostsOf, storedSizeOf } from './pricing.js';
import {
  BATCH_KEYS,
  BATCH_US,
  DISK_TRAFFIC,
  HOP,
  IDLE_NODE,
  JOURNAL_COST,
  MEASURED_COPIES,
  MEASURED_KEY_BYTES,
  type SystemName,
  UNIT_COSTS,
} from './unit-costs.js';
import { crossingShare, placedCrossingShare } from './zones.js';

/** Requests per second. */
export type Rates = Readonly<Record<'reads' | 'writes' | 'mgets' | 'msets' | 'scripts', number>>;
export const NO_REQUESTS: Rates = { reads: 0, writes: 0, mgets: 0, msets: 0, scripts: 0 };

/** A cluster client sends each request to the key's primary. At a plain port, most requests take a hop to it. */
export const CLIENT_KINDS = ['cluster', 'plain'] as const;
export type ClientKind = (typeof CLIENT_KINDS)[number];

export interface Workload extends EntrySize {
  readonly rates: Rates;
  readonly clients: ClientKind;
  /** Whether dcache writes a journal. Valkey is assumed to have no append-only file. */
  readonly hasJournal: boolean;
  /** The share of the reads that a cache in the client answers, in dcache and in Valkey alike. The default is 0. */
  readonly nearHitRatio?: number;
}

const KIB = 1024;

export const totalRateOf = (rates: Rates): number => Object.values(rates).reduce((sum, rate) => sum + rate, 0);

export function scaledRates({ reads, writes, mgets, msets, scripts }: Rates, by: number): Rates {
  return { reads: reads * by, writes: writes * by, mgets: mgets * by, msets: msets * by, scripts: scripts * by };
}

export const writtenKeys = ({ writes, msets }: Rates): number => writes + BATCH_KEYS * msets;

/** Returns the rates of the requests that reach a server. */
function servedRates({ rates, nearHitRatio = 0 }: Workload): Rates {
  return { ...rates, reads: rates.reads * (1 - nearHitRatio), mgets: rates.mgets * (1 - nearHitRatio) };
}

/** Returns the bytes per second that reads carry between clients and servers. */
export function readBytes(workload: Workload): number {
  const { reads, mgets } = servedRates(workload);
  return (reads + BATCH_KEYS * mgets) * (workload.valueBytes + HOP.bytes);
}

/** Returns the factor by which the journal raises the CPU time of a write. Each doubling of the size adds the same. */
function journalFactorOf({ hasJournal, valueBytes }: Workload): number {
  if (!hasJournal) return 1;
  const { small, smallBytes, large, largeBytes } = JOURNAL_COST;
  const share = Math.log(Math.max(1, valueBytes / smallBytes)) / Math.log(largeBytes / smallBytes);
  return small + Math.min(1, share) * (large - small);
}

/** Returns the cores that the requests keep busy on this many copies of each key. */
function coresOf(system: SystemName, workload: Workload, copies: number): number {
  const { valueBytes, clients } = workload;
  const rates = servedRates(workload);
  const { getUs, setUs } = requestCostsOf(system, workload, UNIT_COSTS);
  const small = requestCostsOf(
    system,
    { ...workload, valueBytes: Math.min(valueBytes, KIB), storedShare: 1 },
    UNIT_COSTS,
  );
  const { mget, mset, script } = BATCH_US[system];
  const reads = rates.reads * getUs + rates.mgets * (mget + BATCH_KEYS * Math.max(0, getUs - small.getUs));
  const writes = rates.writes * setUs + rates.msets * (mset + BATCH_KEYS * Math.max(0, setUs - small.setUs));
  // Batches and scripts were measured at a plain port, so they include their hops.
  const hopUs = system === 'dcache' && clients === 'plain' ? HOP.us + (HOP.usPerKib * valueBytes) / KIB : 0;
  const hops = (rates.reads + rates.writes) * hopUs;
  const writeFactor = ((system === 'dcache' ? journalFactorOf(workload) : 1) * copies) / MEASURED_COPIES;
  return (reads + writes * writeFactor + rates.scripts * script + hops) / 1e6;
}

/** Returns the cores that all nodes together keep busy. */
export function busyCores(workload: Workload, { m }: Code, nodes: number): number {
  return coresOf('dcache', workload, m + 1) + nodes * IDLE_NODE.cores;
}

/** Returns the part of `busyCores` that falls on the primaries of the keys. */
export function primaryCores(workload: Workload): number {
  return coresOf('dcache', { ...workload, clients: 'cluster' }, 1);
}

/** Returns the bytes per second that the writes send to this many replicas or parity holders. */
function replicatedBytes(system: SystemName, workload: Workload, replicas: number): number {
  const { setBytes } = requestCostsOf(system, workload, UNIT_COSTS);
  return (writtenKeys(workload.rates) * setBytes * replicas) / (MEASURED_COPIES - 1);
}

/** Returns the bytes per second that all disks together read and write. */
function diskTrafficBytes(workload: Workload, { m }: Code): number {
  if (!workload.hasJournal) return 0;
  const { journalPerMember, readPerParity, writtenPerParity } = DISK_TRAFFIC;
  const storedBytes = writtenKeys(workload.rates) * (MEASURED_KEY_BYTES + storedSizeOf('dcache', workload));
  return storedBytes * ((m + 1) * journalPerMember + m * (readPerParity + writtenPerParity));
}

/** Returns the share of the traffic between any two members that goes to another machine or zone. */
function peerShare(members: number, domains: number): number {
  return members === 1 ? 0 : (crossingShare(members, domains) * members) / (members - 1);
}

/** Traffic is in bytes per second. */
export interface ValkeyLoad {
  readonly busyCores: number;
  readonly zoneBytes: number;
}

export function forecastValkey(workload: Workload, replicas: number, zones: number): ValkeyLoad {
  return {
    busyCores: coresOf('valkey', workload, replicas + 1),
    zoneBytes: Math.round(replicatedBytes('valkey', workload, replicas) * peerShare(replicas + 1, zones)),
  };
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
  /** What the disk of each machine reads and writes, for the journal and the parity. */
  readonly diskTrafficBytes: number;
}

export function forecastLoad(
  workload: Workload,
  code: Code,
  { machines, workers, zones }: Readonly<Record<'machines' | 'workers' | 'zones', number>>,
): LoadForecast {
  const { rates, valueBytes, clients } = workload;
  const { k, m } = code;
  const requestBytes = writtenKeys(rates) * (valueBytes + HOP.bytes) + readBytes(workload);
  const hopBytes = clients === 'plain' ? requestBytes : 0;
  const copyBytes = replicatedBytes('dcache', workload, m);
  const nodes = machines * workers;
  const furtherNodes = Math.max(0, nodes - IDLE_NODE.nodes);
  const idleBytes = nodes * (IDLE_NODE.bytesPerSecond + furtherNodes * IDLE_NODE.bytesPerFurtherNode);
  const bytesBetween = (domains: number, copyShare: number): number =>
    Math.round(
      hopBytes * crossingShare(machines, domains) + copyBytes * copyShare + idleBytes * peerShare(k + m, domains),
    );
  const valkey = forecastValkey(workload, m, zones);
  return {
    busyCores: busyCores(workload, code, nodes),
    valkeyBusyCores: valkey.busyCores,
    networkBytes: bytesBetween(machines, 1),
    zoneBytes: bytesBetween(zones, placedCrossingShare(code, machines, zones)),
    valkeyZoneBytes: valkey.zoneBytes,
    clientZoneBytes: Math.round(requestBytes * (1 - 1 / zones)),
    diskTrafficBytes: Math.round(diskTrafficBytes(workload, code) / machines),
  };
}
