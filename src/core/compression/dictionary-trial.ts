/**
 * This module evaluates whether a new dictionary is worthwhile. It trains the dictionary on three quarters of a sample
 * and tests it on the rest.
 */
import { toLatin1 } from '../../base/bytes.js';
import { type Sample, trainDictionary } from './dictionary-trainer.js';
import { ValueCompressor } from './value-compressor.js';
import type { Zstandard } from './zstandard.js';

/** The space that a dictionary leaves for its entropy tables, which take about 150 bytes. */
const TABLE_BYTES = 512;
const TESTED_ONE_IN = 4;
/** Shares that differ by less than this fraction count as equal. Sampling alone varies them by about a third of it. */
const SHARE_TOLERANCE = 0.05;

export interface TrialJob {
  /** A random sample of the cluster's values. */
  readonly samples: readonly Sample[];
  /** The Zstandard dictionary in use, or undefined if there is none. */
  readonly present: Uint8Array | undefined;
  readonly maxBytes: number;
  /** The `presentShare` of a recent trial that found no gain. If it is still about the same, training is skipped. */
  readonly fruitlessShare?: number | undefined;
}

export interface Trial {
  readonly dictionary: Uint8Array;
  /** The compressed size as a share of the original, with the new dictionary and with the current one. */
  readonly share: number;
  readonly presentShare: number;
}

export function tryDictionary(job: TrialJob, zstandard: Zstandard): Trial {
  const { samples, present, maxBytes, fruitlessShare = Infinity } = job;
  const distinct = [...new Map(samples.map((sample) => [toLatin1(sample.bytes), sample])).values()];
  const isTested = (i: number): boolean => i % TESTED_ONE_IN === 1;
  const trained = distinct.filter((_, i) => !isTested(i));
  const tested = distinct.filter((_, i) => isTested(i));
  const presentShare = present === undefined ? 1 : ratioWith(zstandard, present, tested);
  if (present !== undefined && Math.abs(presentShare - fruitlessShare) < SHARE_TOLERANCE * presentShare)
    return { dictionary: present, share: presentShare, presentShare };
  const content = trainDictionary(trained, maxBytes - TABLE_BYTES);
  const withTables = zstandard.addEntropyTables(
    content,
    trained.map(({ bytes }) => bytes),
  );
  const dictionary = withTables.length <= maxBytes ? withTables : content;
  return {
    dictionary,
    share: ratioWith(zstandard, dictionary, tested),
    presentShare,
  };
}

function ratioWith(zstandard: Zstandard, dictionary: Uint8Array, samples: readonly Sample[]): number {
  const compressor = new ValueCompressor(zstandard);
  compressor.take([{ number: 1, bytes: dictionary, isZstandard: true }], 1);
  let [before, after] = [0, 0];
  for (const { bytes } of samples) {
    before += bytes.length;
    after += compressor.compress(bytes, Infinity)?.length ?? bytes.length;
  }
  return before === 0 ? 1 : after / before;
}
