/** Holds a connection to each of the servers that together have all keys of a Redis or Valkey. */
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import { SLOT_COUNT, slotOf } from '../../base/slots.js';
import { DATABASES } from '../../protocol/databases.js';
import { nameOf } from './address.js';
import type { RedisCall, RedisConnection } from './connection.js';
import { fieldIn } from './reply-fields.js';
import type { Shard, Topology } from './topology.js';

/** One database of one primary. */
export interface Keyspace {
  readonly connection: RedisConnection;
  readonly database: number;
  /** The number of its keys, if the server reports it. */
  readonly keys: number | undefined;
}

const PAGE_KEYS = 1_000;

export class Primaries {
  readonly topology: Topology;
  readonly connections: RedisConnection[] = [];
  /** What `keyspaces` and `libraries` may have missed, and why. */
  readonly hidden = new Map<'database' | 'function', string>();
  private readonly shards: readonly Shard[];
  private readonly shardOfSlot = new Uint16Array(SLOT_COUNT);

  private constructor(topology: Topology, shards: readonly Shard[]) {
    this.topology = topology;
    this.shards = shards;
    for (const [i, { slots }] of shards.entries())
      for (const [first, last] of slots) this.shardOfSlot.fill(i, first, last + 1);
  }

  static async open(topology: Topology): Promise<Primaries> {
    const primaries = new Primaries(topology, await topology.shards());
    try {
      for (const shard of primaries.shards) primaries.connections.push(await topology.connect(shard));
      return primaries;
    } catch (error) {
      primaries.close();
      throw error;
    }
  }

  /** Returns the connection to the primary of a key, or to any primary. */
  connectionFor(key?: Uint8Array): RedisConnection {
    const connection = this.connections[key === undefined ? 0 : (this.shardOfSlot[slotOf(key)] ?? 0)];
    assert(connection !== undefined, 'each shard has a connection');
    return connection;
  }

  /** Returns the cluster id if the servers are dcache nodes. */
  async dcacheCluster(): Promise<string | undefined> {
    return (await this.connectionFor().info('server')).get('dcache_cluster');
  }

  /** Returns the database that the address names, or else database 0 and all others that have keys, of each primary. */
  async keyspaces(): Promise<readonly Keyspace[]> {
    const { database } = this.topology.address;
    const found: Keyspace[] = [];
    for (const connection of this.connections) {
      await connection.select(database ?? 0);
      const [size] = await connection.sendAll([['dbsize']]);
      found.push({ connection, database: database ?? 0, keys: typeof size === 'number' ? size : undefined });
      if (database === undefined) found.push(...(await otherKeyspaces(connection, this.hidden)));
    }
    return found;
  }

  /** Returns the source code of the function libraries by name. A server before Redis 7 has none. */
  async libraries(): Promise<ReadonlyMap<string, Buffer>> {
    const replies = await Promise.all(this.connections.map((connection) => connection.sendAll([LIST_LIBRARIES])));
    for (const [i, [reply]] of replies.entries()) {
      if (!(reply instanceof Error)) continue;
      // A server whose FUNCTION is renamed gives the same error as an old one.
      const count = (await this.connections[i]?.info('memory'))?.get('number_of_libraries');
      if (!reply.message.startsWith('ERR') || Number(count) > 0)
        this.hidden.set('function', `functions cannot be listed: ${reply.message}`);
    }
    return new Map(replies.flatMap(([reply]) => [...librariesIn(reply)]));
  }

  /** Rejects with WRONG_NODE if slots have moved, because keys may then have been missed. */
  async checkSlots(): Promise<void> {
    if (JSON.stringify(await this.topology.shards()) === JSON.stringify(this.shards)) return;
    throw new DcacheError(
      'WRONG_NODE',
      `slots of ${nameOf(this.topology.address)} moved meanwhile; try again when the resharding or failover is over`,
    );
  }

  close(): void {
    for (const connection of this.connections) connection.close();
  }
}

export const LIST_LIBRARIES: RedisCall = ['callBuffer', 'FUNCTION', 'LIST', 'WITHCODE'];

export function librariesIn(reply: unknown): ReadonlyMap<string, Buffer> {
  const all: unknown[] = Array.isArray(reply) ? reply : [];
  return new Map(all.map((each) => [String(fieldIn(each, 'library_name')), fieldIn(each, 'library_code') as Buffer]));
}

/** Yields the pages of a whole SCAN. */
export async function* scanKeys(
  sendOne: (redisCall: RedisCall) => Promise<unknown>,
): AsyncGenerator<readonly Buffer[]> {
  let cursor = '0';
  do {
    const [next, keys] = (await sendOne(['scanBuffer', cursor, 'COUNT', PAGE_KEYS])) as [Buffer, Buffer[]];
    cursor = next.toString();
    yield keys;
  } while (cursor !== '0');
}

async function otherKeyspaces(connection: RedisConnection, hidden: Primaries['hidden']): Promise<readonly Keyspace[]> {
  const [info] = await connection.sendAll([['info', 'keyspace']]);
  if (typeof info === 'string') {
    const lines = [...info.matchAll(/^db([1-9]\d*):keys=(\d+)/gm)];
    return lines.map(([, database, keys]) => ({ connection, database: Number(database), keys: Number(keys) }));
  }
  const found: Keyspace[] = [];
  // A user who may not list the databases may still be allowed to select them.
  for (let database = 1; database < DATABASES; database++) {
    const refusal = await connection.trySelect(database);
    if (/^(?:NOPERM|ERR unknown command)/.test(refusal?.message ?? ''))
      hidden.set('database', 'the user may not run INFO or SELECT, so only database 0 is visible');
    if (refusal !== undefined) break;
    const [size] = await connection.sendAll([['dbsize']]);
    if (size !== 0) found.push({ connection, database, keys: typeof size === 'number' ? size : undefined });
  }
  return found;
}
