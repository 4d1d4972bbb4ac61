/** This module decides which channels a client may subscribe and publish to. */
import { literalPrefix, matchesGlob } from '../../../base/glob.js';
import { mayUseKey, type User } from '../../../core/cluster/users/users.js';
import type { AuthContext } from '../../../service/access.js';
import type { Subject } from './channels.js';

const STAR = 0x2a;

export function mayUseChannel(authContext: AuthContext, name: Uint8Array, subject: Subject = 'channel'): boolean {
  if (authContext.isUnrestricted()) return true;
  const { user } = authContext;
  return user !== undefined && hasChannel(user, name, subject === 'pattern');
}

function hasChannel(user: User, name: Uint8Array, isPattern: boolean): boolean {
  const { channels } = user;
  if (channels === undefined) return mayUseKey(user, isPattern ? literalPrefix(name) : name);
  return channels.some((own) => (isPattern ? covers(own, name) : matchesGlob(own, name)));
}

/**
 * Returns whether everything that matches `pattern` evidently matches `own`: they are equal, or `own` is a prefix of it
 * followed by a star.
 */
function covers(own: Uint8Array, pattern: Uint8Array): boolean {
  const isPrefixPattern = own.at(-1) === STAR && Buffer.compare(literalPrefix(own), own.subarray(0, -1)) === 0;
  return Buffer.compare(own, pattern) === 0 || (isPrefixPattern && matchesGlob(own, literalPrefix(pattern)));
}
