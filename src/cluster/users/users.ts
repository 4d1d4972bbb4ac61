/**
 * The users of a cluster, and what each may do. Replicated like the list of nodes: they change only by entries of the Raft log, so they are equal
 * on all nodes at equal index. Without users everybody may do everything.
 *
 * Invariant: where there are users, one of them may administer the cluster and needs no certificate to show who he is. Whether nodes look at
 * certificates is their own setting, and nobody could change the users any more where they do not.
 */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { releaseOf } from '../cluster-version.js';

/** Each may do what the ones before may, too. */
export const ROLES = ['read', 'write', 'admin'] as const;
export type Role = (typeof ROLES)[number];

export function isRole(text: string): text is Role {
  return (ROLES as readonly string[]).includes(text);
}

/** Of a password: scrypt with this salt and cost gives the hash. */
export interface PasswordHash {
  readonly salt: Uint8Array;
  /** Logarithm of scrypt's N. */
  readonly cost: number;
  readonly hash: Uint8Array;
}

export interface User {
  /** Also the common name of the certificate by which he can show who he is. */
  readonly name: string;
  readonly role: Role;
  /** Of the keys that he may read and write; none: all keys. */
  readonly prefixes: readonly Uint8Array[];
  /** Patterns of the channels that he may use, one at least; left out: those whose names begin as his keys do. From cluster version 5 on. */
  readonly channels?: readonly Uint8Array[];
  /** Any of them is right, so that a password can be changed while programs still use the old one. None: only a certificate is. */
  readonly passwords: readonly PasswordHash[];
  /** Whoever says nothing of himself is this user. Only of DEFAULT_USER, and only without passwords. */
  readonly needsNoPassword: boolean;
}

/** Ascending by name. */
export type Users = readonly User[];

export const NO_USERS: Users = [];

/** Who is meant by whoever names no user: Redis' clients send a password alone. */
export const DEFAULT_USER = 'default';

export type UserCommand =
  | { readonly type: 'set-user'; readonly user: User }
  | { readonly type: 'remove-user'; readonly name: string };

/** What somebody asks for. What it leaves out, a user who is there already keeps. */
export interface UserChange {
  readonly name: string;
  readonly role?: Role;
  readonly prefixes?: readonly Uint8Array[];
  /** None: as his keys again. */
  readonly channels?: readonly Uint8Array[];
  /** `replace`: the new password is the only one; `add`: those that he has go on; `none`: see User.passwords and needsNoPassword. */
  readonly password?: { readonly type: 'replace' | 'add'; readonly hash: PasswordHash } | { readonly type: 'none' };
}

/** Before it there were no users in the log, and its snapshots had no room for them. */
const FIRST_VERSION_WITH_USERS = 2;

/** Throws NOT_ENOUGH_NODES while a member may run a release that does not know users. */
export function requireUsers(clusterVersion: number): void {
  if (clusterVersion >= FIRST_VERSION_WITH_USERS) return;
  const release = releaseOf(FIRST_VERSION_WITH_USERS);
  throw new DcacheError(
    'NOT_ENOUGH_NODES',
    `users require release ${release} or later on every node; \`dcache cluster status\` lists the older nodes`,
  );
}

/** No spaces: neither Redis' clients nor URLs could name him. */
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

/** Whether nobody could change these users any more. The command that would lead there has no effect. */
function leavesNoAdmin(users: Users): boolean {
  return users.length > 0 && !users.some(isInCharge);
}

function isInCharge({ role, passwords, needsNoPassword }: User): boolean {
  return role === 'admin' && (passwords.length > 0 || needsNoPassword);
}

/** What makes of `users` what `change` asks for. Throws INVALID_ARGUMENT. */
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
    needsNoPassword: password === undefined ? (before?.needsNoPassword ?? false) : needsNone(name, password.type),
  };
  checkSize(user);
  return checked(users, { type: 'set-user', user });
}

/** Throws INVALID_ARGUMENT; NOT_FOUND when there is no such user. */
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

function needsNone(name: string, type: 'replace' | 'add' | 'none'): boolean {
  return name === DEFAULT_USER && type === 'none';
}

function checkSize({ name, prefixes, channels = [], passwords }: User): void {
  if (passwords.length > LIMITS.maxUserPasswords) {
    throw invalid(`${name} already has ${LIMITS.maxUserPasswords} passwords: set one that replaces them`);
  }
  const all = [...prefixes, ...channels];
  const bytes = all.reduce((sum, prefix) => sum + prefix.length, 0);
  if (all.length > LIMITS.maxUserPrefixes || bytes > LIMITS.maxUserPrefixBytes) {
    const most = `${LIMITS.maxUserPrefixes} prefixes and channel patterns, of ${LIMITS.maxUserPrefixBytes} bytes in total`;
    throw invalid(`a user has at most ${most}`);
  }
  if (prefixes.some(({ length }) => length === 0))
    throw invalid('a prefix is empty; omit the prefixes to allow all keys');
}

function checked(users: Users, command: UserCommand): UserCommand {
  // Where the command is without effect.
  if (applyUserCommand(users, command) !== users) return command;
  throw invalid(
    users.length === 0
      ? 'the first user must be an admin with a password: `dcache user set NAME --role admin`. To keep admitting ' +
          'unauthenticated clients, begin with `dcache user set default --role admin --no-password`'
      : 'no user could manage the users any more: make another user an admin with a password first',
  );
}

function invalid(message: string): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', message);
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
