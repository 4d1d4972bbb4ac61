/**
 * Holds the measured and chosen figures on which `dcache estimate` plans. Pure.
 *
 * All were measured on five nodes with RS(3,2), and on Valkey with two replicas (docs/reference/performance.md).
 */

export type SystemName = 'dcache' | 'valkey';

export interface RequestCosts {
  /** The CPU time of all servers for a GET from a cluster client, and for an overwrite, in microseconds. */
  readonly getUs: number;
  readonly setUs: number;
  /** The traffic between servers for an overwrite. */
  readonly setBytes: number;
}

/** The costs for incompressible values of `size` bytes on average, whose keys have `MEASURED_KEY_BYTES`. */
export type CostRow = { readonly size: number } & Readonly<Record<SystemName, RequestCosts>>;

export const MEASURED_KEY_BYTES = 16;
export const MEASURED_COPIES = 3;

const KIB = 1024;
const row = (size: number, dcache: RequestCosts, valkey: RequestCosts): CostRow => ({ size, dcache, valkey });

/** The rows are from `npm run bench -- bill`, without a journal. */
export const UNIT_COSTS: readonly CostRow[] = [
  row(224, { getUs: 29, setUs: 584, setBytes: 1_475 }, { getUs: 8, setUs: 46, setBytes: 582 }),
  row(1_130, { getUs: 57, setUs: 831, setBytes: 4_950 }, { getUs: 11, setUs: 31, setBytes: 2_394 }),
  row(9_000, { getUs: 43, setUs: 1_566, setBytes: 36_812 }, { getUs: 15, setUs: 57, setBytes: 18_205 }),
  row(16 * KIB, { getUs: 68, setUs: 2_741, setBytes: 66_416 }, { getUs: 18, setUs: 73, setBytes: 32_973 }),
  row(128 * KIB, { getUs: 154, setUs: 7_748, setBytes: 560_066 }, { getUs: 46, setUs: 302, setBytes: 265_425 }),
  row(
    2048 * KIB,
    { getUs: 1_990, setUs: 73_359, setBytes: 7_000_375 },
    { getUs: 828, setUs: 3_958, setBytes: 4_181_332 },
  ),
];

/**
 * The share of a node's capacity that the planned data takes. A node that may refuse writes must stay clearly below the
 * fill at which it is reported as almost full (`MIN_WRITABLE`). Under `lru`, the rest is only for dead records.
 */
export const PLANNED_FILL = { lru: 0.89, refusing: 0.8, raft: 0.8 } as const;
/** A large node in ecc mode is fuller, because the errors of a forecast are mostly open segments, which do not grow. */
export const LARGE_NODE_FILL = { share: 0.95, spareBytes: 64 * KIB * KIB } as const;

/** The CPU time of an MGET and an MSET of `BATCH_KEYS` small values, and of a short script, in microseconds. */
export const BATCH_US: Readonly<Record<SystemName, Readonly<Record<'mget' | 'mset' | 'script', number>>>> = {
  dcache: { mget: 502, mset: 1_348, script: 996 },
  valkey: { mget: 33, mset: 58, script: 77 },
};
/** A server's statistics do not say how many keys an MGET or MSET has. */
export const BATCH_KEYS = 10;

/** What a request at a plain Redis port adds for its hop to the primary: the difference between the ports for a GET. */
export const HOP = { us: 40, usPerKib: 0.65, bytes: 24 } as const;

/** The factors by which compression raises the CPU time. */
export const COMPRESSION_COST = { get: 1.1, largeGet: 1.9, largeBytes: 100 * KIB, set: 1.4 } as const;

/** The factors by which a journal raises the CPU time of a write, up to `smallBytes` and from `largeBytes` on. */
export const JOURNAL_COST = { small: 1.2, smallBytes: KIB, large: 1.5, largeBytes: KIB * KIB } as const;

/**
 * The disk traffic for each stored byte that is overwritten, with a journal. Each of the m + 1 members of a partition
 * writes its journal and images, and each of the m parity holders reads and writes shards. The figures are for small
 * values, which cost the most.
 */
export const DISK_TRAFFIC = { journalPerMember: 3.5, readPerParity: 5.3, writtenPerParity: 5.3 } as const;

/** An idle node among five. Among 24 it takes no more CPU time, but the leader's broadcasts list every further node. */
export const IDLE_NODE = { cores: 0.04, bytesPerSecond: 5_800, nodes: 5, bytesPerFurtherNode: 240 } as const;

/** The memory of a string with a TTL in one Valkey, if sizes vary around their mean (`npm run bench -- valkey-memory`). */
export const VALKEY_MEMORY = { perKey: 61, perByte: 1.11 } as const;
