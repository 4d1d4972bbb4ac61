/**
 * Redis allows the empty key and keys of any length; the store does not. Such a key behaves as one that is missing: it can be read,
 * deleted, watched and declared by a script, and only a command that would give it a value is refused.
 */
import { DcacheError } from '../../base/errors.js';
import { TransactionOverlay } from '../../core/store/overlay/transaction-overlay.js';
import { keyIn } from '../../protocol/databases.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import type { KeyRequest } from '../../protocol/requests.js';
import type { KvAnswer } from '../../service/ask.js';
import type { CommandSpec } from './command-spec.js';

/** The routing key of commands that name no storable key, for which any partition will do. */
export const ANY_KEY = Buffer.from('-');
const MOVING_COMMANDS = new Set(['rename', 'renamenx', 'move', 'smove']);

/**
 * Answers a request for a key that cannot be stored.
 * @throws DcacheError with KEY_TOO_LARGE if the request would give the key a value.
 */
export function resultForUnstorable(request: KeyRequest): KvAnswer {
  const reply = new TransactionOverlay().execute(request);
  if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
  return reply;
}

/**
 * Returns the keys by which a list of commands is routed and ordered: the storable ones, and at least one unless there
 * are no keys at all.
 */
export function routingKeys(keys: readonly Uint8Array[]): readonly Uint8Array[] {
  if (keys.every(isStorableKey)) return keys;
  const storable = keys.filter(isStorableKey);
  return storable.length > 0 ? storable : [ANY_KEY];
}

/**
 * Returns whether a command may create one of its keys. Such a command is refused at its first access to an unstorable
 * key, before it has changed another.
 */
export function mayCreateKeys({ name, flags }: CommandSpec): boolean {
  return flags.includes('denyoom') || MOVING_COMMANDS.has(name);
}

/** Returns the key that routes a program on a whole database, if it names none. The user may use that key. */
export function homeKeyOf(database: number, prefixes: readonly Uint8Array[]): Uint8Array {
  const [prefix] = prefixes;
  return keyIn(database, prefix !== undefined && prefix.length > 0 ? prefix : ANY_KEY);
}
