/** A running Redis, Valkey or dcache as `kv load` reads it: all keys of one database, of all, or of a cluster, in batches. */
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

  /** Rejects with a DcacheError that says what to do. @param timeoutMs how long it may be silent */
  static async open(address: RedisAddress, timeoutMs: number): Promise<RedisSource> {
    const primaries = await Primaries.open(address, timeoutMs);
    try {
      return new RedisSource(primaries, await databasesOf(primaries, address));
    } catch (error) {
      primaries.close();
      throw error;
    }
  }

  /** The cluster that it is a node of, if it is dcache and says so. */
  async dcacheCluster(): Promise<string | undefined> {
    const [info] = await this.primaries.known.ask([['info', 'server']]);
    return typeof info === 'string' ? /^dcache_cluster:(\S+)/m.exec(info)?.[1] : undefined;
  }

  /** How many keys there are, of any type; undefined if somebody does not say. */
  async count(): Promise<number | undefined> {
    let sum = this.databases.reduce((others, { keys }) => others + keys, 0);
    for (const connection of this.primaries.connections) {
      const [size] = await connection.ask([['dbsize']]);
      if (typeof size !== 'number') return undefined;
      sum += size;
    }
    return sum;
  }

  /** Their position is the number of keys that have been looked at. While one is worked on, the next is read. */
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

  /** Their marks take a part of the longest names. */
  private inDatabase(database: number, records: readonly KvRecord[]): readonly KvRecord[] {
    const most = LIMITS.maxKeyBytes - markOf(database).length;
    for (const { key } of records) {
      if (key.length > most) this.leftOut.addRefused(key, `in database ${database} a key has at most ${most} bytes`);
    }
    const taken = records.filter(({ key }) => key.length <= most);
    return taken.map((record) => ({ ...record, key: Buffer.from(keyIn(database, record.key)) }));
  }
}

/** One that is read behind the first. */
interface SourceDatabase {
  readonly number: number;
  readonly keys: number;
}

/** Those other than 0 that have keys, if all are meant. A cluster has no others, nor has somebody any who may not ask for them. */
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

/** Those that live still, with the time that they have left now. */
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

/** Some slots and the node that leads them, as CLUSTER SLOTS tells it. */
type SlotRow = readonly [first: number, last: number, primary: readonly [host: string | null, port: number]];

/** The servers that together hold all keys: one, or the primaries of a Redis Cluster, which knows them. */
class Primaries {
  /** The server of the address, which is asked who the others are. */
  readonly known: RedisConnection;
  /** One to each. */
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

  /** Rejects with WRONG_NODE if slots have changed hands: keys may have gone from a node not yet read to one that was. */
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

/** What a cluster tells of its nodes may be of use to itself only. @param teller host:port */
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

/** None when it is no cluster. */
async function askSlots(known: RedisConnection): Promise<readonly SlotRow[]> {
  const [reply] = await known.ask([['cluster', 'SLOTS']]);
  if (!(reply instanceof Error)) return reply as SlotRow[];
  const isForbidden = reply.message.startsWith('NOPERM');
  if (isForbidden ? !(await isCluster(known)) : reply.message.startsWith('ERR')) return [];
  throw replyProblem(known.name, reply);
}

/** HELLO is allowed to everybody. */
async function isCluster(known: RedisConnection): Promise<boolean> {
  const [hello] = await known.ask([['call', 'HELLO']]);
  return Array.isArray(hello) && hello[hello.indexOf('mode') + 1] === 'cluster';
}

/** Replicas may come and go. */
function slotsOf(rows: readonly SlotRow[]): string {
  return JSON.stringify(rows.map(([first, last, [host, port]]) => [first, last, host, port]).sort());
}
