/** Examines a Redis before a migration: what would not work in dcache, and how much memory its keys would take. */
import { formatBytes } from '../../../base/amounts.js';
import { formatLine } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { COLLECTIONS } from '../../../core/store/collection.js';
import { fieldBytes } from '../../../core/store/collections/fields.js';
import { DATABASES } from '../../../core/store/databases.js';
import { compacted } from '../../../core/types/elements.js';
import { PEAK_OVERHEAD_BYTES } from '../../../node/memory/memory-limit.js';
import { COMMANDS } from '../../../redis/commands/command-table.js';
import { unsupportedReason } from '../../../redis/commands/unsupported-commands.js';
import { decodeDump, DumpError } from '../../../redis/rdb/dump-format.js';
import { LIBRARY_PREFIX } from '../../../redis/scripts/functions/library.js';
import type { ClusterReport } from '../../../service/reports/cluster-report.js';
import type { Progress } from '../../output/progress.js';
import type { RedisCall, RedisConnection } from '../redis-source/connection.js';
import { type Primaries, scanKeys } from '../redis-source/primaries.js';
import { replyProblem } from '../redis-source/problems.js';
import { problemOf } from '../redis-source/read-strings.js';
import { fieldIn } from '../redis-source/topology.js';
import { followProblem } from './follow-probe.js';

/** The constants of docs/operations/sizing.md. */
const KEY_OVERHEAD_BYTES = 28;
const ECC_OVERHEAD = 1.12;
const USABLE_SHARE = 0.8;
/** A collection above this size has buckets, whose records add this share. */
const ONE_RECORD_BYTES = 2_048;
const BUCKET_OVERHEAD = 1.2;
/** This many collections of each type and order of magnitude are fetched, to relate their sizes in Redis and dcache. */
const SAMPLES = 20;
const MAX_SAMPLE_BYTES = 4 * 1024 * 1024;
const MAX_NAMED = 20;
/** Replicas, Sentinels and operators send these, not applications. */
const ADMINISTRATIVE = new Set(
  'psync replicaof slaveof failover bgrewriteaof restore-asking shutdown debug'.split(' '),
);

export interface Shape {
  readonly nodes: number;
  /** The erasure code, or undefined in raft mode. */
  readonly code: { readonly k: number; readonly m: number } | undefined;
  /** The lowest memory limit of a node. */
  readonly limitBytes: number;
}

export const DEFAULT_SHAPE: Shape = { nodes: 5, code: { k: 3, m: 2 }, limitBytes: Infinity };

export function shapeOf({ nodes }: ClusterReport): Shape {
  const ecc = nodes.find((node) => node.ecc !== undefined)?.ecc;
  const limitBytes = Math.min(...nodes.map(({ capBytes }) => capBytes || Infinity));
  return { nodes: nodes.length, code: ecc && { k: ecc.k, m: ecc.m }, limitBytes };
}

export interface CheckResult {
  readonly keys: number;
  readonly types: Readonly<Record<string, number>>;
  readonly sourceBytes: number;
  readonly estimatedBytes: number;
  readonly maxMemoryBytesPerNode: number;
  /** What would not work. */
  readonly problems: readonly string[];
  readonly notes: readonly string[];
}

interface SizeClass {
  redisBytes: number;
  samples: number;
  sampledRedisBytes: number;
  sampledBytes: number;
}

export class SourceCheck {
  private readonly problems = new Set<string>();
  private readonly notes = new Set<string>();
  private readonly types = new Map<string, number>();
  private readonly calls = new Map<string, number>();
  private readonly classes = new Map<string, SizeClass>();
  private keys = 0;
  private refusedKeys = 0;
  private bytes = 0;
  private sourceBytes = 0;

  async run(redis: Primaries, { nodes, code, limitBytes }: Shape, progress: Progress): Promise<CheckResult> {
    const { problems, notes } = this;
    for (const connection of redis.connections) await this.checkServer(connection);
    for (const [name, calls] of this.calls)
      problems.add(
        `${name.toUpperCase()} was called ${calls === 1 ? 'once' : `${calls} times`}: ${unsupportedReason(name) ?? 'dcache has no such command'}`,
      );
    let libraryBytes = 0;
    for (const [name, { length }] of await redis.libraries())
      libraryBytes += LIBRARY_PREFIX.length + name.length + length;
    if (libraryBytes > LIMITS.maxRegistryBytes)
      problems.add(`the function libraries together have more than ${formatBytes(LIMITS.maxRegistryBytes)}`);
    for (const { connection, database } of await redis.keyspaces()) {
      if (database >= DATABASES && redis.topology.address.database === undefined)
        problems.add(`database ${database} has keys, and dcache has databases 0 to ${DATABASES - 1}`);
      await connection.select(database);
      for await (const keys of scanKeys((redisCall) => connection.sendOne(redisCall))) {
        await this.measure(connection, keys);
        progress.update(this.keys, `${this.keys} keys`);
      }
    }
    for (const [type, count] of this.types)
      if (!isSupported(type)) problems.add(`${count} keys have the unsupported type ${type}`);
    if (this.refusedKeys > MAX_NAMED) problems.add(`${this.refusedKeys - MAX_NAMED} more keys exceed a limit`);
    for (const problem of redis.hidden.values()) problems.add(problem);
    let { bytes } = this;
    for (const each of this.classes.values())
      bytes += each.redisBytes * (each.samples === 0 ? 1 : each.sampledBytes / each.sampledRedisBytes);
    const estimatedBytes = Math.ceil(
      bytes * (code === undefined ? nodes : (ECC_OVERHEAD * (code.k + code.m)) / code.k),
    );
    const maxMemoryBytesPerNode = Math.ceil(estimatedBytes / nodes / USABLE_SHARE);
    if (maxMemoryBytesPerNode > limitBytes)
      problems.add(`the memory limit of a node is only ${formatBytes(limitBytes)}`);
    const { keys, sourceBytes } = this;
    return {
      keys,
      types: Object.fromEntries(this.types),
      sourceBytes,
      estimatedBytes,
      maxMemoryBytesPerNode,
      problems: [...problems],
      notes: [...notes],
    };
  }

  private async checkServer(connection: RedisConnection): Promise<void> {
    const { notes, calls } = this;
    this.sourceBytes += Number((await connection.info('memory')).get('used_memory') ?? 0);
    const statistics = await connection.info('commandstats');
    if (statistics.size === 0)
      this.problems.add(`${connection.name} denies INFO commandstats, so its commands are unchecked`);
    for (const [field, value] of statistics) {
      const [name = ''] = field.toLowerCase().replace('cmdstat_', '').split('|');
      const count = Number(/^calls=(\d+)/.exec(value)?.[1] ?? 0);
      if (count > 0 && !COMMANDS.has(name) && !ADMINISTRATIVE.has(name))
        calls.set(name, (calls.get(name) ?? 0) + count);
    }
    const [modules, replica] = await connection.sendAll([
      ['call', 'MODULE', 'LIST'],
      ['call', 'REPLCONF', 'capa', 'psync2'],
    ]);
    for (const module of Array.isArray(modules) ? modules : []) {
      const name = String(fieldIn(module, 'name'));
      // Valkey implements its scripts as a module.
      if (name !== 'lua') notes.add(`the module ${name} is loaded, and dcache has no modules`);
    }
    if (replica instanceof Error)
      notes.add(`${connection.name} accepts no replica with this user, so --follow cannot work`);
    const problem = await followProblem(connection);
    if (problem !== undefined) this.problems.add(problem);
  }

  private async measure(connection: RedisConnection, keys: readonly Buffer[]): Promise<void> {
    const types = await connection.sendAll(keys.map((key) => ['type', key]));
    const sizes = await connection.sendAll(
      keys.map((key, i): RedisCall => (types[i] === 'string' ? ['strlen', key] : ['memory', 'USAGE', key])),
    );
    for (const [i, key] of keys.entries()) {
      const [reply, size] = [types[i], sizes[i]];
      if (reply instanceof Error) throw replyProblem(connection.name, reply);
      const type = String(reply);
      if (type === 'none') continue;
      this.keys++;
      this.types.set(type, (this.types.get(type) ?? 0) + 1);
      if (size instanceof Error)
        this.notes.add(`the estimate lacks keys of the type ${type}, whose size could not be read`);
      if (typeof size !== 'number' || !isSupported(type)) continue;
      const problem = problemOf(key, type === 'string' ? size : 0);
      if (problem !== undefined && ++this.refusedKeys <= MAX_NAMED)
        this.problems.add(`"${formatLine(key.subarray(0, 60))}": ${problem}`);
      this.bytes += key.length + KEY_OVERHEAD_BYTES + (type === 'string' ? size : 0);
      if (type !== 'string') await this.measureCollection(connection, key, type, size);
    }
  }

  private async measureCollection(
    connection: RedisConnection,
    key: Buffer,
    type: string,
    redisBytes: number,
  ): Promise<void> {
    const name = `${type} ${Math.min(5, Math.floor(Math.log10(redisBytes)))}`;
    const sizes = this.classes.get(name) ?? { redisBytes: 0, samples: 0, sampledRedisBytes: 0, sampledBytes: 0 };
    this.classes.set(name, sizes);
    sizes.redisBytes += redisBytes;
    if (sizes.samples === SAMPLES || redisBytes > MAX_SAMPLE_BYTES) return;
    const [dump] = await connection.sendAll([['dumpBuffer', key]]);
    if (!Buffer.isBuffer(dump)) return;
    try {
      const value = decodeDump(dump);
      if (value.of === undefined) return;
      const bytes = (value.of === 'zset' ? compacted(value.fields) : value.fields).reduce(
        (sum, field) => sum + fieldBytes(field),
        0,
      );
      sizes.samples++;
      sizes.sampledRedisBytes += redisBytes;
      sizes.sampledBytes += bytes > ONE_RECORD_BYTES ? bytes * BUCKET_OVERHEAD : bytes;
    } catch (error) {
      if (!(error instanceof DumpError)) throw error;
      this.problems.add(`the encoding of a ${type} cannot be read: ${error.message}`);
    }
  }
}

const isSupported = (type: string): boolean => type === 'string' || COLLECTIONS.some((known) => known === type);

export function checkLines(result: CheckResult, shape: Shape): readonly string[] {
  const { nodes, code } = shape;
  const types = Object.entries(result.types).map(([type, count]) => `${type} ${count}`);
  const layout = `${nodes} ${nodes === 1 ? 'node' : 'nodes'} ${code === undefined ? 'in raft mode' : `with RS(${code.k},${code.m})`}`;
  return [
    `The source has ${result.keys} keys${types.length > 0 ? ` (${types.join(', ')})` : ''} and uses ${formatBytes(result.sourceBytes)}, without replicas.`,
    ...(shape === DEFAULT_SHAPE ? ['No dcache cluster is reachable, so the estimate is for the default one.'] : []),
    `On ${layout} they take about ${formatBytes(result.estimatedBytes)} in all, before compression.`,
    `Each node needs a memory limit of at least ${formatBytes(result.maxMemoryBytesPerNode)}, and ${formatBytes(PEAK_OVERHEAD_BYTES)} beyond it.`,
    ...result.notes.map((note) => `note: ${note}`),
    ...result.problems.map((problem) => `problem: ${problem}`),
    ...(result.problems.length === 0 ? ['No problems were found.'] : []),
  ];
}
