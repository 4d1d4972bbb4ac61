/**
 * Reads a running Redis, Valkey or dcache for `kv load`, in batches: all keys of one database, of all databases or of a
 * cluster.
 */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { OmissionReport } from '../../base/omission-report.js';
import { DATABASES, keyIn, markOf } from '../../protocol/databases.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import type { KvRecord, RecordBatch } from '../records/record.js';
import type { RedisAddress } from './address.js';
import { type Keyspace, Primaries } from './primaries.js';
import { readEntries, type RedisEntry } from './read-entries.js';
import { type SentinelOptions, Topology } from './topology.js';

export class RedisSource {
  readonly leftOut = new OmissionReport();
  readonly primaries: Primaries;
  readonly keyspaces: readonly Keyspace[];

  private constructor(primaries: Primaries, keyspaces: readonly Keyspace[]) {
    this.primaries = primaries;
    this.keyspaces = keyspaces;
  }

  /**
   * Connects to the source. Rejects with a DcacheError that says what to do.
   * @param timeoutMs How long the server may be silent.
   */
  static async open(address: RedisAddress, timeoutMs: number, sentinel?: SentinelOptions): Promise<RedisSource> {
    const primaries = await Primaries.open(new Topology(address, timeoutMs, sentinel));
    try {
      return new RedisSource(primaries, await primaries.keyspaces());
    } catch (error) {
      primaries.close();
      throw error;
    }
  }

  /** Returns the cluster id if the server is a dcache node that reports one. */
  dcacheCluster(): Promise<string | undefined> {
    return this.primaries.dcacheCluster();
  }

  /** Returns the number of keys of any type, or undefined if a server does not report it. */
  count(): number | undefined {
    const sum = this.keyspaces.reduce((others, { keys }) => others + (keys ?? NaN), 0);
    return Number.isNaN(sum) ? undefined : sum;
  }

  /** Throws INVALID_ARGUMENT if there are keys in a database that dcache does not have. */
  checkDatabases(): void {
    const unsupported = this.keyspaces.find(({ database }) => database >= DATABASES);
    if (unsupported === undefined || this.primaries.topology.address.database !== undefined) return;
    const problem = `${unsupported.connection.name} has keys in database ${unsupported.database}, and dcache has databases 0 to ${DATABASES - 1}`;
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `${problem}: load one database at a time into database 0, by appending its number to the address`,
    );
  }

  /**
   * Yields batches whose position is the number of keys examined. The next batch is read while the current one is
   * processed.
   */
  async *batches(scratch: ScratchSpace): AsyncGenerator<RecordBatch, void, undefined> {
    const isWhole = this.primaries.topology.address.database === undefined;
    let position = 0;
    this.checkDatabases();
    for (const { connection, database } of this.keyspaces) {
      const before = position;
      await connection.select(database);
      for await (const { entries, scannedKeys } of readAhead(readEntries(connection, this.leftOut, scratch))) {
        position = before + scannedKeys;
        yield { records: this.inDatabase(isWhole ? database : 0, recordsOf(entries)), position };
      }
    }
    await this.primaries.checkSlots();
  }

  /** Adds what the user was not allowed to list to the omissions. Reading the keys does not need those permissions. */
  reportHidden(): void {
    for (const [kind, reason] of this.primaries.hidden) this.leftOut.add(kind, Buffer.from('unknown'), reason);
  }

  close(): void {
    this.primaries.close();
  }

  /** The database prefix counts towards the maximum key length. */
  private inDatabase(database: number, records: readonly KvRecord[]): readonly KvRecord[] {
    const max = LIMITS.maxKeyBytes - markOf(database).length;
    for (const { key } of records) {
      if (key.length > max) this.leftOut.addRefused(key, `in database ${database} a key has at most ${max} bytes`);
    }
    const accepted = records.filter(({ key }) => key.length <= max);
    return accepted.map((record) => ({ ...record, key: Buffer.from(keyIn(database, record.key)) }));
  }
}

/** Converts the keys that have not yet expired into records with their remaining TTL. */
function recordsOf(entries: readonly RedisEntry[]): readonly KvRecord[] {
  const nowMs = performance.now();
  return entries
    .filter(({ endsAtMs }) => endsAtMs - nowMs >= 1)
    .map(({ endsAtMs, ...content }) => {
      const ttlMs = endsAtMs === Infinity ? undefined : Math.min(Math.floor(endsAtMs - nowMs), LIMITS.maxTtlMs);
      return { ...content, ttlMs };
    });
}

async function* readAhead<T>(items: AsyncGenerator<T, void, undefined>): AsyncGenerator<T, void, undefined> {
  const begin = (): Promise<IteratorResult<T, void>> => {
    const next = items.next();
    next.catch(() => undefined); // A failure is thrown where the promise is awaited.
    return next;
  };
  let next = begin();
  for (;;) {
    const { done, value } = await next;
    if (done === true) return;
    next = begin();
    yield value;
  }
}
