/** Formats users as sentences and tables. Pure. */
import { formatLine } from '../../base/bytes.js';
import { DEFAULT_USER, type Role } from '../../core/cluster/users/users.js';
import type { UserReport } from '../../service/cluster-admin.js';
import { plainTable } from '../tables/tables.js';

const ROLE_PERMISSIONS: Readonly<Record<Role, string>> = {
  read: 'read',
  write: 'read and write',
  admin: 'administer the cluster, read and write',
};

export const NO_USERS_YET =
  'There are no users: authentication is disabled on loopback and with --insecure, and other ports admit no client. `dcache user set NAME --role admin` adds the first.';

/** Returns the key prefixes in the form that `--prefix` accepts. */
export function formatPrefixes({ prefixes }: Pick<UserReport, 'prefixes'>): string[] {
  return prefixes.map(formatLine);
}

/**
 * Returns the channel patterns in the form that `--channel` accepts, or undefined if the user's key prefixes determine
 * the channels.
 */
export function formatChannels({ channels }: Pick<UserReport, 'channels'>): string[] | undefined {
  return channels?.map(formatLine);
}

export function userTable(users: readonly UserReport[]): string {
  const keys = (user: UserReport): string =>
    user.prefixes.length === 0 ? 'all' : `${formatPrefixes(user).join('* ')}*`;
  const ifAny = (cell: string): string[] => (users.some(({ channels }) => channels !== undefined) ? [cell] : []);
  const channels = (user: UserReport): string => formatChannels(user)?.join(' ') ?? keys(user);
  return plainTable(
    ['USER', 'ROLE', 'KEYS', ...ifAny('CHANNELS'), 'AUTHENTICATION'],
    users.map((user) => [user.name, user.role, keys(user), ...ifAny(channels(user)), describeAuth(user)]),
  );
}

function describeAuth({ passwords, needsNoPassword }: UserReport): string {
  if (needsNoPassword) return 'none: used by unauthenticated clients';
  if (passwords === 0) return 'a certificate';
  return passwords === 1 ? 'a password' : `one of ${passwords} passwords`;
}

export function describePermissions(user: UserReport): string {
  const keys = user.prefixes.length === 0 ? 'all keys' : `keys that begin with ${formatPrefixes(user).join(' or ')}`;
  const channels = formatChannels(user)?.join(' or ');
  return `${user.name} may ${ROLE_PERMISSIONS[user.role]} ${keys}${channels === undefined ? '' : `, and channels like ${channels}`}`;
}

/** Describes what changes for unauthenticated clients, or returns undefined if nothing does. */
export function anonymousAccessNote(before: readonly UserReport[], after: readonly UserReport[]): string | undefined {
  const isOpen = (users: readonly UserReport[]): boolean =>
    users.length === 0 || users.some(({ name, needsNoPassword }) => name === DEFAULT_USER && needsNoPassword);
  if (after.length === 0)
    return 'There are no users any more: authentication is disabled on loopback and with --insecure, and other ports admit no client.';
  if (!isOpen(before) || isOpen(after)) return undefined;
  return (
    'Unauthenticated clients are rejected from now on. `dcache user set default --role write --no-password` ' +
    'admits them on loopback and with --insecure.'
  );
}
