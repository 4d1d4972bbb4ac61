/** This module validates the keys, values and numbers in requests. */
import { invalid, DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';

/** Whether a value can exist under the key. To Redis clients any other key is a missing one. */
export function isStorableKey(key: Uint8Array): boolean {
  return key.length >= 1 && key.length <= LIMITS.maxKeyBytes;
}

/** Throws KEY_TOO_LARGE if the key is empty or too long. */
export function checkKey(key: Uint8Array): void {
  if (key.length >= 1 && key.length <= LIMITS.maxKeyBytes) return;
  const what = key.length === 0 ? 'the key is empty' : `the key has ${key.length} bytes`;
  throw new DcacheError('KEY_TOO_LARGE', `${what}; a key has 1 to ${LIMITS.maxKeyBytes} bytes`);
}

/** Throws VALUE_TOO_LARGE if the size exceeds the value limit. */
export function checkValueBytes(bytes: number, maxBytes: number = LIMITS.maxValueBytes): void {
  if (bytes <= maxBytes) return;
  throw new DcacheError(
    'VALUE_TOO_LARGE',
    `the value has ${bytes} bytes, at most ${maxBytes} are allowed; split it over several keys`,
  );
}

/** Returns the error for a read of more than `maxBytes` of a long string (segments/extents.ts). */
export function tooLongToRead(bytes: number, maxBytes: number = LIMITS.maxValueBytes): DcacheError {
  return new DcacheError(
    'VALUE_TOO_LARGE',
    `${bytes} bytes of a string cannot be read at once, at most ${maxBytes}: read it in parts with GETRANGE`,
  );
}

/**
 * Throws INVALID_ARGUMENT unless the value is an integer in the given range.
 * @param what The name of the number, for the message.
 */
export function checkInteger(what: string, value: number, low: number, high: number): void {
  if (Number.isSafeInteger(value) && value >= low && value <= high) return;
  throw invalid(`${what} is ${value}; it must be an integer from ${low} to ${high}`);
}
