/**
 * Measures a sample in the real store, and scales the result to the whole data set. The keys are stored twice: as they
 * are, to train a dictionary as the Raft leader does, and then compressed as a primary does it.
 */
import { CompressedWrites, type CompressionRules, NO_COMPRESSION } from '../../actors/compression/compressed-writes.js';
import { DICTIONARY_TIMINGS, isWorthAdopting } from '../../actors/compression/dictionary-trainer.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { NULL_METRICS } from '../../base/metrics.js';
import { Prng } from '../../base/prng.js';
import { slotOf } from '../../base/slots.js';
import { tryDictionary } from '../../core/compression/dictionary-trial.js';
import { ValueCompressor } from '../../core/compression/value-compressor.js';
import type { Zstandard } from '../../core/compression/zstandard.js';
import { fieldsIn } from '../../protocol/fields.js';
import { Recompression } from '../../core/store/compression/recompression.js';
import { type SampledValue, sampleValues, withOwners } from '../../core/store/compression/sample-values.js';
import { type DataType, isCollection } from '../../protocol/data-types.js';
import { ALL_DATABASES } from '../../protocol/databases.js';
import { NEWEST_FORMATS } from '../../core/store/formats.js';
import { NO_LIMIT } from '../../core/store/reclaim/memory-limiter.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import { ALWAYS, type KeyWrite, type Lifetime, NO_EXPIRY } from '../../protocol/requests.js';
import { SegmentKvStore } from '../../core/store/segment-kv-store.js';
import { compacted } from '../../core/types/elements.js';
import { sharedZstandard } from '../../platform/system/zstandard.js';
import { chunksOf } from '../../service/whole-collections.js';
import type { Weighted } from './priority-sample.js';
import { type DataSample, PART_BYTES, type SampledKey } from './sample.js';

const DICTIONARY = 1;
/** A record has the same size with any expiry time, and the store's clock never advances. */
const SOME_TTL: Lifetime = { type: 'ttl', ttlMs: 60_000 };
/** Deferred records are due after a second, so the second of two steps this far apart finds all of them. */
const STEP_MS = 2_000;
/** A slot's sampled size is taken as its real one if the standard error is at most this share of it. */
const MAX_SLOT_ERROR = 1 / 3;

/** One copy of some data in the store. */
export interface Stored {
  /** The size of the records, with their headers. */
  readonly bytes: number;
  /** The number of index entries. */
  readonly records: number;
}

export interface DataSize extends Stored {
  readonly uncompressedBytes: number;
  /** About how much the writes supersede on the way, if all keys were measured. */
  readonly deadBytes?: number;
  /** The most that one write has in the log at a time, if all keys were measured. */
  readonly largestEntryBytes?: number;
  readonly dictionary?: Uint8Array | undefined;
  readonly bytesByType: ReadonlyMap<DataType, number>;
  /** The data that is known to be in certain hash slots, such as large keys and hash tags. The rest is spread evenly. */
  readonly bySlot: ReadonlyMap<number, Stored>;
}

const sumOf = (all: readonly Stored[], what: keyof Stored): number => all.reduce((sum, one) => sum + one[what], 0);

export function measure(
  { keys, unsampledBytes }: Pick<DataSample, 'keys' | 'unsampledBytes'>,
  rules: CompressionRules,
): DataSize {
  const zstandard = sharedZstandard();
  const plain = new SampleStore(zstandard, rules);
  const uncompressed = plain.addAll(keys);
  const uncompressedBytes = sumOf(uncompressed, 'bytes') + unsampledBytes;
  const trains = rules.isOn && uncompressedBytes >= DICTIONARY_TIMINGS.minStoredBytes;
  const dictionary = trains ? plain.train() : undefined;
  const measured = dictionary === undefined ? uncompressed : new SampleStore(zstandard, rules, dictionary).addAll(keys);

  const bytesByType = new Map<DataType, number>();
  const slots = new Map<number, { bytes: number; records: number; variance: number }>();
  for (const { item, weight, bytes, records } of measured) {
    bytesByType.set(item.type, (bytesByType.get(item.type) ?? 0) + bytes);
    const slot = slotOf(item.key);
    const sums = slots.get(slot) ?? { bytes: 0, records: 0, variance: 0 };
    const variance = sums.variance + Math.max(0, 1 - 1 / weight) * bytes ** 2;
    slots.set(slot, { bytes: sums.bytes + bytes, records: sums.records + records, variance });
  }
  return {
    bytes: sumOf(measured, 'bytes') + unsampledBytes,
    records: sumOf(measured, 'records'),
    uncompressedBytes,
    dictionary,
    bytesByType,
    bySlot: new Map([...slots].filter(([, { bytes, variance }]) => Math.sqrt(variance) <= MAX_SLOT_ERROR * bytes)),
  };
}

/**
 * Measures all keys instead of a sample, in bounded memory.
 * @param read Passes each key to `add`, a large one in parts.
 */
export async function measureAll(
  read: (add: (part: SampledKey) => void) => Promise<void>,
  rules: CompressionRules,
  dictionary: Uint8Array | undefined,
): Promise<Pick<DataSize, keyof Stored | 'bySlot' | 'deadBytes' | 'largestEntryBytes'>> {
  const store = new SampleStore(sharedZstandard(), rules, dictionary);
  const bySlot = new Map<number, Stored>();
  let [heldBytes, deadBytes] = [0, 0];
  await read((item) => {
    const slot = slotOf(item.key);
    const sizes = [...store.addAll([{ item, weight: 1 }]), bySlot.get(slot) ?? { bytes: 0, records: 0 }];
    bySlot.set(slot, { bytes: sumOf(sizes, 'bytes'), records: sumOf(sizes, 'records') });
    if ((heldBytes += item.key.length + item.bytes.length) < PART_BYTES) return;
    deadBytes += store.clear();
    heldBytes = 0;
  });
  const { largestEntryBytes } = store;
  const slots = [...bySlot.values()];
  return { bytes: sumOf(slots, 'bytes'), records: sumOf(slots, 'records'), bySlot, deadBytes, largestEntryBytes };
}

/** Returns what a node that held these keys would sample for training. */
export function valuesToTrainOn(keys: readonly SampledKey[]): readonly SampledValue[] {
  const store = new SampleStore(sharedZstandard(), NO_COMPRESSION);
  store.addAll(keys.map((item) => ({ item, weight: 1 })));
  return store.sample();
}

class SampleStore {
  largestEntryBytes = 0;
  private readonly zstandard: Zstandard;
  private readonly store: SegmentKvStore;
  private readonly writes: CompressedWrites;
  private readonly recompression: Recompression;
  private nowMs = 0;

  constructor(zstandard: Zstandard, rules: CompressionRules, dictionary?: Uint8Array) {
    this.zstandard = zstandard;
    const compressor = new ValueCompressor(zstandard);
    const writes = new CompressedWrites({
      compressor,
      rules,
      maxBytes: LIMITS.maxCompressedBytes,
      metrics: NULL_METRICS,
    });
    this.writes = writes;
    this.store = new SegmentKvStore({ compressor });
    this.store.setMemoryRules({ ...NO_LIMIT, ...NEWEST_FORMATS });
    this.store.segmentStore.values.compression = this.recompression = new Recompression({
      compressor,
      isImmediate: true,
      blocks: writes,
      isWantedFor: (key) => writes.isWantedFor(key),
      compress: (value) => writes.compress(value),
      obsoleteBelow: () => 0,
      retiredBelow: () => 0,
    });
    if (dictionary === undefined) return;
    compressor.take([{ number: DICTIONARY, bytes: dictionary, isZstandard: true }], DICTIONARY);
    this.store.setDictionaries(DICTIONARY, new Set([DICTIONARY]));
  }

  /** Stores the keys, and returns for each what the keys that it stands for would take. */
  addAll(keys: readonly Weighted<SampledKey>[]): readonly (Weighted<SampledKey> & Stored)[] {
    const { table, index } = this.store.segmentStore.partition;
    return keys.map(({ item, weight }) => {
      // SCAN may return a key twice.
      this.apply({ type: 'delete', key: item.key, condition: ALWAYS });
      const [bytes, records] = [table.liveBytes, index.size];
      this.write(item);
      this.recompress();
      const factor = weight * item.scale;
      return { item, weight, bytes: (table.liveBytes - bytes) * factor, records: (index.size - records) * factor };
    });
  }

  /** Removes all records, and returns the bytes of the dead ones. */
  clear(): number {
    const { writtenBytes, liveBytes } = this.store.segmentStore.partition.table;
    this.store.apply({ type: 'flush', database: ALL_DATABASES });
    return writtenBytes - liveBytes;
  }

  sample(): readonly SampledValue[] {
    const random = new Prng(1);
    return sampleValues([this.store.segmentStore], DICTIONARY_TIMINGS.sampleBytes, {
      random: () => random.uint32() / 2 ** 32,
      isExcluded: (key) => this.writes.isExcluded(key),
    });
  }

  /** Returns the dictionary that a cluster with these values would adopt, if any. */
  train(): Uint8Array | undefined {
    const samples = withOwners(this.sample());
    if (samples.length === 0) return undefined;
    const trial = tryDictionary({ samples, present: undefined, maxBytes: LIMITS.maxDictionaryBytes }, this.zstandard);
    return isWorthAdopting(trial) ? trial.dictionary : undefined;
  }

  /** Sends the requests of RESTORE. */
  private write({ key, type, bytes, hasExpiry }: SampledKey): void {
    const lifetime = hasExpiry ? SOME_TTL : NO_EXPIRY;
    // A document takes as much memory as a string.
    if (!isCollection(type))
      return this.apply({ type: 'set', key, value: bytes, lifetime, condition: ALWAYS, returnOld: false });
    for (const fields of chunksOf(type === 'zset' ? compacted(fieldsIn(bytes)) : fieldsIn(bytes)))
      this.apply({ type: 'change-hash', key, change: { type: 'set', fields, of: type } });
    if (hasExpiry) this.apply({ type: 'expire', key, lifetime });
  }

  private apply(write: KeyWrite): void {
    const entryBytes = Math.min(requestBytes(write), write.type === 'set' ? LIMITS.valuePieceBytes : Infinity);
    this.largestEntryBytes = Math.max(this.largestEntryBytes, entryBytes);
    const reply = this.store.apply(this.writes.of(write));
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
  }

  /** Compresses the records that a write has deferred, such as those of a large string. */
  private recompress(): void {
    const { store, recompression } = this;
    for (let steps = 0; steps < 2 || recompression.isUrgent; steps++)
      for (const rewrite of recompression.step(store.segmentStore, (this.nowMs += STEP_MS)))
        store.apply({ type: 'rewrite', ...rewrite });
  }
}
