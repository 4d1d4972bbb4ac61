/**
 * Draws the client workload. As with faults, each run omits some kinds of requests, so that the remaining ones are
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
  readonly timeoutMs: number;
  /** How often a client retries on another node a request that was definitely not applied. */
  readonly maxRetries: number;
  readonly readPercent: number;
  readonly writes: WriteMix;
  /** The percentage of sets and deletes with a condition. */
  readonly conditionPercent: number;
  /** Requests about keys with a time to live, which are not part of the history. */
  readonly expiringPercent: number;
  /** Transactions about pairs of keys (twins.ts), which are not part of the history either. */
  readonly keyPairsPercent: number;
  /** Requests that compute a value after a miss (makers.ts), which are not part of the history either. */
  readonly getOrSetPercent: number;
  /** Requests about hashes (hashes.ts). */
  readonly hashesPercent: number;
  /** Requests that use several databases (databases.ts). */
  readonly databasesPercent: number;
  /** Operations that are sent as scripts in addition to the usual few. Most of them write nothing (I39). */
  readonly scriptsPercent: number;
  /** Additional clients that block for the elements of a list (queues/). */
  readonly queueWorkers: number;
  /** Additional clients with a near cache, in ecc mode (ecc/near-readers.ts). */
  readonly nearReaders: number;
  /** Additional clients whose transactions span partitions, in ecc mode (transaction-clients.ts). */
  readonly transactionClients: number;
  /** The number of operations per client before everything is healed, excluding the initial fill. */
  readonly maxOperations: number;
}

export function drawWorkload(draw: Draw): WorkloadParameters {
  return {
    clients: draw.between('clients', 2, 8),
    keys: draw.between('keys', 1, 6),
    keyNames: [],
    preloads: false,
    maxThinkMs: draw.one('think time', 5, 20, 60),
    maxValueBytes: draw.one('value size', 0, 20, 200, 4_000, 40_000),
    largeOneIn: 4,
    hasTtl: false,
    timeoutMs: draw.one('timeout', 300, 1_000, 3_000),
    maxRetries: draw.between('retries', 0, 3),
    readPercent: draw.one('reads', 20, 50, 80),
    writes: drawWrites(draw),
    conditionPercent: draw.one('conditions', 0, 40, 80),
    expiringPercent: draw.one('times to live', 0, 8, 25),
    keyPairsPercent: draw.one('twins', 0, 5, 20),
    getOrSetPercent: draw.one('makers', 0, 5, 20),
    hashesPercent: draw.one('hashes', 0, 10, 30),
    databasesPercent: draw.one('databases', 0, 5, 20),
    scriptsPercent: 0,
    queueWorkers: draw.one('workers of a queue', 0, 0, 1, 4),
    nearReaders: draw.one('near readers', 0, 0, 2),
    transactionClients: draw.one('transaction clients', 0, 0, 0, 4),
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
