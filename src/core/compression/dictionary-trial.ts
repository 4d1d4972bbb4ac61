/**
 * This module evaluates whether a new dictionary is worthwhile. It trains the dictionary on one half of a sample and
 * tests it on the other.
 */
import { trainDictionary } from './dictionary-trainer.js';
import { ValueCompressor } from './value-compressor.js';

export interface TrialJob {
  /** A random sample of the cluster's values. */
  readonly values: readonly Uint8Array[];
  /** The dictionary in use, or undefined if there is none. */
  readonly present: Uint8Array | undefined;
  /** Running nodes of earlier releases send this name, also after their package has been replaced. */
  readonly mostBytes: number;
}

export interface Trial {
  readonly dictionary: Uint8Array<ArrayBuffer>;
  /** The compressed size as a share of the original, with the new dictionary and with the current one. */
  readonly share: number;
  readonly presentShare: number;
}

export function tryDictionary({ values, present, mostBytes: maxBytes }: TrialJob): Trial {
  const distinct = [...new Map(values.map((value) => [Buffer.from(value).toString('latin1'), value])).values()];
  const dictionary = trainDictionary(
    distinct.filter((_, i) => i % 2 === 0),
    maxBytes,
  );
  const others = distinct.filter((_, i) => i % 2 === 1);
  return {
    dictionary,
    share: ratioWith(dictionary, others),
    presentShare: present === undefined ? 1 : ratioWith(present, others),
  };
}

function ratioWith(dictionary: Uint8Array, values: readonly Uint8Array[]): number {
  const packer = new ValueCompressor();
  packer.take([{ number: 1, bytes: dictionary }], 1);
  let [before, after] = [0, 0];
  for (const value of values) {
    before += value.length;
    after += packer.compress(value, Infinity)?.length ?? value.length;
  }
  return before === 0 ? 1 : after / before;
}
