/**
 * Reads a running Redis, Valkey or dcache for `kv load`, in batches: all keys of one database, of all databases or of a
 * cluster.
 */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { DATABASES, keyIn, markOf } from '../../store/databases.js';
import type { KvRecord, RecordBatch } from '../records/record.js';
import type { RedisAddress } from './address.js';
import { RedisConnection } from './connection.js';
import { LeftOut } from './left-out.js';
import { replyProblem } from './problems.js';
import { readStrings, type RedisString } from './read-strings.js';

export class RedisSource {
  readonly leftOut = new LeftOut();
  private readonly primaries: Primaries;
  private readonly databases: readonly SourceDatabase[];

  private constructor(primaries: Primaries, databases: readonly SourceDatabase[]) {
    this.primaries = primaries;
    this.databases = databases;
  }

  /**
   * Connects to the source. Rejects with a DcacheError that says what to do.
   * @param timeoutMs How long the server may be silent.
   */
  static async open(address: RedisAddress, timeoutMs: number): Promise<RedisSource> {
    const primaries = await Primaries.open(address, timeoutMs);
    try {
      return new RedisSource(primaries, await databasesOf(primaries, address));
    } catch (error) {
      primaries.close();
      throw error;
    }
  }

  /** Returns the cluster id if the server is a dcache node that reports one. */
  async dcacheCluster(): Promise<string | undefined> {
    const [info] = await this.primaries.known.ask([['info', 'server']]);
    return typeof info === 'string' ? /^dcache_cluster:(\S+)/m.exec(info)?.[1] : undefined;
  }

  /** Returns the number of keys of any type, or undefined if a server does not report it. */
  async count(): Promise<number | undefined> {
    let sum = this.databases.reduce((others, { keys }) => others + keys, 0);
    for (const connection of this.primaries.connections) {
      const [size] = await connection.ask([['dbsize']]);
      if (typeof size !== 'number') return undefined;
      sum += size;
    }
    return sum;
  }

  /**
   * Yields batches whose position is the number of keys examined. The next batch is read while the current one is
   * processed.
   */
  async *batches(): AsyncGenerator<RecordBatch, void, undefined> {
    let before = 0;
    let position = 0;
    for (const connection of this.primaries.connections) {
      for await (const { strings, looked } of readAhead(readStrings(connection, this.leftOut))) {
        position = before + looked;
        yield { records: recordsOf(strings), position };
      }
      before = position;
    }
    for (const { number } of this.databases) {
      await this.primaries.known.askOne(['select', number]);
      for await (const { strings, looked } of readAhead(readStrings(this.primaries.known, this.leftOut))) {
        position = before + looked;
        yield { records: this.inDatabase(number, recordsOf(strings)), position };
      }
      before = position;
    }
    await this.primaries.checkSlots();
  }

  close(): void {
    this.primaries.close();
  }

  /** The database prefix counts towards the maximum key length. */
  private inDatabase(database: number, records: readonly KvRecord[]): readonly KvRecord[] {
    const most = LIMITS.maxKeyBytes - markOf(database).length;
    for (const { key } of records) {
      if (key.length > most) this.leftOut.addRefused(key, `in database ${database} a key has at most ${most} bytes`);
    }
    const taken = records.filter(({ key }) => key.length <= most);
    return taken.map((record) => ({ ...record, key: Buffer.from(keyIn(database, record.key)) }));
  }
}

/** A database that is read after the first one. */
interface SourceDatabase {
  readonly number: number;
  readonly keys: number;
}

/**
 * Returns the non-empty databases other than 0, if all databases were requested. There are none on a cluster, or if the
 * user may not list them.
 */
async function databasesOf({ known }: Primaries, { database }: RedisAddress): Promise<readonly SourceDatabase[]> {
  if (database !== undefined) return [];
  const [info] = await known.ask([['info', 'keyspace']]);
  const lines = typeof info === 'string' ? [...info.matchAll(/^db(\d+):keys=(\d+)/gm)] : [];
  const found = lines.map(([, number, keys]) => ({ number: Number(number), keys: Number(keys) }));
  const beyond = found.find(({ number }) => number >= DATABASES);
  if (beyond !== undefined) {
    const told = `${known.name} has keys in database ${beyond.number}, and dcache has databases 0 to ${DATABASES - 1}`;
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `${told}: load one database at a time into database 0, by appending its number to the address`,
    );
  }
  return found.filter(({ number }) => number > 0);
}

/** Converts the keys that have not yet expired into records with their remaining TTL. */
function recordsOf(strings: readonly RedisString[]): readonly KvRecord[] {
  const nowMs = performance.now();
  return strings
    .filter(({ endsAtMs }) => endsAtMs - nowMs >= 1)
    .map(({ key, value, fields, of, endsAtMs }) => {
      const ttlMs = endsAtMs === Infinity ? undefined : Math.min(Math.floor(endsAtMs - nowMs), LIMITS.maxTtlMs);
      return { key, value, ttlMs, ...(fields && { fields }), ...(of && { of }) };
    });
}

async function* readAhead<T>(items: AsyncGenerator<T, void, undefined>): AsyncGenerator<T, void, undefined> {
  const begin = (): Promise<IteratorResult<T, void>> => {
    const next = items.next();
    next.catch(() => undefined); // told when it is waited for, if it still is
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

/** A slot range and its primary, as returned by CLUSTER SLOTS. */
type SlotRow = readonly [first: number, last: number, primary: readonly [host: string | null, port: number]];

/** The servers that together hold all keys: a single server, or the primaries that a Redis Cluster reports. */
class Primaries {
  /** The connection to the given address, which is queried for the other primaries. */
  readonly known: RedisConnection;
  /** One connection to each primary. */
  readonly connections: readonly RedisConnection[];
  private readonly slots: string;

  private constructor(known: RedisConnection, connections: readonly RedisConnection[], slots: string) {
    this.known = known;
    this.connections = connections;
    this.slots = slots;
  }

  static async open(address: RedisAddress, timeoutMs: number): Promise<Primaries> {
    const known = await RedisConnection.open(address, timeoutMs);
    const connections: RedisConnection[] = [];
    try {
      const rows = await askSlots(known);
      // A node that does not know its own name leaves it out.
      const places = rows.map(([, , [host, port]]) => ({ ...address, host: host || address.host, port }));
      for (const place of new Map(places.map((place) => [`${place.host} ${place.port}`, place])).values()) {
        connections.push(await openNamed(place, known.name, timeoutMs));
      }
      return new Primaries(known, connections.length === 0 ? [known] : connections, slotsOf(rows));
    } catch (error) {
      for (const connection of [known, ...connections]) connection.close();
      throw error;
    }
  }

  /**
   * Rejects with WRONG_NODE if slots have migrated, because keys may have moved from a node not yet read to one already
   * read.
   */
  async checkSlots(): Promise<void> {
    if (slotsOf(await askSlots(this.known)) === this.slots) return;
    throw new DcacheError(
      'WRONG_NODE',
      `slots of the cluster of ${this.known.name} moved during the import; load again when the resharding is over`,
    );
  }

  close(): void {
    for (const connection of [this.known, ...this.connections]) connection.close();
  }
}

/**
 * Connects to a node that the cluster named. Such an address may be reachable only from inside the cluster.
 * @param teller The host:port of the node that named it.
 */
async function openNamed(place: RedisAddress, teller: string, timeoutMs: number): Promise<RedisConnection> {
  try {
    return await RedisConnection.open(place, timeoutMs);
  } catch (error) {
    const { code, message } = asDcacheError(error);
    throw new DcacheError(code, `${message}. ${teller} lists it as a node of its cluster, and all nodes are read`, {
      cause: error,
    });
  }
}

/** Returns the slot ranges, or none if the server is not a cluster. */
async function askSlots(known: RedisConnection): Promise<readonly SlotRow[]> {
  const [reply] = await known.ask([['cluster', 'SLOTS']]);
  if (!(reply instanceof Error)) return reply as SlotRow[];
  const isForbidden = reply.message.startsWith('NOPERM');
  if (isForbidden ? !(await isCluster(known)) : reply.message.startsWith('ERR')) return [];
  throw replyProblem(known.name, reply);
}

/** Detects cluster mode with HELLO, which every user may run. */
async function isCluster(known: RedisConnection): Promise<boolean> {
  const [hello] = await known.ask([['call', 'HELLO']]);
  return Array.isArray(hello) && hello[hello.indexOf('mode') + 1] === 'cluster';
}

/** Serialises the slot assignment for comparison, ignoring replicas, which may come and go. */
function slotsOf(rows: readonly SlotRow[]): string {
  return JSON.stringify(rows.map(([first, last, [host, port]]) => [first, last, host, port]).sort());
}
