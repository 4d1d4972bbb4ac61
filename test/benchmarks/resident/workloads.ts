/** The workloads of the resident memory benchmark. They are deterministic, so that dcache and Valkey receive the same commands. */
import { gzipSync } from 'node:zlib';
import { Prng } from '../../../src/base/prng.js';
import { keyOf } from '../../../src/bench/workload/entries.js';
import type { ValueSource } from '../compression/value-sources.js';
import { valuesAround } from '../shared/value-sizes.js';

export type Command = readonly (string | Uint8Array)[];

/** Returns the next command at each call. */
export type Commands = () => Command;

export interface Phase {
  readonly name: string;
  readonly count: number;
  /** Starts the same sequence of commands at each call. */
  readonly begin: () => Commands;
}

export interface Workload {
  readonly name: string;
  readonly load: Phase;
  /** The phases that follow the load. */
  readonly changes: readonly Phase[];
  /** Overwrites random keys without end. */
  readonly overwrites: () => Commands;
}

/** Starts a sequence of commands, each of which writes the key with the given number. */
type Writer = (seed: number) => (key: number) => Command;

const LOAD_SEED = 1;
const OVERWRITE_SEED = 2;
const DAY_SECONDS = '86400';
const HASH_FIELDS = Array.from({ length: 8 }, (_, i) => `field${i}`);

/** Workloads with incompressible values, whose titles give the mean size. @param scale multiplies the number of keys */
export function standardWorkloads(scale: number): readonly Workload[] {
  const millions = (count: number): number => keyCount(count, scale);
  const kib = loadOnly(
    'kib',
    `${countOf(millions(1))} values of 1 KiB`,
    millions(1),
    noiseWriter(1024, (key, value) => ['SET', key, value()]),
  );
  const small = loadOnly(
    'small',
    `${countOf(millions(4))} values of 100 B with a TTL`,
    millions(4),
    noiseWriter(100, (key, value) => ['SET', key, value(), 'EX', DAY_SECONDS]),
  );
  const hashes = loadOnly(
    'hashes',
    `${countOf(millions(1))} hashes of 8 x 30 B`,
    millions(1),
    noiseWriter(30, (key, value) => ['HSET', key, ...HASH_FIELDS.flatMap((field) => [field, value()])]),
  );
  return [
    { ...kib, changes: [overwritten(kib, 2), nineInTenDeleted(kib.load.count)] },
    { ...small, changes: [overwritten(small, 1)] },
    hashes,
  ];
}

/** A million sample values, loaded and then overwritten once. */
export function sampleWorkload({ name, begin }: ValueSource, scale: number): Workload {
  const keys = keyCount(1, scale);
  const workload = loadOnly(name, `${countOf(keys)} values (${name})`, keys, (seed) => {
    const next = begin(seed);
    return (key) => ['SET', keyOf(key), next()];
  });
  return { ...workload, changes: [overwritten(workload, 1)] };
}

/** A million sample values as hashes, with a field for each property of the JSON object. */
export function hashWorkload({ name, begin }: ValueSource, scale: number): Workload {
  const keys = keyCount(1, scale);
  const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));
  return loadOnly(name, `${countOf(keys)} hashes (${name})`, keys, (seed) => {
    const next = begin(seed);
    return (key) => [
      'HSET',
      keyOf(key),
      ...Object.entries(JSON.parse(next()) as object)
        .flat()
        .map(textOf),
    ];
  });
}

/** The compressed values are cached up to this number, because those of a file repeat. */
const MAX_CACHED_VALUES = 100_000;

/** Returns the commands of a client that compresses each text that it sets. */
export function withGzip(next: Commands): Commands {
  const cache = new Map<string, Buffer>();
  return () => {
    const command = next();
    const [name, , value] = command;
    if (name !== 'SET' || typeof value !== 'string') return command;
    const compressed = cache.get(value) ?? Buffer.from(gzipSync(value, { chunkSize: 1024 }));
    if (cache.size < MAX_CACHED_VALUES) cache.set(value, compressed);
    return command.with(2, compressed);
  };
}

function loadOnly(name: string, title: string, keys: number, writer: Writer): Workload {
  const begin = (): Commands => {
    const write = writer(LOAD_SEED);
    let key = 0;
    return () => write(key++);
  };
  const overwrites = (): Commands => {
    const write = writer(OVERWRITE_SEED);
    const prng = new Prng(OVERWRITE_SEED);
    return () => write(prng.below(keys));
  };
  return { name, load: { name: `${title}, loaded`, count: keys, begin }, changes: [], overwrites };
}

function overwritten({ load, overwrites }: Workload, times: 1 | 2): Phase {
  return {
    name: `overwritten ${times === 1 ? 'once' : 'twice'} at random`,
    count: times * load.count,
    begin: overwrites,
  };
}

/** Every tenth key stays, so that no segment becomes empty by the deletions alone. */
function nineInTenDeleted(keys: number): Phase {
  const begin = (): Commands => {
    let key = 0;
    return () => {
      if (key % 10 === 0) key++;
      return ['DEL', keyOf(key++)];
    };
  };
  return { name: 'nine in ten deleted', count: keys - Math.ceil(keys / 10), begin };
}

function noiseWriter(meanBytes: number, command: (key: Buffer, value: () => Buffer) => Command): Writer {
  const valueOf = valuesAround(meanBytes);
  return (seed) => {
    const prng = new Prng(seed);
    const value = (): Buffer => valueOf(prng.uint32());
    return (key) => command(keyOf(key), value);
  };
}

function keyCount(millions: number, scale: number): number {
  return Math.max(10, Math.round(millions * 1e6 * scale));
}

function countOf(count: number): string {
  return count.toLocaleString('en-US');
}
