/** Measures the arguments of an atomic unit: a command, transaction or script. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Command } from '../definition/command.js';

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
