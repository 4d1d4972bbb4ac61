/** Encodes a random mix of GETs and SETs of sample values, for one connection. */
import { randomBytes } from 'node:crypto';
import { Prng } from '../../../src/base/prng.js';
import { KEY_PREFIX, keyOf } from '../../../src/bench/workload/entries.js';
import { request } from '../../support/redis-socket.js';
import { valueSources } from '../compression/value-sources.js';
import { sizeAround } from '../shared/value-sizes.js';
import { BULK, NIL, SIMPLE } from './reply-scanner.js';
import { type Requests, writeKeyDigits } from './request-batch.js';

export interface Mix {
  /** The share of SETs. */
  readonly writes: number;
  /** `random`, a family of generated values, or a file with a JSON array of strings. */
  readonly values: string;
  /** The mean size of `random` values. */
  readonly randomBytes?: number;
  /** Whether the commands are JSON.GET and JSON.SET. */
  readonly isJson?: boolean;
}

const SAMPLES = 60_000;
const RANDOM_BYTES = 830;
/** Large random values get fewer samples. */
const MAX_RANDOM_SAMPLE_BYTES = 64 * 1024 ** 2;
const setsByName = new Map<string, readonly Buffer[]>();

export class MixedRequests implements Requests {
  readonly repliesPerRequest = 1;
  private readonly writes: number;
  private readonly sets: readonly Buffer[];
  private readonly get: Buffer;
  /** It is the same for a SET, whose name and argument count are as long. */
  private readonly firstDigit: number;
  private readonly prng: Prng;
  private readonly isWrite: boolean[];

  constructor({ writes, values, randomBytes: size = RANDOM_BYTES, isJson = false }: Mix, depth: number, seed: number) {
    this.writes = writes;
    const [prefix, target] = isJson ? ['JSON.', [keyOf(0), '$']] : ['', [keyOf(0)]];
    this.get = request(`${prefix}GET`, ...target);
    this.firstDigit = this.get.indexOf(KEY_PREFIX) + KEY_PREFIX.length;
    const name = `${prefix}${values} ${size}`;
    this.sets =
      setsByName.get(name) ?? sampleValues(values, size).map((value) => request(`${prefix}SET`, ...target, value));
    setsByName.set(name, this.sets);
    this.prng = new Prng(seed + 1);
    this.isWrite = Array.from({ length: depth }, () => false);
  }

  encode(nextKey: () => number): Buffer {
    const { prng, isWrite } = this;
    const parts = isWrite.map((_, i) => {
      isWrite[i] = prng.below(1_000) < 1_000 * this.writes;
      const bytes = Buffer.from(isWrite[i] ? prng.pick(this.sets) : this.get);
      writeKeyDigits(bytes, this.firstDigit, nextKey());
      return bytes;
    });
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  isRight(index: number, type: number, value: number): boolean {
    return this.isWrite[index] === true ? type === SIMPLE : type === BULK && value !== NIL;
  }
}

function sampleValues(name: string, size: number): readonly (string | Buffer)[] {
  const length = Math.min(SAMPLES, Math.ceil(MAX_RANDOM_SAMPLE_BYTES / size));
  if (name === 'random') return Array.from({ length }, (_, n) => randomBytes(sizeAround(size, n)));
  const source = valueSources(undefined).find((family) => family.name === name);
  return Array.from({ length: SAMPLES }, (source ?? valueSources(name)[0]!).begin(1));
}
