/** The sample values of the benchmarks that measure compression: generated families, or the contents of a file. */
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { FAMILIES, SyntheticValues } from './synthetic-values.js';

export interface ValueSource {
  readonly name: string;
  /** Starts a sequence of values. The same seed gives the same sequence. */
  readonly begin: (seed: number) => () => string;
}

/** @param file a JSON array of strings, which is repeated as often as needed; without it, one source for each generated family */
export function valueSources(file: string | undefined): readonly ValueSource[] {
  if (file === undefined) {
    return FAMILIES.map((family) => ({
      name: family,
      begin: (seed) => {
        const made = new SyntheticValues(seed);
        return () => made.next(family);
      },
    }));
  }
  const given: unknown = JSON.parse(readFileSync(file, 'utf8'));
  if (!Array.isArray(given) || given.length === 0 || !given.every((value) => typeof value === 'string'))
    throw new RangeError(`${file} must contain a JSON array of at least one string`);
  const begin = (): (() => string) => {
    let next = 0;
    return () => given[next++ % given.length] ?? '';
  };
  return [{ name: basename(file, '.json'), begin }];
}
