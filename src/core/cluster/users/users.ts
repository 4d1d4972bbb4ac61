/**
 * This module defines the users of a cluster and their permissions. Users are replicated like the member list: they
 * change only through Raft log entries, so all nodes have the same users at the same index. Without users, every client
 * may do everything.
 *
 * Invariant: if there are users, one of them is an administrator that can authenticate without a certificate. Each node
 * has its own setting for checking certificates, and where they are not checked, the users could otherwise never be
 * changed again.
 */
import { invalid, DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';

/** The roles. Each includes the permissions of the ones before it. */
export const ROLES = ['read', 'write', 'admin'] as const;
export type Role = (typeof ROLES)[number];

export function isRole(text: string): text is Role {
  return (ROLES as readonly string[]).includes(text);
}

/** A password hash, computed by scrypt with this salt and cost. */
export interface PasswordHash {
  readonly salt: Uint8Array;
  /** The logarithm of scrypt's N. */
  readonly cost: number;
  readonly hash: Uint8Array;
}

export interface User {
  /** The user's name, which is also the common name of a certificate that authenticates the user. */
  readonly name: string;
  readonly role: Role;
  /** The prefixes of the keys that the user may read and write. An empty list allows all keys. */
  readonly prefixes: readonly Uint8Array[];
  /**
   * One or more patterns of the channels that the user may use. If it is omitted, the key prefixes also apply to
   * channel names.
   */
  readonly channels?: readonly Uint8Array[];
  /**
   * The valid passwords. Any of them is accepted, so a password can be rotated while clients still use the old one. If
   * there are none, only a certificate is accepted.
   */
  readonly passwords: readonly PasswordHash[];
  /**
   * Whether unauthenticated clients act as this user. This is allowed only for DEFAULT_USER, and only without
   * passwords.
   */
  readonly needsNoPassword: boolean;
}

/** The users in ascending order of name. */
export type Users = readonly User[];

export const NO_USERS: Users = [];

/** The user that is assumed when a client names none, as Redis clients do when they send only a password. */
export const DEFAULT_USER = 'default';

export type UserCommand =
  | { readonly type: 'set-user'; readonly user: User }
  | { readonly type: 'remove-user'; readonly name: string };

/** A requested change to a user. An existing user keeps the settings that it omits. */
export interface UserChange {
  readonly name: string;
  readonly role?: Role;
  readonly prefixes?: readonly Uint8Array[];
  /** The channel patterns. An empty list makes channels follow the key prefixes again. */
  readonly channels?: readonly Uint8Array[];
  /**
   * The password change: `replace` makes the new password the only one, and `add` keeps the existing ones valid. For
   * `none`, see User.passwords and needsNoPassword.
   */
  readonly password?: { readonly type: 'replace' | 'add'; readonly hash: PasswordHash } | { readonly type: 'none' };
}

/** Checks a user name. Spaces are not allowed, because neither Redis clients nor URLs could express them. */
export function isUserName(text: string): boolean {
  return /^\w[\w.@-]{0,63}$/.test(text);
}

export function applyUserCommand(users: Users, command: UserCommand): Users {
  const name = command.type === 'set-user' ? command.user.name : command.name;
  const others = users.filter((user) => user.name !== name);
  const after = command.type === 'set-user' ? [...others, command.user] : others;
  after.sort((a, b) => (a.name < b.name ? -1 : 1));
  return leavesNoAdmin(after) ? users : after;
}

/** Returns whether these users could never be changed again. A command that would lead to this has no effect. */
function leavesNoAdmin(users: Users): boolean {
  return users.length > 0 && !users.some(isUsableAdmin);
}

function isUsableAdmin({ role, passwords, needsNoPassword }: User): boolean {
  return role === 'admin' && (passwords.length > 0 || needsNoPassword);
}

/** Returns the command that applies `change` to `users`. Throws INVALID_ARGUMENT if the change is invalid. */
export function planUserChange(users: Users, change: UserChange): UserCommand {
  const { name, password } = change;
  if (!isUserName(name)) {
    throw invalid(
      `"${name}" is not a valid user name: use up to 64 letters, digits and . _ @ -, not starting with punctuation`,
    );
  }
  const before = users.find((user) => user.name === name);
  const role = change.role ?? before?.role;
  if (role === undefined) {
    throw invalid(`the user ${name} is new: specify --role read, write or admin`);
  }
  if (before === undefined && users.length >= LIMITS.maxUsers) {
    throw invalid(`a cluster has at most ${LIMITS.maxUsers} users; remove one first`);
  }
  const channels = change.channels ?? before?.channels ?? [];
  const user: User = {
    name,
    role,
    prefixes: change.prefixes ?? before?.prefixes ?? [],
    ...(channels.length > 0 && { channels }),
    passwords: passwordsAfter(before?.passwords ?? [], password),
    needsNoPassword:
      password === undefined ? (before?.needsNoPassword ?? false) : needsNoPasswordAfter(name, password.type),
  };
  checkSize(user);
  return checked(users, { type: 'set-user', user });
}

/**
 * Returns the command that removes a user. Throws NOT_FOUND if there is no such user, and INVALID_ARGUMENT if the
 * removal is not allowed.
 */
export function planUserRemoval(users: Users, name: string): UserCommand {
  if (!users.some((user) => user.name === name)) {
    throw new DcacheError('NOT_FOUND', `there is no user ${name}; see \`dcache user list\``);
  }
  return checked(users, { type: 'remove-user', name });
}

function passwordsAfter(before: readonly PasswordHash[], password: UserChange['password']): readonly PasswordHash[] {
  if (password === undefined) return before;
  if (password.type === 'none') return [];
  return password.type === 'replace' ? [password.hash] : [...before, password.hash];
}

function needsNoPasswordAfter(name: string, type: 'replace' | 'add' | 'none'): boolean {
  return name === DEFAULT_USER && type === 'none';
}

function checkSize({ name, prefixes, channels = [], passwords }: User): void {
  if (passwords.length > LIMITS.maxUserPasswords) {
    throw invalid(`${name} already has ${LIMITS.maxUserPasswords} passwords: set one that replaces them`);
  }
  const all = [...prefixes, ...channels];
  const bytes = all.reduce((sum, prefix) => sum + prefix.length, 0);
  if (all.length > LIMITS.maxUserPrefixes || bytes > LIMITS.maxUserPrefixBytes) {
    const max = `${LIMITS.maxUserPrefixes} prefixes and channel patterns, of ${LIMITS.maxUserPrefixBytes} bytes in total`;
    throw invalid(`a user has at most ${max}`);
  }
  if (prefixes.some(({ length }) => length === 0))
    throw invalid('a prefix is empty; omit the prefixes to allow all keys');
}

function checked(users: Users, command: UserCommand): UserCommand {
  // Only a command without effect needs an explanation.
  if (applyUserCommand(users, command) !== users) return command;
  throw invalid(
    users.length === 0
      ? 'the first user must be an admin with a password: `dcache user set NAME --role admin`. To keep admitting ' +
          'unauthenticated clients, begin with `dcache user set default --role admin --no-password`'
      : 'no user could manage the users any more: make another user an admin with a password first',
  );
}

export function hasRole(user: User, role: Role): boolean {
  return ROLES.indexOf(user.role) >= ROLES.indexOf(role);
}

export function mayUseKey({ prefixes }: Pick<User, 'prefixes'>, key: Uint8Array): boolean {
  return prefixes.length === 0 || prefixes.some((prefix) => startsWith(key, prefix));
}

function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return key.length >= prefix.length && prefix.every((byte, i) => key[i] === byte);
}
