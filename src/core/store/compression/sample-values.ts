/**
 * This module samples the compressible records of stores. Records are ordered by their hashes, so the record next to a
 * random tag is a random one.
 */
import { copyBytes, toLatin1 } from '../../../base/bytes.js';
import { looksCompressible } from '../../compression/compressibility.js';
import type { Sample } from '../../compression/dictionary-trainer.js';
import { unlessUndecodable } from '../../compression/undecodable-value.js';
import { IndexCursor } from '../index/hash-index.js';
import { pageBytesOf } from '../segments/extents.js';
import { RECORD_FRAGMENT, RecordView } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { isCandidate, readKeyOf } from './plan-rewrites.js';

/** The maximum number of failed draws, which hit small, incompressible or non-local records. */
const MAX_MISSES = 2_000;
const MAX_SAMPLES = 10_000;
/** With fewer hits per miss, the data counts as incompressible. Some random values pass for compressible by chance. */
const MIN_HITS_PER_MISS = 0.01;
/** Values of this length are probed a second time, without their first sixteenth. */
const RECHECKED_BYTES = 256;

/** A value, or a part of a collection or large string, with its key. */
export interface SampledValue {
  readonly key: Uint8Array;
  readonly bytes: Uint8Array;
}

export interface NodeSample {
  /** The live bytes of the partitions of which the node is primary. */
  readonly storedBytes: number;
  readonly values: readonly SampledValue[];
}

/** Numbers the keys of the values, which may come from several nodes. */
export function withOwners(values: readonly SampledValue[]): readonly Sample[] {
  const owners = new Map<string, number>();
  return values.map(({ key, bytes }) => {
    const name = toLatin1(key);
    const owner = owners.get(name) ?? owners.size + 1;
    owners.set(name, owner);
    return { bytes, owner };
  });
}

export interface SamplingDeps {
  /** Returns a number from 0 up to but excluding 1. */
  random(): number;
  isExcluded(key: Uint8Array): boolean;
}

/** Returns copies of random values until they total about `maxBytes`. It returns none if hardly any is compressible. */
export function sampleValues(
  stores: readonly SegmentStore[],
  maxBytes: number,
  deps: SamplingDeps,
): readonly SampledValue[] {
  const samples: SampledValue[] = [];
  const records = stores.reduce((sum, { partition }) => sum + partition.index.size, 0);
  let [bytes, misses] = [0, 0];
  while (bytes < maxBytes && samples.length < MAX_SAMPLES && misses < MAX_MISSES + 2 * samples.length) {
    let rank = deps.random() * records;
    const store = stores.find(({ partition }) => (rank -= partition.index.size) < 0);
    const sample =
      store && unlessUndecodable(() => sampleNear(store, Math.floor(deps.random() * 2 ** 32) - 2 ** 31, deps));
    if (sample === undefined) misses++;
    else {
      bytes += sample.key.length + sample.bytes.length;
      samples.push(sample);
    }
  }
  return samples.length < MIN_HITS_PER_MISS * misses ? [] : samples;
}

const RECORD = new RecordView();
const FIRST = new RecordView();

function sampleNear(store: SegmentStore, tag: number, deps: SamplingDeps): SampledValue | undefined {
  const { partition } = store;
  const cursor = new IndexCursor();
  if (!partition.index.seek(cursor, tag) || !partition.tryReadAt(cursor.location, RECORD)) return undefined;
  if (!RECORD.endsWithin(RECORD.bytes.length) || (!RECORD.isCompressed && !isCandidate(RECORD, partition.table.layout)))
    return undefined;
  // Flushed records stay in the index for a while (I70).
  if (!partition.isReadable(cursor.location) || !readKeyOf(store, cursor.location, RECORD, FIRST)) return undefined;
  if (deps.isExcluded(FIRST.key())) return undefined;
  const key = copyBytes(FIRST.key());
  if (RECORD.kind !== RECORD_FRAGMENT) {
    const bytes = partition.contents.copyOf(RECORD);
    // A short header lets many random values pass the first probe, and a trial is expensive.
    const isRandom =
      !RECORD.isCompressed && bytes.length >= RECHECKED_BYTES && !looksCompressible(bytes, bytes.length >> 4);
    return isRandom ? undefined : { bytes, key };
  }
  // A large string is sampled in pages, so that it does not crowd out the small values, which need a dictionary most.
  const pageBytes = pageBytesOf(partition.table.layout);
  const from = pageBytes * Math.floor((deps.random() * RECORD.contentBytes) / pageBytes);
  const bytes = partition.contents.of(RECORD).slice(from, from + pageBytes);
  return looksCompressible(bytes) ? { bytes, key } : undefined;
}
