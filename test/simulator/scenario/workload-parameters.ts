/**
 * Draws the sizes of the workloads, and the operations of the history. As with faults, each run omits some kinds of requests, so that the remaining ones are
 * explored more deeply.
 */
import type { Draw } from './draw.js';

/** The shares of the kinds of writes. A kind with 0 does not occur. */
export interface WriteMix {
  readonly set: number;
  readonly append: number;
  readonly delete: number;
  readonly incr: number;
}

export interface WorkloadParameters {
  /** The workloads of the run (workloads/catalog.ts). */
  readonly names: readonly string[];
  /** The clients of the history. */
  readonly clients: number;
  readonly keys: number;
  /** Names of the keys by number; k0, k1, ... where there is none. */
  readonly keyNames: readonly string[];
  /** Whether clients first write every key once, so that there is data to lose and to recover. */
  readonly preloads: boolean;
  /** Longest pause of a client between two operations. */
  readonly maxThinkMs: number;
  readonly maxValueBytes: number;
  /** One value in this many has a size of up to the maximum. The others have a few bytes. */
  readonly largeOneIn: number;
  /** Whether values have a TTL of days, which never expires in a run but lets the `ttl` policy evict any of them. */
  readonly hasTtl: boolean;
  /** Otherwise, whether each set chooses between such a TTL, none, and that of the old value. */
  readonly mixesLifetimes: boolean;
  readonly timeoutMs: number;
  /** How often a client retries on another node a request that was definitely not applied. */
  readonly maxRetries: number;
  readonly readPercent: number;
  readonly writes: WriteMix;
  /** The percentage of sets and deletes with a condition. */
  readonly conditionPercent: number;
  /** Operations that are sent as scripts in addition to the usual few. Most of them write nothing (I39). */
  readonly scriptsPercent: number;
  /** The numbers of clients in the workloads with a queue, near caches and transactions. */
  readonly queueWorkers: number;
  readonly nearReaders: number;
  readonly transactionClients: number;
  /** The node whose Redis port runs every command as a staged batch, if any. */
  readonly stagingHost: string | undefined;
  /** Whether the ports apply the cluster's users. Otherwise every client may do everything. */
  readonly enforcesUsers?: boolean;
  /** The number of operations per client before everything is healed, excluding the initial fill. */
  readonly maxOperations: number;
}

export function drawWorkload(draw: Draw): WorkloadParameters {
  return {
    names: [],
    clients: draw.between('clients', 2, 8),
    keys: draw.between('keys', 1, 6),
    keyNames: [],
    preloads: false,
    maxThinkMs: draw.one('think time', 5, 20, 60),
    maxValueBytes: draw.one('value size', 0, 20, 200, 4_000, 40_000),
    largeOneIn: 4,
    hasTtl: false,
    mixesLifetimes: draw.percent('mixed lifetimes', 50),
    timeoutMs: draw.one('timeout', 300, 1_000, 3_000),
    maxRetries: draw.between('retries', 0, 3),
    readPercent: draw.one('reads', 20, 50, 80),
    writes: drawWrites(draw),
    conditionPercent: draw.one('conditions', 0, 40, 80),
    scriptsPercent: 0,
    queueWorkers: draw.one('workers of a queue', 1, 4),
    nearReaders: 2,
    transactionClients: draw.one('transaction clients', 2, 4, 8),
    stagingHost: draw.percent('a node stages every command', 15) ? 'n1' : undefined,
    maxOperations: Infinity,
  };
}

function drawWrites(draw: Draw): WriteMix {
  return {
    set: draw.one('sets', 1, 4),
    append: draw.one('appends', 0, 1, 2),
    delete: draw.one('deletes', 0, 1, 2),
    incr: draw.one('increments', 0, 1, 2),
  };
}
