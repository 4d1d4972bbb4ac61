/** Estimates from its arguments whether an atomic unit (a command, transaction or script) fits in one step. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { RedisClient } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';

/** The limits of one step, each of which amounts to 20 to 30 ms of work. */
const MAX_STEP_KEYS = 2_000;
const MAX_STEP_ELEMENTS = 4_000;

export interface UnitSize {
  /** The number of keys or of commands, whichever is larger. */
  readonly items: number;
  readonly elements: number;
  readonly bytes: number;
}

/** Returns whether the unit runs as a staged batch without an attempt in one step. */
export function needsStaging({ node }: RedisClient, { items, elements, bytes }: UnitSize): boolean {
  const isLarge = items > MAX_STEP_KEYS || elements > MAX_STEP_ELEMENTS || bytes > LIMITS.maxTransactionBytes;
  return (isLarge || node.alwaysStages) && node.service.features.stagedBatches;
}

/** Estimates the number of elements that a command names. */
export function estimateElements({ elements }: Command, args: readonly Buffer[]): number {
  return args.length / (elements?.width ?? 2);
}

export function argumentBytes(args: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const { length } of args) bytes += length;
  return bytes;
}

/** Returns whether the arguments have more than `maxBytes`, counting one byte for the length of each. */
export function exceeds(args: readonly Buffer[], maxBytes: number): boolean {
  let bytes = 0;
  return args.some(({ length }) => (bytes += length + 1) > maxBytes);
}

/** Returns the refusal of a unit whose arguments exceed the limits of a staged batch, or undefined if they fit. */
export function limitRefusal(items: number, bytes: number): DcacheError | undefined {
  if (items > LIMITS.maxAtomicItems) return limitError(`has more than ${LIMITS.maxAtomicItems} keys or commands`);
  return bytes > LIMITS.maxAtomicBytes ? limitError(`has more than ${LIMITS.maxAtomicBytes} bytes`) : undefined;
}

export function limitError(problem: string): DcacheError {
  return new DcacheError('VALUE_TOO_LARGE', `the request ${problem}; split it into smaller ones; nothing was changed`);
}
