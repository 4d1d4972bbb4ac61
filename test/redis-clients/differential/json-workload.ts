/**
 * Generates JSON commands on random documents. It leaves out the cases in which Kvrocks 2.14 differs from Redis:
 *
 * - It has no legacy paths, sorts members, and turns a product of 5.0 into 5.
 * - It creates missing parents, and has its own replies for missing keys and indexes out of range.
 * - It lists the results of an update backwards, and counts values within a removed one.
 * - JSON.ARRINDEX can crash it on an empty array.
 */
import { Prng } from '../../../src/base/prng.js';
import type { Words } from './workload.js';

const KEYS = ['json:1', 'json:2', 'json:3'];
const SCALARS = String.raw`0 1 -2 7 2.25 "" "a" "]\",\n" true false null`.split(' ');
const STEPS = '.a .b .* .* [0] [-1] [5] [0,1] [1:] [:-1] [::2] ["a","b"] ..a [?(@.a==1)] [?(@>0)]'.split(' ');
const WITHOUT_REPLY = 'redis.call(unpack(ARGV))';

/** K is the key, V a value, O an object, and N an integer. P is the path of one value, and Q selects any number. */
const READS =
  'GET K Q, MGET K json:1 Q, TYPE K Q, STRLEN K Q, ARRLEN K Q, ARRINDEX K Q V, OBJKEYS K Q, OBJLEN K Q'.split(', ');
const REPLACEMENTS = 'SET K P V, MSET K P V, MERGE K P O'.split(', ');
const UPDATES = `DEL K P, CLEAR K P, TOGGLE K P, NUMINCRBY K P N, NUMMULTBY K P 3, STRAPPEND K P "x", ARRAPPEND K P V V,
  ARRINSERT K P -1 V, ARRPOP K P N, ARRTRIM K P 1 2`.split(/,\s+/);

export class JsonWorkload {
  readonly setup: readonly Words[] = KEYS.map((key) => ['JSON.SET', key, '$', '0']);
  private readonly prng: Prng;

  constructor(seed: number) {
    this.prng = new Prng(seed);
  }

  nextPipeline(): readonly Words[] {
    return [...KEYS, ...KEYS].flatMap((key) => this.nextCase(key));
  }

  finalReads(): readonly Words[] {
    return [['JSON.MGET', ...KEYS, '$']];
  }

  private nextCase(key: string): readonly Words[] {
    const { prng } = this;
    const paths: string[] = [];
    const document = this.container(2, '$', paths);
    const placeholders: Readonly<Record<string, () => string>> = {
      K: () => key,
      V: () => this.value(prng.below(2), '', []),
      O: () => `{"a":${this.value(1, '', [])}}`,
      N: () => String(prng.below(7) - 3),
      P: () => prng.pick(paths),
      Q: () =>
        (prng.chance(1, 4) ? prng.pick(paths) : '$') + prng.pick(STEPS) + (prng.chance(1, 3) ? prng.pick(STEPS) : ''),
    };
    const expand = (form: string): Words => `JSON.${form}`.split(' ').map((word) => placeholders[word]?.() ?? word);
    const write = prng.chance(1, 2)
      ? expand(prng.pick([...REPLACEMENTS, ...UPDATES]))
      : ['EVAL', WITHOUT_REPLY, '1', key, ...expand(prng.pick(UPDATES).replace(' P', ' Q'))];
    return [['JSON.SET', key, '$', document], expand(prng.pick(READS)), write, ['JSON.GET', key]];
  }

  /** @param paths Receives the path of the value and those of its descendants. */
  private value(depth: number, path: string, paths: string[]): string {
    paths.push(path);
    return this.prng.below(depth + 1) === 0 ? this.prng.pick(SCALARS) : this.container(depth - 1, path, paths);
  }

  private container(depth: number, path: string, paths: string[]): string {
    const names = ['a', 'b', 'c'].slice(0, 1 + this.prng.below(3));
    return this.prng.chance(1, 2)
      ? `[${names.map((_, i) => this.value(depth, `${path}[${i}]`, paths)).join()}]`
      : `{${names.map((name) => `"${name}":${this.value(depth, `${path}.${name}`, paths)}`).join()}}`;
  }
}
