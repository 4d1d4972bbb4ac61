/**
 * Generates multi-key transactions and checks them for strict serializability. Each write appends its transaction's id to
 * a key, so a read reveals the order of all earlier writes, and no search is needed (Kingsbury and Alvaro, "Elle", 2020).
 * The history is strictly serializable if these orders and the real-time order together have no cycle.
 */
import type { Prng } from '../../src/base/prng.js';

export interface AppendTransaction {
  readonly id: number;
  /** The keys that it reads, before it appends to `writes`. */
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  readonly startedAt: number;
  endedAt: number;
  outcome: 'done' | 'not-done' | 'unknown';
  /** The ids that each read returned. */
  seen: readonly (readonly number[])[];
}

const ACTIVE_KEYS = 5;
/** After this many transactions the oldest key is replaced, so that values stay small and missing keys keep occurring. */
const TRANSACTIONS_PER_KEY = 25;

/** Runs the commands in ARGV, which are separated by bars. It declares only its first key. */
export const APPEND_SCRIPT = `local replies = {}
for i, line in ipairs(ARGV) do
  local words = {}
  for word in line:gmatch('[^|]+') do words[#words + 1] = word end
  replies[i] = redis.call(unpack(words))
end
return replies`;

const isList = (key: string): boolean => /[13579]$/.test(key);

/** Returns a transaction's commands. List elements are padded, so that the lists have pages. */
export function commandsOf({ id, reads, writes }: AppendTransaction): string[][] {
  return [
    ...reads.map((key) => (isList(key) ? ['lrange', key, '0', '-1'] : ['get', key])),
    ...writes.map((key) => (isList(key) ? ['rpush', key, `${id}`.padEnd(80)] : ['append', key, `${id} `])),
  ];
}

export class AppendHistory {
  readonly transactions: AppendTransaction[] = [];
  private readonly prefix: string;
  private clock = 0;

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  get writtenKeys(): readonly string[] {
    return [...new Set(this.transactions.flatMap(({ writes }) => writes))];
  }

  beginRandom(prng: Prng): AppendTransaction {
    const first = Math.floor(this.transactions.length / TRANSACTIONS_PER_KEY);
    const keys = (length: number): string[] => [
      ...new Set(Array.from({ length }, () => `${this.prefix}${first + prng.below(ACTIVE_KEYS)}`)),
    ];
    const [reads, writes] = prng.pick([
      [1, 0],
      [1, 0],
      [4, 0],
      [0, 1],
      [1, 1],
      [2, 1],
      [0, 3],
      [2, 2],
    ] as const);
    return this.begin(keys(reads), keys(writes));
  }

  begin(reads: readonly string[], writes: readonly string[]): AppendTransaction {
    const [id, startedAt] = [this.transactions.length, ++this.clock];
    const transaction: AppendTransaction = {
      id,
      reads,
      writes,
      startedAt,
      endedAt: Infinity,
      outcome: 'unknown',
      seen: [],
    };
    this.transactions.push(transaction);
    return transaction;
  }

  /** @param replies The replies to `commandsOf`. */
  onDone(transaction: AppendTransaction, replies: readonly unknown[]): void {
    transaction.outcome = 'done';
    transaction.endedAt = ++this.clock;
    transaction.seen = transaction.reads.map((_, i) => JSON.stringify(replies[i]).match(/\d+/g)?.map(Number) ?? []);
  }

  /** Returns the first anomaly, or undefined if there is none. */
  findAnomaly(): string | undefined {
    const { transactions } = this;
    const reads = transactions.flatMap(({ id, reads: keys, seen }) =>
      seen.map((ids, i) => ({ id, key: keys[i] ?? '', ids })),
    );
    const orders = new Map<string, readonly number[]>();
    for (const { key, ids } of reads) if (ids.length >= (orders.get(key)?.length ?? 0)) orders.set(key, ids);
    const before = transactions.map(() => new Set<number>());
    const order = (first: number | undefined, second: number | undefined): void => {
      if (first !== undefined && second !== undefined && first !== second) before[second]?.add(first);
    };
    for (const [key, ids] of orders) {
      if (new Set(ids).size < ids.length) return `${key} has a write twice: ${ids.join(' ')}`;
      const unexpected = ids.find(
        (id) => transactions[id]?.outcome === 'not-done' || !transactions[id]?.writes.includes(key),
      );
      if (unexpected !== undefined) return `${key} has the write of ${unexpected}, which was refused or never sent`;
      for (const [i, id] of ids.entries()) order(ids[i - 1], id);
    }
    // A committed write that no read has seen follows all reads of its key.
    const observed = new Set([...orders.values()].flat());
    const unseen = new Map<string, number[]>();
    for (const { id, outcome, writes } of transactions) {
      for (const key of outcome === 'done' || observed.has(id) ? writes : [])
        if (orders.get(key)?.includes(id) === false) unseen.set(key, [...(unseen.get(key) ?? []), id]);
    }
    for (const { id, key, ids } of reads) {
      const all = orders.get(key) ?? [];
      if (ids.some((each, i) => each !== all[i]))
        return `${id} read ${key} as ${ids.join(' ')}, another as ${all.join(' ')}`;
      order(ids.at(-1), id);
      for (const later of [all[ids.length], ...(unseen.get(key) ?? [])]) order(id, later);
    }
    const stuck = firstUnorderable(transactions, before);
    return stuck && `no serial order has a place for ${JSON.stringify(stuck)}`;
  }
}

/** Sorts topologically. A transaction is ready when its predecessors, and all that ended before it began, are placed. */
function firstUnorderable(
  all: readonly AppendTransaction[],
  before: readonly Set<number>[],
): AppendTransaction | undefined {
  const left = new Map(all.map((each) => [each.id, each]));
  for (const next of all.toSorted((a, b) => a.endedAt - b.endedAt)) {
    while (left.has(next.id)) {
      const { size } = left;
      for (const { id, startedAt } of left.values()) {
        if (startedAt > next.endedAt) break;
        if (![...(before[id] ?? [])].some((earlier) => left.has(earlier))) left.delete(id);
      }
      if (left.size === size) return next;
    }
  }
  return undefined;
}
