/**
 * Defines a fuzz target. Its parser must either return a consistent value for each input, or reject it with the
 * documented error.
 */
import { getHeapStatistics } from 'node:v8';
import fc from 'fast-check';
import { toHex } from '../../src/base/bytes.js';
import { mutate, someMutation } from '../support/byte-mutations.js';

/** Groups by which `npm run fuzz -- --only` chooses. */
export const GROUPS = ['config', 'cli', 'frames', 'cluster', 'store', 'folder', 'protobuf', 'redis'] as const;
export type Group = (typeof GROUPS)[number];

export interface Target {
  readonly name: string;
  readonly group: Group;
  /** Runs before the first input, and may be called again. */
  readonly prepare?: () => Promise<void>;
  /** Well-formed input: texts as UTF-8. */
  readonly corpus: fc.Arbitrary<Uint8Array>;
  /** Tokens of the format, which may be inserted anywhere. */
  readonly words?: readonly string[];
  /** Repairs the checksums of mutated input in place, so that the code after the checks is reached too. */
  readonly fixChecksums?: (input: Uint8Array) => void;
  /** Parses the input, and throws unless the result round-trips. */
  readonly read: (input: Uint8Array) => void | Promise<void>;
  /** Returns whether an error is this parser's documented rejection. */
  readonly isRefusal: (error: unknown) => boolean;
}

export interface Tally {
  read: number;
  refused: number;
}

/** The CPU time limit for one input, which is independent of the machine's load. Inputs have at most 128 KiB. */
const MAX_CPU_MS = 3_000;
/** This bounds the time spent on shrinking a slow input. */
const MAX_SHRINK_MS = 120_000;
/** This is far more than any input may make a parser retain. */
const MAX_RETAINED_BYTES = 96 * 1024 * 1024;

/**
 * Runs `runs` inputs, the same for the same seed. Returns how many were read and refused.
 * @throws Error with target, seed, path of fast-check and the shrunken input
 */
export async function fuzz(target: Target, seed: number, runs: number): Promise<Tally> {
  await target.prepare?.();
  const tally: Tally = { read: 0, refused: 0 };
  const property = fc.asyncProperty(someInput(target), (input) => tryInput(target, input, tally));
  const details = await fc.check(property, { seed, numRuns: runs, interruptAfterTimeLimit: MAX_SHRINK_MS });
  if (!details.failed) return tally;
  const [input] = details.counterexample ?? [];
  const cause = details.errorInstance;
  const reason = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
  throw new Error(
    `${target.name}: ${reason}\ninput: ${input === undefined ? 'none' : describe(input)}\nagain: npm run fuzz -- --only ${target.name.replaceAll(' ', '-')} --seed ${seed} --runs ${runs}`,
    { cause },
  );
}

/** Generates input that is mostly mutated slightly, and sometimes intact or random. */
function someInput({ corpus, words = [], fixChecksums }: Target): fc.Arbitrary<Uint8Array> {
  const encoder = new TextEncoder();
  const mutations = fc.array(someMutation(words.map((word) => encoder.encode(word))), { maxLength: 5, size: 'small' });
  const corrupted = fc.tuple(corpus, mutations, corpus, fc.boolean()).map(([seedInput, changes, other, sealed]) => {
    const input = mutate(seedInput, changes, other);
    if (sealed) fixChecksums?.(input);
    return input;
  });
  return fc.oneof({ weight: 12, arbitrary: corrupted }, { weight: 1, arbitrary: fc.uint8Array({ maxLength: 200 }) });
}

async function tryInput(target: Target, input: Uint8Array, tally: Tally): Promise<void> {
  const { length } = input;
  const before = retainedBytes();
  const cpu = process.cpuUsage();
  try {
    await target.read(input);
    tally.read++;
  } catch (error) {
    if (!target.isRefusal(error)) throw error;
    tally.refused++;
  }
  const { user, system } = process.cpuUsage(cpu);
  if (user + system > MAX_CPU_MS * 1_000) throw new Error(`took ${(user + system) / 1_000} ms for ${length} bytes`);
  const retained = retainedBytes() - before;
  if (retained > MAX_RETAINED_BYTES) throw new Error(`took ${retained} bytes of memory for ${length} bytes`);
}

function retainedBytes(): number {
  const { used_heap_size: heap, external_memory: external } = getHeapStatistics();
  return heap + external;
}

function describe(input: Uint8Array): string {
  const shown = input.length > 400 ? `${toHex(input.subarray(0, 400))}... (${input.length} bytes)` : toHex(input);
  return `${shown}\n       ${JSON.stringify(new TextDecoder().decode(input.subarray(0, 200)))}`;
}
