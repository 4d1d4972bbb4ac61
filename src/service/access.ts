/**
 * This module implements authentication and authorization. Each connection or call has an AuthContext, against which
 * every request is checked before it proceeds. Users can change while connections are open, and the user table at the
 * time of the request applies.
 *
 * A port that requires authentication (node/exposure.ts) never serves an anonymous client. At other ports, every client
 * may do everything while there are no users. A node that has just started does not know yet whether there are users.
 * Requests wait until it does, and meanwhile only the cluster's status is open. Cluster nodes are always authorized; the
 * port determines whether a connection comes from a node.
 */
import { formatAddress } from '../base/address.js';
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { DEFAULT_USER, hasRole, mayUseKey, type Role, type User, type Users } from '../core/cluster/users/users.js';
import { nameOf } from '../protocol/databases.js';
import { type KvRequest, mayChange } from '../protocol/requests.js';

/** What a connection has proven before its first request. */
export interface Identity {
  /**
   * Whether the peer is another node of this cluster. `believed` means that it only claims to be, which suffices while
   * there are no users.
   */
  readonly node: 'proven' | 'believed' | 'no';
  /** The common name of the certificate that the peer presented. */
  readonly certificateName: string | undefined;
  /** Set if the port serves only nodes, and users with a password or a certificate. */
  readonly requiresAuth?: true;
  /** Set if the connection is beyond the limit of client connections (security/connection-limits.ts). */
  readonly excess?: ExcessConnection;
}

/**
 * A connection beyond the limit. It serves no client, and is closed within seconds unless it belongs to another node.
 */
export interface ExcessConnection {
  keepForNode(): void;
}

/** The identity of a connection that has presented no credentials. */
export const UNAUTHENTICATED_IDENTITY: Identity = { node: 'no', certificateName: undefined };
/** Stands in for an identity that is no longer known, and so has the strictest port's rule. */
export const UNKNOWN_IDENTITY: Identity = { ...UNAUTHENTICATED_IDENTITY, requiresAuth: true };
/** The identity of a connection when nodes do not authenticate each other. */
export const UNRESTRICTED_IDENTITY: Identity = { node: 'believed', certificateName: undefined };

/** Verifies passwords (security/logins.ts). */
export interface Logins {
  /**
   * Resolves with a proof of the password that `isStillValid` recognizes, or with undefined if the password is wrong.
   * Rejects with OVERLOADED.
   * @param from The client's address.
   */
  check(user: User | undefined, name: string, password: string, from: string): Promise<string | undefined> | string;
  /** Returns whether the proven password is still one of the user's. */
  isStillValid(user: User, proof: string): boolean;
}

/** The timeout for learning the users, which is longer than an election. */
const MAX_WAIT_MS = 3_000;

const NO_LOGINS: Logins = { check: () => Promise.resolve(undefined), isStillValid: () => false };

export class Access {
  readonly logins: Logins;
  private users = new Map<string, User>();
  /** Whether the users are known. Every request reads this field and the next; callers must not modify them. */
  isKnown: boolean;
  /** Whether there are known to be no users. */
  isOpen: boolean;
  /** Whether an import has reserved the cluster, so that no other client may write (I195). The node sets it. */
  isImporting = false;
  private readonly listeners = new Set<() => void>();
  private waiting = new Set<() => void>();

  /** @param isKnown False if the users are unknown until `setUsers` is called. */
  constructor(logins = NO_LOGINS, isKnown = true) {
    this.logins = logins;
    this.isKnown = this.isOpen = isKnown;
  }

  /**
   * Whether a peer that merely claims to be a node is trusted. This holds while there is no user whose permissions it
   * could bypass.
   */
  get trustsNodes(): boolean {
    return this.users.size === 0;
  }

  /** Calls `then` as soon as the users are known. Returns a function that cancels the call. */
  onceKnown(then: () => void): () => void {
    this.waiting.add(then);
    return () => void this.waiting.delete(then);
  }

  /** Resolves when the users are known. Rejects with NO_LEADER after a timeout. */
  async untilKnown(): Promise<void> {
    if (this.isKnown) return;
    await new Promise<void>((resolve, reject) => {
      const removeListener = this.onceKnown(() => {
        clearTimeout(timer);
        resolve();
      });
      const timer = setTimeout(() => {
        removeListener();
        reject(notCaughtUp());
      }, MAX_WAIT_MS);
    });
  }

  /** Calls `listener` after each change to the users, until the returned function is called. */
  listen(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /** Replaces the users, with immediate effect. */
  setUsers(users: Users): void {
    this.users = new Map(users.map((user) => [user.name, user]));
    this.isKnown = true;
    this.isOpen = users.length === 0;
    const { waiting } = this;
    this.waiting = new Set();
    for (const then of [...waiting, ...this.listeners]) then();
  }

  get all(): readonly User[] {
    return [...this.users.values()];
  }

  userOf(name: string): User | undefined {
    return this.users.get(name);
  }
}

export interface AuthContextOptions {
  readonly identity: Identity;
  /** The peer's address. */
  readonly from: string;
  /** The peer's port, if it is known. */
  readonly port?: number | undefined;
  /** Whether the listener puts the client's commands in the slow log, in place of their requests to the store. */
  readonly logsCommands?: boolean;
}

/** The user that a client has logged in as. */
interface Login {
  readonly name: string;
  /** Undefined if no password was required. */
  readonly proof: string | undefined;
}

export class AuthContext {
  /** The random start keeps the numbers of different nodes apart. Clients with the same number share their turns. */
  private static created = Math.floor(Math.random() * LIMITS.noDeadlineMs);
  /** See `Caller`. */
  readonly clientNumber = 1 + (AuthContext.created++ % (LIMITS.noDeadlineMs - 1));
  /** The peer's address, with its port if that is known. */
  readonly address: string;
  /** The same, or null if the requests stay out of the slow log. */
  readonly slowLogAddress: string | null;
  /** Whether the peer says that it is an import. That counts only for the admin role. */
  isImport = false;
  /** Whether the peer forwards requests, which the node that received them has admitted. */
  isForwarder = false;
  private readonly access: Access;
  private readonly options: AuthContextOptions;
  private login: Login | undefined;

  constructor(access: Access, options: AuthContextOptions) {
    this.access = access;
    this.options = options;
    const { from, port } = options;
    this.address = port === undefined ? from : formatAddress({ host: from, port });
    this.slowLogAddress = options.logsCommands === true ? null : this.address;
  }

  /** The peer's address, or empty for internal requests. */
  get from(): string {
    return this.options.from;
  }

  /** Whether the peer has proven to be a node. */
  get isNode(): boolean {
    return this.options.identity.node === 'proven';
  }

  /**
   * Whether the requests that the peer forwards can be trusted to have been authorized at the node where they arrived.
   */
  get mayForward(): boolean {
    const { node } = this.options.identity;
    return node === 'proven' || (node === 'believed' && this.access.trustsNodes);
  }

  /** Throws OVERLOADED for a client beyond the connection limit. Call it before serving a request or link. */
  checkConnection(isNodeRequest: boolean): void {
    const { excess } = this.options.identity;
    if (excess === undefined) return;
    if (this.isNode || (isNodeRequest && this.mayForward)) return excess.keepForNode();
    const advice = 'close idle connections, or raise the limit of open files of the node';
    throw new DcacheError('OVERLOADED', `max number of clients reached: ${advice}`);
  }

  /** The current user. It is undefined if no authentication is required, or the client is unauthenticated. */
  get user(): User | undefined {
    const { access, login } = this;
    const { certificateName, requiresAuth } = this.options.identity;
    if (login !== undefined) {
      const { name, proof } = login;
      const user = access.userOf(name);
      if (user === undefined || (user.needsNoPassword && !requiresAuth)) return user;
      return proof !== undefined && access.logins.isStillValid(user, proof) ? user : undefined;
    }
    const shown = certificateName === undefined ? undefined : access.userOf(certificateName);
    if (shown !== undefined) return shown;
    const defaultUser = access.userOf(DEFAULT_USER);
    return defaultUser?.needsNoPassword === true && !requiresAuth ? defaultUser : undefined;
  }

  /** Whether the client has proven nothing, whatever it is allowed to do. */
  get isAnonymous(): boolean {
    return !this.isNode && this.login?.proof === undefined && this.options.identity.certificateName === undefined;
  }

  /** Throws NOT_AUTHENTICATED if the port serves this client nothing at all. */
  checkPort(): void {
    if (this.options.identity.requiresAuth && !this.isNode && !this.mustWait) this.known();
  }

  /**
   * Whether the client has logged in with credentials that were never verified or are no longer valid. Clients log in
   * once per connection, so this connection must be closed.
   */
  get mustReconnect(): boolean {
    const { access, login } = this;
    const isAuthRequired = access.isKnown && !access.isOpen && this.options.identity.node !== 'proven';
    return isAuthRequired && login !== undefined && this.user === undefined;
  }

  /**
   * Logs in once the users are known. Rejects with NOT_AUTHENTICATED, with OVERLOADED if there are too many attempts,
   * or with NO_LEADER. After a failure, the previous login stays in effect.
   */
  async logIn(name: string, password: string): Promise<void> {
    await this.access.untilKnown();
    const { access } = this;
    const user = access.userOf(name);
    // Any password is accepted then.
    const isUnrestricted = access.isOpen || (user?.needsNoPassword === true && !this.options.identity.requiresAuth);
    const proof = isUnrestricted ? undefined : await access.logins.check(user, name, password, this.options.from);
    if (!isUnrestricted && proof === undefined) {
      throw new DcacheError('NOT_AUTHENTICATED', `the user "${name}" does not exist, or the password is wrong`);
    }
    this.login = { name, proof };
  }

  logOut(): void {
    this.login = undefined;
  }

  get needsLogin(): boolean {
    return !this.isUnrestricted() && !this.mustWait && this.user === undefined;
  }

  /** Whether the client's permissions are not known yet. */
  get mustWait(): boolean {
    if (this.access.isKnown || this.isNode) return false;
    return !(this.options.identity.requiresAuth && this.isAnonymous);
  }

  /**
   * Checks a role, and throws NOT_AUTHENTICATED or NOT_ALLOWED if the client lacks it. While the users are unknown, it
   * throws only for the admin role, with NO_LEADER; requests for keys wait instead (`check`).
   */
  requireRole(role: Role): void {
    if (this.isUnrestricted() || (this.mustWait && role !== 'admin')) return;
    if (this.mustWait) throw notCaughtUp();
    const user = this.known();
    if (!hasRole(user, role)) throw notAllowed(user, role);
  }

  /** Works like `requireRole`, for a backup, which reveals all keys. */
  requireBackupAccess(): void {
    this.requireRole('admin');
    if ((this.user?.prefixes.length ?? 0) > 0)
      throw new DcacheError('NOT_ALLOWED', 'a user that is restricted to key prefixes may not read a backup');
  }

  /**
   * Authorizes a request, and throws NOT_AUTHENTICATED or NOT_ALLOWED if it is refused, or OVERLOADED for a write
   * during an import. Do not call it while the client must wait.
   */
  check(request: KvRequest): void {
    const user = this.isUnrestricted() ? undefined : this.known();
    const refusal = user && refusalOf(user, request);
    if (refusal !== undefined) throw refusal;
    if (!this.access.isImporting || this.isForwarder || !mayChange(request)) return;
    if (!this.isImport || (user !== undefined && !hasRole(user, 'admin')))
      throw new DcacheError('OVERLOADED', IMPORTING_ERROR);
  }

  /** Returns the entries whose keys the client may see. Throws NOT_AUTHENTICATED if it is not logged in. */
  visible<Entry extends { readonly key: Uint8Array }>(entries: readonly Entry[]): readonly Entry[] {
    if (this.mustWait) return [];
    const user = this.isUnrestricted() ? undefined : this.known();
    if (user === undefined || user.prefixes.length === 0) return entries;
    return entries.filter(({ key }) => mayUse(user, key));
  }

  /** Returns whether no user's permissions restrict the client. */
  isUnrestricted(): boolean {
    const { identity } = this.options;
    return identity.node === 'proven' || (this.access.isOpen && identity.requiresAuth !== true);
  }

  private known(): User {
    const { user, options } = this;
    if (user !== undefined) return user;
    if (this.access.isOpen) throw new DcacheError('NOT_AUTHENTICATED', NO_USERS_ERROR);
    const { certificateName } = options.identity;
    if (certificateName === undefined && this.access.userOf(DEFAULT_USER)?.needsNoPassword === true)
      throw new DcacheError('NOT_AUTHENTICATED', NO_PASSWORD_ERROR);
    const principal =
      certificateName === undefined ? 'give a user name and a password' : `there is no user "${certificateName}"`;
    throw new DcacheError('NOT_AUTHENTICATED', `this cluster requires authentication: ${principal}`);
  }
}

const IMPORTING_ERROR =
  'dcache migrate, restore or kv load is replaying a log, and other clients cannot write until it ends; ' +
  'if it was killed, wait a minute or run `dcache cluster config pause-expiry no`';
const NO_USERS_ERROR =
  'this port listens beyond loopback, so it requires authentication, but there are no users yet: create one with ' +
  '`dcache user set NAME --role admin` and the --cluster-secret-file or certificate of the nodes, or start them with --insecure';
const NO_PASSWORD_ERROR =
  'this port listens beyond loopback, so it requires authentication: give a user name and a password, or start the ' +
  'nodes with --insecure, which admits the user "default" without one';

/** Returns the error of a node that has started but not yet caught up. */
export function notCaughtUp(): DcacheError {
  return new DcacheError('NO_LEADER', 'this node has not caught up with its cluster yet; try again in a moment');
}

/** The context for requests that originate inside the cluster. */
export const NODE_AUTH_CONTEXT = new AuthContext(new Access(), {
  identity: { node: 'proven', certificateName: undefined },
  from: '',
});

/**
 * Checks the role that a request needs and the keys that it touches. Returns the refusal, or undefined if `user` is
 * authorized.
 */
function refusalOf(user: User, request: KvRequest): DcacheError | undefined {
  const invalidates = request.type === 'scan' && request.invalidates === true;
  const role: Role = mayChange(request) || invalidates ? 'write' : 'read';
  if (!hasRole(user, role)) return notAllowed(user, role);
  const deniedKey = keysOf(request).find((key) => !mayUse(user, key));
  if (deniedKey !== undefined) {
    return new DcacheError(
      'NOT_ALLOWED',
      `the user ${user.name} may not use the key "${Buffer.from(nameOf(deniedKey)).toString()}"`,
    );
  }
  if (request.type !== 'flush' || user.prefixes.length === 0) return undefined;
  return new DcacheError(
    'NOT_ALLOWED',
    `the user ${user.name} is restricted to key prefixes, and may not delete all keys`,
  );
}

/** Returns whether the user may use the key. The database is ignored, because it is not part of the name. */
function mayUse(user: User, key: Uint8Array): boolean {
  return user.prefixes.length === 0 || mayUseKey(user, nameOf(key));
}

function notAllowed(user: User, role: Role): DcacheError {
  const needed = { read: 'read', write: 'write', admin: 'administer the cluster' }[role];
  return new DcacheError('NOT_ALLOWED', `the user ${user.name} may not ${needed}`);
}

/** Returns the keys that a request names. Scan results are filtered in the reply, and a count reveals no names. */
function keysOf(request: KvRequest): readonly Uint8Array[] {
  switch (request.type) {
    case 'scan':
    case 'count':
    case 'flush':
      return [];
    case 'transaction':
      return [...request.unchanged, ...request.requests].map(({ key }) => key);
    default:
      return [request.key];
  }
}
