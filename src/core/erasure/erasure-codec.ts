/**
 * Encodes, folds and rebuilds shards synchronously on the caller's thread. The public methods validate all arguments,
 * because the native kernel behind them aborts the process on some invalid ones.
 *
 * All shards of one call have the same size, a multiple of 8 bytes. Sizes that are a multiple of 64 at addresses that
 * are a multiple of 8 are fast; others are correct but slow. A target must not overlap any other argument. Arguments
 * are borrowed only for the call.
 */
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { type ErasureCode, firstPositions, type PositionSet, setOf } from './erasure-code.js';
import { compileSchedules, type Schedule, type Step } from './schedule.js';
import { type ParityContents, type RebuildPattern, solveRebuild, type WantedShard } from './solver.js';
import { Block, type XorKernel } from './xor-kernel.js';

/** An available parity shard. */
export interface ParityShard extends ParityContents {
  readonly bytes: Uint8Array;
}

export interface RebuildRequest {
  /** k entries, by data position: the segment, or null if it is not available. */
  readonly data: readonly (Uint8Array | null)[];
  readonly parities: readonly ParityShard[];
  readonly wanted: readonly RebuildTarget[];
}

export interface RebuildTarget {
  readonly shard: WantedShard;
  /** The buffer that is overwritten with the shard. */
  readonly target: Uint8Array;
}

export class ErasureCodec {
  readonly code: ErasureCode;
  readonly kernel: XorKernel;
  private readonly schedules: ScheduleCache;
  /** Memory for shared sums, reused between calls. */
  private scratch = new Uint8Array(0);

  constructor(code: ErasureCode, kernel: XorKernel) {
    this.code = code;
    this.kernel = kernel;
    this.schedules = new ScheduleCache(code);
  }

  /**
   * Computes the parity of the data shards, overwriting the parity shards.
   * @param data k shards.
   * @param parity m shards.
   * @throws INVALID_ARGUMENT on a wrong number of shards, wrong sizes or overlap.
   */
  encode(data: readonly Uint8Array[], parity: readonly Uint8Array[]): void {
    const { k, m } = this.code;
    requireThat(data.length === k, `encode got ${data.length} data shards; this code has ${k}`);
    requireThat(parity.length === m, `encode got ${parity.length} parity shards; this code has ${m}`);
    const [inputs, targets] = [data.map(toBlock), parity.map(toBlock)];
    requireShards(inputs, targets);
    if (m === 0) return;
    this.run(this.schedules.encode(), inputs, targets);
  }

  /**
   * Adds a data shard to a parity shard in place, or subtracts it. Over GF(2) these are the same, so folding twice
   * changes nothing. Folding every data position into zeros is encoding.
   * @param position The data position of `segment`, 0..k-1.
   * @param parityIndex The index of `parity`, 0..m-1.
   * @throws INVALID_ARGUMENT on a position out of range, wrong sizes or overlap.
   */
  fold(position: number, segment: Uint8Array, parityIndex: number, parity: Uint8Array): void {
    this.requireDataPosition(position);
    this.requireParityIndex(parityIndex);
    const [source, target] = [new Block(segment), new Block(parity)];
    requireShards([source], [target]);
    this.run(this.schedules.fold(position, parityIndex), [source], [target]);
  }

  /**
   * Rebuilds shards from the available data and parity shards. Each parity shard is interpreted according to its own
   * contributions. The inputs are trusted, so verify the result's checksum.
   * @throws INVALID_ARGUMENT on positions out of range, wrong sizes or overlap.
   * @throws ECC_UNDECODABLE, before any target is written, if the available shards do not determine all wanted ones.
   */
  rebuild(request: RebuildRequest): void {
    const pattern = this.requirePattern(request);
    const inputs = [
      ...request.data.map((shard) => (shard === null ? MISSING : new Block(shard))),
      ...request.parities.map(({ bytes }) => new Block(bytes)),
    ];
    const targets = request.wanted.map(({ target }) => new Block(target));
    requireShards(
      inputs.filter((block) => block !== MISSING),
      targets,
    );
    if (targets.length === 0) return;
    this.run(this.schedules.rebuild(pattern), inputs, targets);
  }

  /**
   * Returns whether `rebuild` can restore all wanted shards from the available ones.
   * @throws INVALID_ARGUMENT on positions out of range.
   */
  determines(pattern: RebuildPattern): boolean {
    this.requireContents(pattern);
    requireThat((pattern.known & ~firstPositions(this.code.k)) === 0, 'known positions must be data positions');
    return this.schedules.isDetermined(pattern);
  }

  private run(schedules: readonly Schedule[], inputs: readonly Block[], outputs: readonly Block[]): void {
    const shardBytes = outputs[0]?.length ?? 0;
    const width = this.code.packetsPerShard;
    const largestBand = bandBytes(shardBytes);
    const schedule = cheapestSchedule(schedules, this.kernel, largestBand / width);
    const step = addsWholeShards(schedule, width) ? shardBytes : largestBand;
    const scratchBytes = (schedule.scratchPackets * step) / width;
    if (scratchBytes > this.scratch.length) this.scratch = new Uint8Array(scratchBytes);
    const blocks = [...inputs, ...outputs, new Block(this.scratch)];
    for (let start = 0; start < shardBytes; start += step)
      runSchedule(schedule, this.kernel, blocks, start, Math.min(step, shardBytes - start) / width);
  }

  private requirePattern(request: RebuildRequest): RebuildPattern {
    const { k } = this.code;
    requireThat(request.data.length === k, `rebuild got ${request.data.length} data positions; this code has ${k}`);
    const known = setOf(request.data.flatMap((shard, position) => (shard === null ? [] : [position])));
    const pattern = { known, parities: request.parities, wanted: request.wanted.map(({ shard }) => shard) };
    this.requireContents(pattern);
    return pattern;
  }

  private requireContents({ parities, wanted }: RebuildPattern): void {
    for (const { index, contributions } of parities) this.requireContributions(index, contributions);
    const indexes = new Set(parities.map(({ index }) => index));
    requireThat(indexes.size === parities.length, 'a parity shard is given twice');
    for (const shard of wanted) {
      if (shard.type === 'data') this.requireDataPosition(shard.position);
      else {
        this.requireContributions(shard.index, shard.contributions);
        requireThat(shard.contributions !== 0, 'a wanted parity shard without contributions is zeros, not a rebuild');
      }
    }
  }

  private requireContributions(index: number, contributions: PositionSet): void {
    this.requireParityIndex(index);
    const isSubset = Number.isInteger(contributions) && (contributions & ~firstPositions(this.code.k)) === 0;
    requireThat(isSubset, `contributions of parity shard ${index} are not a set of data positions`);
  }

  private requireDataPosition(position: number): void {
    const isValid = Number.isInteger(position) && position >= 0 && position < this.code.k;
    requireThat(isValid, `data position ${position} is not an integer from 0 to ${this.code.k - 1}`);
  }

  private requireParityIndex(index: number): void {
    const isValid = Number.isInteger(index) && index >= 0 && index < this.code.m;
    requireThat(isValid, `parity index ${index} is not an integer from 0 to ${this.code.m - 1}`);
  }
}

/** The placeholder for an unavailable shard. No schedule reads it. */
const MISSING = new Block(new Uint8Array(0));

/**
 * Checks that a shard size is a multiple of 8 between 8 B and the limit, so that every code splits it into whole
 * packets.
 * @throws INVALID_ARGUMENT otherwise.
 */
export function requireShardSize(sizeBytes: number): void {
  if (sizeBytes > 0 && sizeBytes % 8 === 0 && sizeBytes <= LIMITS.maxShardBytes) return;
  const range = `a multiple of 8 from 8 to ${LIMITS.maxShardBytes}`;
  throw new DcacheError('INVALID_ARGUMENT', `a shard has ${sizeBytes} bytes; it must have ${range}`);
}

function requireShards(inputs: readonly Block[], targets: readonly Block[]): void {
  const sizeBytes = (targets[0] ?? inputs[0])?.length;
  if (sizeBytes === undefined) return;
  requireShardSize(sizeBytes);
  for (const input of inputs) requireSameSize(input, sizeBytes);
  targets.forEach((target, index) => {
    requireSameSize(target, sizeBytes);
    for (const input of inputs) requireThat(!overlap(input, target), OVERLAP);
    for (let other = 0; other < index; other++) requireThat(!overlap(targets[other] ?? target, target), OVERLAP);
  });
}

function toBlock(bytes: Uint8Array): Block {
  return new Block(bytes);
}

const OVERLAP = 'the target of a coding operation overlaps another of its shards';

function requireSameSize(shard: Block, sizeBytes: number): void {
  if (shard.length === sizeBytes) return;
  throw new DcacheError('INVALID_ARGUMENT', `shards of one stripe have ${shard.length} and ${sizeBytes} bytes`);
}

function overlap({ bytes: a }: Block, { bytes: b }: Block): boolean {
  if (a.buffer !== b.buffer) return false;
  return a.byteOffset < b.byteOffset + b.length && b.byteOffset < a.byteOffset + a.length;
}

function requireThat(condition: boolean, message: string): void {
  if (!condition) throw new DcacheError('INVALID_ARGUMENT', message);
}

const MAX_SINGLE_BAND_BYTES = 2 ** 18;
/**
 * The band size for large shards. The packets of all shards of a band fit together in a 1 MiB CPU cache, and those of
 * one shard are adjacent, so that they do not compete for the same cache sets. For RS(3,2) at 1 MiB with both cores
 * busy, this gives 1.1 times the throughput of a single band. At 256 KiB a single band is equal or better (0.99 to
 * 1.05), since it takes fewer calls.
 */
const BAND_BYTES = 2 ** 17;

/**
 * Returns the size of a shard's bands, except for the last one.
 *
 * Format: a shard is coded in independent bands. Packet p of a band of B bytes is its bytes p B/w to (p + 1) B/w. A
 * shard of up to 256 KiB, the largest segment size, is a single band. Larger shards have bands of 128 KiB and a last
 * band with the remainder. The addon chooses its bands from k and an assumed cache size, whereas ours depend only on
 * the shard size.
 */
function bandBytes(shardBytes: number): number {
  return shardBytes <= MAX_SINGLE_BAND_BYTES ? shardBytes : BAND_BYTES;
}

/**
 * Codes one band.
 * @param blocks The schedule's shards in its order, followed by a scratch block of at least scratchPackets times
 *   `packetBytes`. Inputs are read and outputs written. No output may overlap another block.
 * @param bandStart The offset of the band in every shard.
 * @param packetBytes The length of the band's packets.
 */
function runSchedule(
  schedule: Schedule,
  kernel: XorKernel,
  blocks: readonly Block[],
  bandStart: number,
  packetBytes: number,
): void {
  for (const { copies, sourceBlock, sourcePacket, targetBlock, targetPacket, count } of schedule.steps) {
    const source = blocks[sourceBlock];
    const target = blocks[targetBlock];
    assert(source !== undefined && target !== undefined, 'every block of the schedule is given');
    const sourceOffset = (sourceBlock === schedule.shardBlocks ? 0 : bandStart) + sourcePacket * packetBytes;
    const targetOffset = (targetBlock === schedule.shardBlocks ? 0 : bandStart) + targetPacket * packetBytes;
    if (copies) kernel.copy(source, sourceOffset, target, targetOffset, count * packetBytes);
    else kernel.xor(source, sourceOffset, target, targetOffset, count * packetBytes);
  }
}

/**
 * Returns the fastest schedule for a kernel and packet size: few calls for small packets, and few bytes for large ones.
 */
function cheapestSchedule(schedules: readonly Schedule[], kernel: XorKernel, packetBytes: number): Schedule {
  const costOf = ({ steps, packetOperations }: Schedule): number =>
    steps.length * kernel.callOverheadBytes + packetOperations * packetBytes;
  return schedules.reduce((best, candidate) => (costOf(candidate) < costOf(best) ? candidate : best));
}

/**
 * Returns whether a schedule adds only whole shards. Bands then do not affect the result, and it is fastest to use
 * none.
 */
function addsWholeShards({ steps }: Schedule, packetsPerShard: number): boolean {
  return steps.every(({ count }: Step) => count === packetsPerShard);
}

/**
 * Either equivalent schedules, of which the best depends on the kernel and packet size, or the shards that cannot be
 * determined.
 */
type CachedRebuild =
  | { readonly type: 'determined'; readonly schedules: readonly Schedule[] }
  | { readonly type: 'undetermined'; readonly shards: readonly WantedShard[] };

/**
 * Caches the compiled schedules of one code. Encode and fold have a small fixed set. Rebuild schedules are kept in an
 * LRU cache keyed by the pattern of available and wanted shards, since a failure produces the same pattern repeatedly.
 */
export class ScheduleCache {
  private readonly code: ErasureCode;
  private encodeSchedules: readonly Schedule[] | null = null;
  /** The fold schedules by coefficient, since equal coefficients have the same schedule. */
  private readonly foldSchedules = new Map<number, readonly Schedule[]>();
  /** The rebuild schedules, least recently used first. */
  private readonly rebuilds = new Map<string, CachedRebuild>();

  constructor(code: ErasureCode) {
    this.code = code;
  }

  encode(): readonly Schedule[] {
    this.encodeSchedules ??= this.compileEncode();
    return this.encodeSchedules;
  }

  fold(position: number, parityIndex: number): readonly Schedule[] {
    const coefficient = this.code.coefficients[parityIndex]?.[position] ?? 0;
    let schedules = this.foldSchedules.get(coefficient);
    if (schedules === undefined) {
      schedules = this.compileFold(position, parityIndex);
      this.foldSchedules.set(coefficient, schedules);
    }
    return schedules;
  }

  /** @throws ECC_UNDECODABLE if a wanted shard is not determined. */
  rebuild(pattern: RebuildPattern): readonly Schedule[] {
    const cached = this.lookUp(pattern);
    if (cached.type === 'determined') return cached.schedules;
    const names = cached.shards.map(nameOf).join(', ');
    const parities = pattern.parities.map(({ index }) => index).join(', ') || 'none';
    throw new DcacheError(
      'ECC_UNDECODABLE',
      `${names}: not determined by the available shards (parity ${parities}); wait for more shards`,
    );
  }

  isDetermined(pattern: RebuildPattern): boolean {
    return this.lookUp(pattern).type === 'determined';
  }

  private lookUp(pattern: RebuildPattern): CachedRebuild {
    const key = keyOf(pattern);
    const cached = this.rebuilds.get(key) ?? this.compileRebuild(pattern);
    this.rebuilds.delete(key);
    this.rebuilds.set(key, cached);
    const oldest = this.rebuilds.keys().next();
    if (this.rebuilds.size > LIMITS.maxCodecSchedules && oldest.done === false) this.rebuilds.delete(oldest.value);
    return cached;
  }

  private compileRebuild(pattern: RebuildPattern): CachedRebuild {
    const solution = solveRebuild(this.code, pattern);
    if (solution.type === 'undetermined') return solution;
    const schedules = compileSchedules(solution.program, this.code.packetsPerShard, 'assign');
    return { type: 'determined', schedules };
  }

  private compileEncode(): readonly Schedule[] {
    const { matrix, packetsPerShard } = this.code;
    const sums = Array.from({ length: matrix.rows }, (_, row) => matrix.ones(row));
    return compileSchedules({ inputs: matrix.columns, outputs: matrix.rows, sums }, packetsPerShard, 'assign');
  }

  private compileFold(position: number, parityIndex: number): readonly Schedule[] {
    const { matrix, packetsPerShard: w } = this.code;
    const sums = Array.from({ length: w }, (_, bit) =>
      matrix
        .ones(parityIndex * w + bit)
        .filter((packet) => Math.floor(packet / w) === position)
        .map((packet) => packet - position * w),
    );
    return compileSchedules({ inputs: w, outputs: w, sums }, w, 'accumulate');
  }
}

function keyOf({ known, parities, wanted }: RebuildPattern): string {
  const available = parities.map(({ index, contributions }) => `${index}=${contributions}`);
  return `${known}|${available.join()}|${wanted.map(nameOf).join()}`;
}

function nameOf(shard: WantedShard): string {
  return shard.type === 'data' ? `data ${shard.position}` : `parity ${shard.index}=${shard.contributions}`;
}
