/**
 * Samples a running Redis with read commands, in two phases: a bounded scan learns the sizes of keys, and the values of
 * some of those are then read.
 *
 * A partial scan can miss a few keys that hold much of the data, or meet one and multiply it. Its extrapolation is
 * therefore compared with INFO, and the scan goes on to a second bound if the two disagree.
 */
import { amount, formatBytes } from '../../base/amounts.js';
import { DcacheError } from '../../base/errors.js';
import { groupsOf } from '../../base/groups.js';
import { LIMITS } from '../../base/limits.js';
import { OmissionReport } from '../../base/omission-report.js';
import type { Progress } from '../../base/progress-bar.js';
import type { DataType } from '../../protocol/data-types.js';
import { DATABASES, keyIn } from '../../protocol/databases.js';
import { problemOf } from '../redis-source/read-entries.js';
import type { RedisSource } from '../redis-source/redis-source.js';
import { isSupportedType, KeyScan, type SizedKey } from './key-scan.js';
import { type PartRead, PartReader, type SupportedKey } from './part-reader.js';
import { PrioritySample, type Weighted } from './priority-sample.js';
import { type DataSample, KEY_COST_BYTES, PART_BYTES, SAMPLE_BYTES, type SampledKey } from './sample.js';

const SCAN_BOUNDS = [100_000, 1_000_000];
/** MEMORY USAGE ignores some of the allocator's rounding, so it may explain only this share of the data's memory. */
const MIN_EXPLAINED_SHARE = 0.8;
/** A smaller shortfall may be the server's own memory, and hardly affects the result. */
const MIN_UNEXPLAINED_BYTES = 8 * 1024 * 1024;
const MAX_RELATIVE_ERROR = 0.05;
/** The bounds of the reads in flight, which are what other clients may have to wait for. */
const CONCURRENT_KEYS = 256;
const CONCURRENT_BYTES = 1024 * 1024;
/** The parts of `used_memory` that depend on traffic. The estimate for dcache does not include such buffers either. */
const BUFFER_FIELDS = ['mem_replication_backlog', 'mem_clients_slaves', 'mem_clients_normal', 'mem_aof_buffer'];
const MIN_NOTED_BUFFER_BYTES = 2 * 1024 * 1024;
const SCAN_REMEDY = 'pass --scan-all, or give an RDB file';

export interface ServerSampleOptions {
  readonly scansAll: boolean;
  readonly progress: Progress;
  /** Is called with each scanned key, also with those that dcache cannot hold. */
  readonly onKey?: (key: SizedKey) => void;
  /** The numbers of keys after which the scan may stop. Tests lower them. */
  readonly scanBounds?: readonly number[];
}

export interface ServerSample extends DataSample {
  readonly unreadableEncodings: ReadonlySet<string>;
}

interface Candidate extends SupportedKey {
  readonly scan: KeyScan;
  /** The key in the store's form. */
  readonly key: Uint8Array;
}

interface ServerMemory {
  /** It excludes `bufferBytes`. */
  readonly usedBytes: number;
  /** The part of it that is keys and values, or 0 if that is unknown. */
  readonly datasetBytes: number;
  readonly bufferBytes: number;
}

const costOf = ({ name, bytes }: Candidate): number => name.length + Math.min(bytes, PART_BYTES) + KEY_COST_BYTES;
const sumOf = <Item>(items: readonly Item[], numberOf: (item: Item) => number): number =>
  items.reduce((sum, item) => sum + numberOf(item), 0);

/** Rejects with a DcacheError if the server refuses a command that nothing can replace. */
export function sampleServer(source: RedisSource, options: ServerSampleOptions): Promise<ServerSample> {
  return new ServerSampler(source, options).run();
}

class ServerSampler {
  private readonly source: RedisSource;
  private readonly options: ServerSampleOptions;
  private readonly scans: readonly KeyScan[];
  private readonly sample = new PrioritySample(SAMPLE_BYTES, costOf);
  private readonly counts = new Map<KeyScan, Map<DataType, number>>();
  private readonly leftOut = new OmissionReport();
  private readonly notes: string[] = [];
  /** Whether MEMORY USAGE has answered for any key. */
  private hasSizes = false;

  constructor(source: RedisSource, options: ServerSampleOptions) {
    this.source = source;
    this.options = options;
    this.scans = source.keyspaces.map((keyspace) => new KeyScan(keyspace));
  }

  async run(): Promise<ServerSample> {
    const { source, scans, leftOut, notes } = this;
    const { scansAll, scanBounds = SCAN_BOUNDS } = this.options;
    // The reads should not protect keys from eviction. A server that refuses this is sampled all the same.
    for (const connection of source.primaries.connections) await connection.sendAll([['client', 'NO-TOUCH', 'ON']]);
    const memory = await this.fetchMemory();
    for (const bound of scansAll ? [Infinity] : scanBounds) {
      await this.scanTo(bound);
      if (this.missedBytes(memory) === 0 && this.relativeError <= MAX_RELATIVE_ERROR) break;
    }
    if (Number.isNaN(this.extrapolatedBytes))
      throw new DcacheError('INVALID_ARGUMENT', `the user may not run DBSIZE to count the keys; ${SCAN_REMEDY}`);
    this.noteDoubts(memory);

    const reader = new PartReader();
    const { keys, unreadBytes } = await this.readSample(reader, memory);
    const denied = reader.isDumpDenied ? 'DUMP' : keys.length > 0 && !this.hasSizes ? 'MEMORY USAGE' : undefined;
    if (denied !== undefined)
      notes.push(`the server denies ${denied}, so consumer groups and the TTLs of hash fields are not counted`);
    if (unreadBytes > 0)
      notes.push(`${formatBytes(unreadBytes)} in very large elements were not read, and count as incompressible`);
    const counts = new Map<DataType, number>();
    for (const scan of scans)
      for (const [type, count] of this.counts.get(scan) ?? [])
        counts.set(type, (counts.get(type) ?? 0) + Math.round(count * scan.factor));
    return {
      keys,
      counts,
      unsampledBytes: this.missedBytes(memory) + unreadBytes,
      redisBytes: await this.redisBytesOf(memory),
      ...(await this.fetchLimit()),
      expired: { before: 0, since: 0 },
      leftOut,
      notes,
      unreadableEncodings: reader.unreadableEncodings,
    };
  }

  private get scanned(): number {
    return sumOf(this.scans, ({ scanned }) => scanned);
  }

  private get isPartial(): boolean {
    return this.scans.some(({ factor }) => factor !== 1);
  }

  /** The memory of all keys in Redis. */
  private get extrapolatedBytes(): number {
    return sumOf(this.scans, ({ bytes, factor }) => bytes * factor);
  }

  /** The standard error of `extrapolatedBytes`, as a share of it. */
  private get relativeError(): number {
    const variance = sumOf(this.scans, ({ squares, bytes, scanned, factor }) =>
      factor === 1 ? 0 : factor * (factor - 1) * Math.max(0, squares - bytes ** 2 / scanned),
    );
    return variance === 0 ? 0 : Math.sqrt(variance) / this.extrapolatedBytes;
  }

  /** Returns the memory of keys that the scan has evidently missed. */
  private missedBytes(memory: ServerMemory | string): number {
    if (typeof memory === 'string' || !this.isPartial || !this.hasSizes) return 0;
    const missed = memory.datasetBytes - this.extrapolatedBytes;
    return missed > Math.max(MIN_UNEXPLAINED_BYTES, (1 - MIN_EXPLAINED_SHARE) * memory.datasetBytes) ? missed : 0;
  }

  /** Returns the memory of all primaries, or why INFO does not give that of the sampled data. */
  private async fetchMemory(): Promise<ServerMemory | string> {
    const { primaries } = this.source;
    const { database } = primaries.topology.address;
    if ((await primaries.dcacheCluster()) !== undefined) return 'the server is dcache';
    if (primaries.hidden.has('database')) return 'the user may not run INFO';
    let [usedBytes, datasetBytes, bufferBytes] = [0, 0, 0];
    for (const connection of primaries.connections) {
      const fields = await connection.info('memory');
      if (!(Number(fields.get('used_memory')) > 0)) return `${connection.name} denies INFO memory`;
      const databases = database === undefined ? [] : [...(await connection.info('keyspace')).keys()];
      if (databases.some((name) => name !== `db${database}`)) return 'INFO includes the other databases';
      const used = Number(fields.get('used_memory'));
      const reported = sumOf(BUFFER_FIELDS, (name) => Number(fields.get(name) ?? 0));
      // The figures for clients are updated periodically, so they may include buffers that have been freed.
      const buffers = reported < used ? reported : 0;
      usedBytes += used - buffers;
      bufferBytes += buffers;
      datasetBytes += Number(fields.get('used_memory_dataset') ?? 0);
    }
    return { usedBytes, datasetBytes, bufferBytes };
  }

  private async fetchLimit(): Promise<Pick<DataSample, 'policyName' | 'maxMemoryBytes'>> {
    const all = await Promise.all(this.source.primaries.connections.map((connection) => connection.info('memory')));
    return {
      policyName: all[0]?.get('maxmemory_policy'),
      maxMemoryBytes: sumOf(all, (fields) => Number(fields.get('maxmemory') ?? 0)),
    };
  }

  private async redisBytesOf(memory: ServerMemory | string): Promise<number | undefined> {
    if (typeof memory !== 'string') {
      if (memory.bufferBytes >= MIN_NOTED_BUFFER_BYTES)
        this.notes.push(
          `the memory of the source excludes ${formatBytes(memory.bufferBytes)} in its replication backlog and its client and AOF buffers`,
        );
      return memory.usedBytes;
    }
    if (!this.hasSizes || (await this.source.dcacheCluster()) !== undefined)
      return void this.notes.push(`${memory}, so the memory of the source is unknown`);
    this.notes.push(`${memory}, so the memory of the source is the sum of MEMORY USAGE, which omits its own overhead`);
    return Math.round(this.extrapolatedBytes);
  }

  /** Scans the same share of each keyspace. */
  private async scanTo(bound: number): Promise<void> {
    const total = this.source.count();
    for (const scan of this.scans) {
      const quota =
        total === undefined ? bound : total <= bound ? Infinity : (bound * (scan.keyspace.keys ?? 0)) / total;
      for await (const keys of scan.continueTo(quota)) {
        for (const key of keys) this.add(scan, key);
        this.options.progress.update(this.scanned, `${this.scanned} keys`);
      }
    }
  }

  private add(scan: KeyScan, sized: SizedKey): void {
    const { leftOut } = this;
    const { name, type, bytes, stringBytes = 0 } = sized;
    this.options.onKey?.(sized);
    this.hasSizes ||= sized.isMeasured;
    const database = this.source.primaries.topology.address.database === undefined ? scan.keyspace.database : 0;
    if (database >= DATABASES) return leftOut.add('database', name, `the cluster has no database ${database}`);
    if (!isSupportedType(type)) return leftOut.addType(type);
    const problem =
      stringBytes > LIMITS.maxStringBytes
        ? `the value has ${stringBytes} bytes, at most ${LIMITS.maxStringBytes} are allowed`
        : problemOf(name, 0);
    if (problem !== undefined) return leftOut.addRefused(name, problem);
    const counts = this.counts.get(scan) ?? new Map<DataType, number>();
    this.counts.set(scan, counts.set(type, (counts.get(type) ?? 0) + 1));
    this.sample.offer(bytes, () => {
      // The name is a view of a whole reply.
      const copy = new Uint8Array(name);
      return { ...sized, type, scan, name: Buffer.from(copy.buffer), key: keyIn(database, copy) };
    });
  }

  private noteDoubts(memory: ServerMemory | string): void {
    const { notes, relativeError } = this;
    const hidden = this.source.primaries.hidden.get('database');
    if (hidden !== undefined) notes.push(hidden);
    if (!this.isPartial) return;
    const missedBytes = this.missedBytes(memory);
    const scanned = `${amount(this.scanned)} of ${amount(this.source.count() ?? 0)} keys were scanned`;
    if (missedBytes > 0) {
      const missed = `${formatBytes(missedBytes)} of the server's data, probably in a few large keys`;
      notes.push(`${scanned}, which missed ${missed}. That counts as incompressible; ${SCAN_REMEDY}`);
    } else if (relativeError > MAX_RELATIVE_ERROR) {
      const error = `the result may be off by ${Math.round(100 * relativeError)}% or more`;
      notes.push(`${scanned}, and their sizes vary so much that ${error}; ${SCAN_REMEDY}`);
    } else notes.push(`${scanned}; to find every large or unsupported key, ${SCAN_REMEDY}`);
  }

  private async readSample(
    reader: PartReader,
    memory: ServerMemory | string,
  ): Promise<{ readonly keys: readonly Weighted<SampledKey>[]; readonly unreadBytes: number }> {
    const candidates = this.sample.items();
    const parts = new Map<Candidate, PartRead>();
    for (const scan of this.scans) {
      const { connection, database } = scan.keyspace;
      await connection.select(database);
      const own = candidates.filter((candidate) => candidate.scan === scan);
      for (const group of groupsOf(own, CONCURRENT_KEYS, CONCURRENT_BYTES, costOf))
        await Promise.all(group.map(async (each) => parts.set(each, await reader.read(connection, each))));
    }
    // The keys that were not scanned cannot take more than the rest of the server's memory.
    const scannedBytes = sumOf(this.scans, ({ bytes }) => bytes);
    const maxRestBytes = typeof memory === 'string' ? Infinity : Math.max(0, memory.usedBytes - scannedBytes);
    const restBytes = this.extrapolatedBytes - scannedBytes;
    const restShare = this.hasSizes && restBytes > maxRestBytes ? maxRestBytes / restBytes : 1;

    const keys: Weighted<SampledKey>[] = [];
    let unreadBytes = 0;
    for (const { item, weight: amongScanned } of this.sample.weighted((each) => parts.get(each) !== 'gone')) {
      const weight = amongScanned * (1 + (item.scan.factor - 1) * restShare);
      const part = parts.get(item);
      if (typeof part === 'object') keys.push({ item: { key: item.key, ...part }, weight });
      else unreadBytes += weight * item.bytes;
    }
    return { keys, unreadBytes };
  }
}
