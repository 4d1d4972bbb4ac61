/**
 * Draws the client workload. As with faults, each run omits some kinds of requests, so that the remaining ones are
 * explored more deeply.
 */
import type { Draw } from './draw.js';

/** Shares of the kinds of writes; 0: there are none in this run. */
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
  /** Clients begin by writing every key once, so that there is something to lose and to find again. */
  readonly filledFirst: boolean;
  /** Longest pause of a client between two operations. */
  readonly maxThinkMs: number;
  readonly maxValueBytes: number;
  /** One value in so many is of a size up to that; the others are of a few bytes. */
  readonly largeOneIn: number;
  /** Values have a time to live of days, which nobody sees the end of: what evicts by expiry may take any of them. */
  readonly mortal: boolean;
  readonly timeoutMs: number;
  /** How often a client tries elsewhere what is definitely not done. */
  readonly maxRetries: number;
  readonly readPercent: number;
  readonly writes: WriteMix;
  /** Of the sets and deletes. */
  readonly conditionPercent: number;
  /** Requests about keys with a time to live, which are not part of the history. */
  readonly expiringPercent: number;
  /** Transactions about pairs of keys (twins.ts), which are not part of the history either. */
  readonly twinsPercent: number;
  /** Requests of those who compute what they have missed (makers.ts), which are not part of the history either. */
  readonly makersPercent: number;
  /** Requests about hashes (hashes.ts). */
  readonly hashesPercent: number;
  /** What is done with several databases (databases.ts). */
  readonly databasesPercent: number;
  /** Operations that are sent as scripts in addition to the usual few. Most of them write nothing (I39). */
  readonly scriptsPercent: number;
  /** Further clients, who wait for the elements of a list (queues/). */
  readonly queueWorkers: number;
  /** Further clients, who have a near cache (ecc/near-readers.ts); in ecc mode. */
  readonly nearReaders: number;
  /** Further clients, whose transactions span partitions (transaction-clients.ts); in ecc mode. */
  readonly transactionClients: number;
  /** How many operations each client asks for, filling apart, until everything is healed. */
  readonly maxOperations: number;
}

export function drawWorkload(draw: Draw): WorkloadParameters {
  return {
    clients: draw.between('clients', 2, 8),
    keys: draw.between('keys', 1, 6),
    keyNames: [],
    filledFirst: false,
    maxThinkMs: draw.one('think time', 5, 20, 60),
    maxValueBytes: draw.one('value size', 0, 20, 200, 4_000, 40_000),
    largeOneIn: 4,
    mortal: false,
    timeoutMs: draw.one('timeout', 300, 1_000, 3_000),
    maxRetries: draw.between('retries', 0, 3),
    readPercent: draw.one('reads', 20, 50, 80),
    writes: drawWrites(draw),
    conditionPercent: draw.one('conditions', 0, 40, 80),
    expiringPercent: draw.one('times to live', 0, 8, 25),
    twinsPercent: draw.one('twins', 0, 5, 20),
    makersPercent: draw.one('makers', 0, 5, 20),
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
