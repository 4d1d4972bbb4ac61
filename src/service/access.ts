/**
 * Who asks, and what he may. Each connection, or call, has a Visitor, and every request is looked at with it before it goes on. Users change while
 * connections stand: what counts is what the table says at that moment.
 *
 * Without users everybody may do everything. A node that has just started does not know yet whether there are some: requests wait for that, and only
 * the state of the cluster is told to everybody meanwhile. Nodes of the cluster always may; whether a connection is one of a node, the port has found out.
 */
import { DcacheError } from '../base/errors.js';
import { DEFAULT_USER, hasRole, mayUseKey, type Role, type User, type Users } from '../cluster/users/users.js';
import { nameOf } from '../store/databases.js';
import { isWrite, type KvRequest } from '../store/requests.js';

/** What a connection has proven before the first request. */
export interface Identity {
  /** Whether it is another node of this cluster. `believed`: nothing says so but itself, and that is enough while there are no users. */
  readonly node: 'proven' | 'believed' | 'no';
  /** The common name of the certificate that it has shown. */
  readonly certificateName: string | undefined;
  /** Set if the connection is beyond the limit of client connections (security/connection-limits.ts). */
  readonly excess?: ExcessConnection;
}

/** It serves no client, and is closed within seconds unless it is another node's. */
export interface ExcessConnection {
  keepForNode(): void;
}

/** Of a connection that has shown nothing. */
export const UNAUTHENTICATED_IDENTITY: Identity = { node: 'no', certificateName: undefined };
/** Where nothing protects the nodes from one another. */
export const UNRESTRICTED_IDENTITY: Identity = { node: 'believed', certificateName: undefined };

/** Tells right passwords from wrong ones (security/logins.ts). */
export interface Logins {
  /**
   * Resolves with what proves it, which `stillHolds` knows again; undefined if it is wrong. Rejects with OVERLOADED.
   * @param from the address that it comes from
   */
  check(user: User | undefined, name: string, password: string, from: string): Promise<string | undefined> | string;
  /** Whether that password is one of the user's, still. */
  stillHolds(user: User, proof: string): boolean;
}

/** An election takes less. */
const PATIENCE_MS = 3_000;

const NO_LOGINS: Logins = { check: () => Promise.resolve(undefined), stillHolds: () => false };

export class Access {
  readonly logins: Logins;
  private users = new Map<string, User>();
  /** Whether it is known which users there are. Only read by others, as the next: every request asks. */
  isKnown: boolean;
  /** Whether nobody is asked who he is. */
  isOpen: boolean;
  private readonly listeners = new Set<() => void>();
  private waiting = new Set<() => void>();

  /** @param isKnown false: not before `setUsers` */
  constructor(logins = NO_LOGINS, isKnown = true) {
    this.logins = logins;
    this.isKnown = this.isOpen = isKnown;
  }

  /** Whether whoever says that he is a node may be one: there is no user whose rights that would go around. */
  get believesNodes(): boolean {
    return this.users.size === 0;
  }

  /** Calls `then` as soon as the users are known. Returns how to do without it. */
  onceKnown(then: () => void): () => void {
    this.waiting.add(then);
    return () => void this.waiting.delete(then);
  }

  /** Rejects with NO_LEADER when that takes too long. */
  async untilKnown(): Promise<void> {
    if (this.isKnown) return;
    await new Promise<void>((resolve, reject) => {
      const forget = this.onceKnown(() => {
        clearTimeout(timer);
        resolve();
      });
      const timer = setTimeout(() => {
        forget();
        reject(usersUnknown());
      }, PATIENCE_MS);
    });
  }

  /** Calls `listener` after each change of the users, until the function that it returns is called. */
  listen(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /** From now on. */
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
  /** Address of the other end. */
  readonly from: string;
  /** The port there, if it is known. */
  readonly port?: number | undefined;
  /** Whether nobody is served while there are no users. */
  readonly needsUser?: boolean;
}

/** Who somebody says that he is. */
interface Login {
  readonly name: string;
  /** Undefined where none was asked for. */
  readonly proof: string | undefined;
}

export class AuthContext {
  /** With the port, if it is known. */
  readonly address: string;
  private readonly access: Access;
  private readonly options: AuthContextOptions;
  private login: Login | undefined;

  constructor(access: Access, options: AuthContextOptions) {
    this.access = access;
    this.options = options;
    const { from, port } = options;
    this.address = port === undefined ? from : `${from.includes(':') ? `[${from}]` : from}:${port}`;
  }

  /** The address of the other end; empty for what comes from inside. */
  get from(): string {
    return this.options.from;
  }

  /** Whether it has proven to be one. */
  get isNode(): boolean {
    return this.options.identity.node === 'proven';
  }

  /** Whether requests that it forwards may be believed: they have been looked at where they came in. */
  get mayForward(): boolean {
    const { node } = this.options.identity;
    return node === 'proven' || (node === 'believed' && this.access.believesNodes);
  }

  /** To be called before a request or link is served. Throws OVERLOADED to a client beyond the limit of connections. */
  checkConnection(isOfNode: boolean): void {
    const { excess } = this.options.identity;
    if (excess === undefined) return;
    if (this.isNode || (isOfNode && this.mayForward)) return excess.keepForNode();
    const advice = 'close idle connections, or raise the limit of open files of the node';
    throw new DcacheError('OVERLOADED', `max number of clients reached: ${advice}`);
  }

  /** Whoever is asking now; undefined where nobody is asked, and for somebody unknown. */
  get user(): User | undefined {
    const { access, login } = this;
    const { certificateName } = this.options.identity;
    if (login !== undefined) {
      const { name, proof } = login;
      const user = access.userOf(name);
      if (user === undefined || user.needsNoPassword) return user;
      return proof !== undefined && access.logins.stillHolds(user, proof) ? user : undefined;
    }
    const shown = certificateName === undefined ? undefined : access.userOf(certificateName);
    if (shown !== undefined) return shown;
    const usual = access.userOf(DEFAULT_USER);
    return usual?.needsNoPassword === true ? usual : undefined;
  }

  /**
   * Whether he has said who he is, and that was never looked at, or holds no more. Programs say it once for each connection: this one has to end.
   */
  get mustComeAgain(): boolean {
    const { access, login } = this;
    const isAsked = access.isKnown && !access.isOpen && this.options.identity.node !== 'proven';
    return isAsked && login !== undefined && this.user === undefined;
  }

  /**
   * Waits until the users are known. Rejects with NOT_AUTHENTICATED, with OVERLOADED when too many try, or with NO_LEADER. Who was there before is
   * there still, then.
   */
  async logIn(name: string, password: string): Promise<void> {
    await this.access.untilKnown();
    const { access } = this;
    const user = access.userOf(name);
    // Any password is right then.
    const isFree = access.isOpen || user?.needsNoPassword === true;
    const proof = isFree ? undefined : await access.logins.check(user, name, password, this.options.from);
    if (!isFree && proof === undefined) {
      throw new DcacheError('NOT_AUTHENTICATED', `the user "${name}" does not exist, or the password is wrong`);
    }
    this.login = { name, proof };
  }

  logOut(): void {
    this.login = undefined;
  }

  /** Whether nobody can say yet what he may. */
  get mustWait(): boolean {
    return !this.access.isKnown && this.options.identity.node !== 'proven';
  }

  /** Throws NOT_AUTHENTICATED or NOT_ALLOWED. While that is not known, only for an administrator, with NO_LEADER: requests about keys wait (`check`). */
  may(role: Role): void {
    if (this.isFree() || (this.mustWait && role !== 'admin')) return;
    if (this.mustWait) throw usersUnknown();
    const user = this.known();
    if (!hasRole(user, role)) throw notAllowed(user, role);
  }

  /** Throws NOT_AUTHENTICATED or NOT_ALLOWED. Not while he must wait. */
  check(request: KvRequest): void {
    if (this.isFree()) return;
    const refusal = refusalOf(this.known(), request);
    if (refusal !== undefined) throw refusal;
  }

  /** Those that he may know of. Throws NOT_AUTHENTICATED. */
  visible<Entry extends { readonly key: Uint8Array }>(entries: readonly Entry[]): readonly Entry[] {
    const user = this.isFree() ? undefined : this.known();
    if (user === undefined || user.prefixes.length === 0) return entries;
    return entries.filter(({ key }) => mayUse(user, key));
  }

  /** Whether no user's rights bind him. */
  isFree(): boolean {
    const { identity, needsUser } = this.options;
    return identity.node === 'proven' || (this.access.isOpen && needsUser !== true);
  }

  private known(): User {
    const { user, options } = this;
    if (user !== undefined) return user;
    if (this.access.isOpen) throw new DcacheError('NOT_AUTHENTICATED', NO_USERS_YET);
    const { certificateName } = options.identity;
    const who =
      certificateName === undefined ? 'give a user name and a password' : `there is no user "${certificateName}"`;
    throw new DcacheError('NOT_AUTHENTICATED', `this cluster requires authentication: ${who}`);
  }
}

/** Of a port that others reach in plain text. */
export const NO_USERS_YET =
  'this port accepts plaintext connections from other machines, so it requires authentication, but there ' +
  'are no users yet: create one with `dcache user set`, or start the node with --tls-cert or --insecure';

/** A node that has started and not caught up yet. */
export function usersUnknown(): DcacheError {
  return new DcacheError('NO_LEADER', 'this node has not loaded the user list yet; try again in a moment');
}

/** For what comes from inside of the cluster. */
export const NODE_AUTH_CONTEXT = new AuthContext(new Access(), {
  identity: { node: 'proven', certificateName: undefined },
  from: '',
});

/** What a request asks of whoever makes it is a role, and the keys that it touches. Undefined when `user` may do it. */
function refusalOf(user: User, request: KvRequest): DcacheError | undefined {
  const role: Role = mayChange(request) ? 'write' : 'read';
  if (!hasRole(user, role)) return notAllowed(user, role);
  const hidden = keysOf(request).find((key) => !mayUse(user, key));
  if (hidden !== undefined) {
    return new DcacheError(
      'NOT_ALLOWED',
      `the user ${user.name} may not use the key "${Buffer.from(nameOf(hidden)).toString()}"`,
    );
  }
  if (request.type !== 'flush' || user.prefixes.length === 0) return undefined;
  return new DcacheError(
    'NOT_ALLOWED',
    `the user ${user.name} is restricted to key prefixes, and may not delete all keys`,
  );
}

/** Whatever the database: it is no part of the name. */
function mayUse(user: User, key: Uint8Array): boolean {
  return user.prefixes.length === 0 || mayUseKey(user, nameOf(key));
}

/** A transaction goes the way of writes whatever is in it. */
function mayChange(request: KvRequest): boolean {
  if (request.type !== 'transaction') return isWrite(request);
  const { script, requests } = request;
  return script === undefined ? requests.some(isWrite) : !script.readsOnly;
}

function notAllowed(user: User, role: Role): DcacheError {
  const needed = { read: 'read', write: 'write', admin: 'administer the cluster' }[role];
  return new DcacheError('NOT_ALLOWED', `the user ${user.name} may not ${needed}`);
}

/** Those that it names. What a scan finds is looked at when it is answered, and a count tells no names. */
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
