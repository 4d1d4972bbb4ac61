/** Reads and writes strings for the commands that interpret their bytes. */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import { ALWAYS, type Lifetime } from '../../../protocol/requests.js';
import { wrongType } from '../../definition/command.js';
import type { CommandContext } from '../../spec/handler.js';

/** Returns the length to which a command may extend a string. */
export function maxStringBytes({ canBeStaged }: CommandContext): number {
  return canBeStaged ? LIMITS.maxStringBytes : LIMITS.maxAssembledBytes;
}

/** Returns the length of a string, or undefined if the key does not exist. */
export function lengthOf(keyspace: Keyspace, key: Uint8Array): number | undefined {
  const { found, valueBytes, fieldCount, as } = keyspace.ask({ type: 'inspect', key });
  if ((fieldCount ?? as) !== undefined) throw wrongType();
  return found ? valueBytes : undefined;
}

/** Returns an inclusive byte range, as far as it exists. The bytes must not be modified. */
export function readRange(keyspace: Keyspace, key: Uint8Array, first: number, last: number): Uint8Array {
  return keyspace.ask({ type: 'get', key, range: { first, last } }).value ?? EMPTY_BYTES;
}

export function writeString(keyspace: Keyspace, key: Uint8Array, value: Uint8Array, lifetime: Lifetime): void {
  keyspace.ask({ type: 'set', key, value, lifetime, condition: ALWAYS, returnOld: false });
}
