/** Examines a Redis before a migration: what would not work in dcache, and how much memory its keys would take. */
import { formatBytes } from '../../base/amounts.js';
import { formatLine } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { Progress } from '../../base/progress-bar.js';
import { asDocument } from '../../protocol/data-types.js';
import { DATABASES } from '../../protocol/databases.js';
import { policyNamed } from '../../core/store/reclaim/eviction-policy.js';
import { machineBytesFor } from '../../node/memory/memory-limit.js';
import { COMMANDS } from '../../redis/commands/command-table.js';
import { LIBRARY_PREFIX } from '../../redis/program/library.js';
import { unsupportedReason } from '../../redis/spec/unsupported-commands.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { leastParityRoomOf } from '../../service/reports/status/parity.js';
import { memoryOn, type Shape } from '../estimate/cluster-memory.js';
import { isSupportedType, type SizedKey } from '../estimate/key-scan.js';
import { measure } from '../estimate/measure.js';
import { sampleServer } from '../estimate/server-sample.js';
import { policyMismatch, policyOf } from '../estimate/source-policy.js';
import type { RedisConnection } from '../redis-source/connection.js';
import { problemOf } from '../redis-source/read-entries.js';
import type { RedisSource } from '../redis-source/redis-source.js';
import { fieldIn } from '../redis-source/reply-fields.js';
import { followProblem } from './follow-probe.js';

const MAX_NAMED = 20;
/** Valkey implements its scripts as a module, and has its own name for that of JSON. */
const BUILT_IN_MODULES: ReadonlySet<string> = new Set(['lua', 'ReJSON', 'json']);
/** Replicas, Sentinels and operators send these, not applications. */
const ADMINISTRATIVE = new Set(
  'psync replicaof slaveof failover bgrewriteaof restore-asking shutdown debug'.split(' '),
);

export interface Destination extends Shape {
  /** The lowest memory limit of a node. */
  readonly limitBytes: number;
  readonly compresses: boolean;
}

export const DEFAULT_DESTINATION: Destination = {
  nodes: 5,
  code: { k: 3, m: 2 },
  parityRoomBytes: Infinity,
  limitBytes: Infinity,
  compresses: true,
};

export function destinationOf(report: ClusterReport): Destination {
  const { nodes, map } = report;
  // The flags of the nodes have the code only until the groups exist.
  const ecc = map !== undefined && map.groups.length > 0 ? map : nodes.find((node) => node.ecc !== undefined)?.ecc;
  return {
    // Nodes that have been removed must be replaced.
    nodes: Math.max(nodes.length, ecc === undefined ? 0 : ecc.k + ecc.m),
    code: ecc && { k: ecc.k, m: ecc.m },
    parityRoomBytes: leastParityRoomOf(report),
    limitBytes: Math.min(...nodes.map(({ capBytes }) => capBytes || Infinity)),
    eviction: policyNamed(nodes.find(({ settings }) => settings)?.settings?.values['maxmemory-policy'] ?? ''),
    compresses: nodes.some(({ settings }) => settings?.values['compression'] === 'on'),
  };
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

export class SourceCheck {
  private readonly problems = new Set<string>();
  private readonly notes = new Set<string>();
  private readonly types = new Map<string, number>();
  private readonly calls = new Map<string, number>();
  private keys = 0;
  private refusedKeys = 0;
  private sourceBytes = 0;

  async run(source: RedisSource, destination: Destination, progress: Progress): Promise<CheckResult> {
    const { problems, notes } = this;
    const { limitBytes, compresses } = destination;
    const redis = source.primaries;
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
    for (const { database } of source.keyspaces)
      if (database >= DATABASES && redis.topology.address.database === undefined)
        problems.add(`database ${database} has keys, and dcache has databases 0 to ${DATABASES - 1}`);
    const sample = await sampleServer(source, { scansAll: true, progress, onKey: (key) => this.checkKey(key) });
    for (const problem of sample.unreadableEncodings) problems.add(problem);
    for (const note of sample.notes) notes.add(note);
    for (const [type, count] of this.types)
      if (!isSupportedType(type)) problems.add(`${count} keys have the unsupported type ${type}`);
    if (this.refusedKeys > MAX_NAMED) problems.add(`${this.refusedKeys - MAX_NAMED} more keys exceed a limit`);
    for (const problem of redis.hidden.values()) problems.add(problem);
    const mismatch = policyMismatch(sample, destination.eviction);
    if (mismatch !== undefined) (mismatch.isProblem ? problems : notes).add(mismatch.text);
    const eviction = destination.eviction ?? policyOf(sample);
    const size = measure(sample, { isOn: compresses, exceptPrefixes: [] });
    const {
      dataBytes: estimatedBytes,
      maxMemoryBytes: maxMemoryBytesPerNode,
      problem,
    } = memoryOn({ ...destination, eviction }, size);
    if (problem !== undefined) problems.add(problem);
    if (maxMemoryBytesPerNode > limitBytes)
      problems.add(`the memory limit of a node is only ${formatBytes(limitBytes)}`);
    return {
      keys: this.keys,
      types: Object.fromEntries(this.types),
      sourceBytes: sample.redisBytes ?? this.sourceBytes,
      estimatedBytes,
      maxMemoryBytesPerNode,
      problems: [...problems],
      notes: [...notes].filter((note) => !problems.has(note)),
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
      if (!BUILT_IN_MODULES.has(name)) notes.add(`the module ${name} is loaded, and dcache lacks it`);
    }
    if (replica instanceof Error)
      notes.add(`${connection.name} accepts no replica with this user, so --follow cannot work`);
    const problem = await followProblem(connection);
    if (problem !== undefined) this.problems.add(problem);
  }

  private checkKey({ name, type, bytes, stringBytes = 0 }: SizedKey): void {
    this.keys++;
    this.types.set(type, (this.types.get(type) ?? 0) + 1);
    if (!isSupportedType(type)) return;
    let problem = problemOf(name, stringBytes);
    // Only reading a whole document gives the length of its text, and that would block the source.
    if (asDocument(type) !== undefined && bytes > LIMITS.maxAssembledBytes)
      problem ??= `the document takes ${bytes} bytes of memory, and its text (JSON.GET) may have at most ${LIMITS.maxAssembledBytes}`;
    if (problem !== undefined && ++this.refusedKeys <= MAX_NAMED)
      this.problems.add(`"${formatLine(name.subarray(0, 60))}": ${problem}`);
  }
}

export function checkLines(result: CheckResult, destination: Destination): readonly string[] {
  const { nodes, code, compresses } = destination;
  const types = Object.entries(result.types).map(([type, count]) => `${type} ${count}`);
  const layout = `${nodes} ${nodes === 1 ? 'node' : 'nodes'} ${code === undefined ? 'in raft mode' : `with RS(${code.k},${code.m})`}`;
  return [
    `The source has ${result.keys} keys${types.length > 0 ? ` (${types.join(', ')})` : ''} and uses ${formatBytes(result.sourceBytes)}, without replicas.`,
    ...(destination === DEFAULT_DESTINATION
      ? ['No dcache cluster is reachable, so the estimate is for the default one.']
      : []),
    `On ${layout} they take about ${formatBytes(result.estimatedBytes)} in all, ${compresses ? 'with' : 'without'} compression.`,
    `Each node needs a memory limit of at least ${formatBytes(result.maxMemoryBytesPerNode)}, and ${formatBytes(machineBytesFor(result.maxMemoryBytesPerNode))} of its machine.`,
    ...result.notes.map((note) => `note: ${note}`),
    ...result.problems.map((problem) => `problem: ${problem}`),
    ...(result.problems.length === 0 ? ['No problems were found.'] : []),
  ];
}
