/** Tests authorization, and what happens to connections whose user changes. */
import { describe, expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { NULL_LOGGER } from '../../src/base/log.js';
import type { PasswordHash, Role, User } from '../../src/core/cluster/users/users.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../src/protocol/requests.js';
import { PasswordLogins } from '../../src/net/security/logins.js';
import { hashPassword } from '../../src/net/security/passwords.js';
import {
  Access,
  UNRESTRICTED_IDENTITY,
  UNAUTHENTICATED_IDENTITY,
  AuthContext,
  type Identity,
} from '../../src/service/access.js';
import { FakeCache } from '../support/fake-cache.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });
const set = (key: string): KvRequest => {
  return { type: 'set', key: bytes(key), value: bytes('x'), lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
};

const [rightHash, newHash] = await Promise.all([hashPassword('right'), hashPassword('new')]);

function user(name: string, role: Role, options: Partial<User> = {}): User {
  return { name, role, prefixes: [], passwords: [rightHash], needsNoPassword: false, ...options };
}

/** The clock advances only while something waits. */
function logins(): { readonly logins: PasswordLogins; readonly waitedMs: number[]; readonly failed: () => number } {
  let nowMs = 0;
  let failed = 0;
  const waitedMs: number[] = [];
  const verifier = new PasswordLogins({
    logger: NULL_LOGGER,
    nowMs: () => nowMs,
    pause: (ms) => {
      if (ms > 0) waitedMs.push(ms);
      nowMs += ms;
      return Promise.resolve();
    },
    onFailed: () => failed++,
  });
  return { logins: verifier, waitedMs, failed: () => failed };
}

function accessFor(...users: User[]): Access {
  const access = new Access(logins().logins);
  access.setUsers(users);
  return access;
}

const authContext = (access: Access, identity: Identity = UNAUTHENTICATED_IDENTITY): AuthContext =>
  new AuthContext(access, { identity, from: '10.0.0.9' });

describe('without users', () => {
  test('every client has full access', () => {
    const anonymous = authContext(accessFor());
    anonymous.check(set('a'));
    anonymous.requireRole('admin');
  });

  test('a request that claims to be forwarded is trusted only until a user exists', () => {
    const access = accessFor();
    const node = authContext(access, UNRESTRICTED_IDENTITY);
    expect(node.mayForward).toBe(true);
    access.setUsers([user('root', 'admin')]);
    expect(node.mayForward).toBe(false);
    expect(authContext(access, { ...UNAUTHENTICATED_IDENTITY, node: 'proven' }).mayForward).toBe(true);
  });
});

describe('at a port that requires authentication', () => {
  const STRANGER: Identity = { ...UNAUTHENTICATED_IDENTITY, requiresAuth: true };
  const withoutPassword = { ...user('default', 'admin'), passwords: [], needsNoPassword: true };
  const withUsers = (...users: User[]): Access => {
    const access = accessFor();
    access.setUsers(users);
    return access;
  };

  test.each([
    ['there are no users', () => withUsers(), 'dcache user set'],
    ['the users are unknown', () => new Access(logins().logins, false), 'give a user name'],
    ['the default user has no password', () => withUsers(withoutPassword), '--insecure'],
  ])('an anonymous client is refused while %s', (_, access, remedy) => {
    const client = authContext(access(), STRANGER);
    expect(client.mustWait).toBe(false);
    for (const ask of [() => client.check(get('a')), () => client.requireRole('read'), () => client.checkPort()])
      expect(ask).toThrow(remedy);
  });

  test('a login counts only if its password was checked', async () => {
    const access = withUsers();
    const client = authContext(access, STRANGER);
    await client.logIn('default', 'anything');
    expect(() => client.checkPort()).toThrow('no users yet');
    access.setUsers([withoutPassword]);
    expect(client.user).toBeUndefined();
    await expect(client.logIn('default', 'anything')).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
  });

  test('a certificate counts if it names a user or a node', () => {
    const access = withUsers();
    const client = authContext(access, { ...STRANGER, certificateName: 'shop' });
    expect(() => client.checkPort()).toThrow('no users yet');
    authContext(access, { ...STRANGER, node: 'proven' }).requireRole('admin');
    access.setUsers([user('shop', 'write')]);
    client.check(set('a'));
  });
});

describe('before it is known whether there are users', () => {
  const unknown = (): Access => new Access(logins().logins, false);

  test('only the cluster status is served, and nodes keep working', () => {
    const needsAuth = authContext(unknown(), UNRESTRICTED_IDENTITY);
    expect(needsAuth.mustWait).toBe(true);
    needsAuth.requireRole('read');
    expect(() => needsAuth.requireRole('admin')).toThrow(expect.objectContaining({ code: 'NO_LEADER' }));
    expect(needsAuth.mayForward).toBe(true);
    expect(authContext(unknown(), { ...UNAUTHENTICATED_IDENTITY, node: 'proven' }).mustWait).toBe(false);
  });

  test('requests wait, and are then authorized', async () => {
    const access = unknown();
    const cache = new FakeCache(() => Promise.resolve({ type: 'count', keys: 7 }), undefined, access);
    const ask = (): Promise<unknown> => cache.service.execute(authContext(access), { type: 'count' }, 60_000, false);
    const [first, second] = [ask(), ask()];
    access.setUsers([]);
    expect(await Promise.all([first, second])).toEqual([
      { type: 'count', keys: 7 },
      { type: 'count', keys: 7 },
    ]);
    const other = unknown();
    const refused = new FakeCache(() => Promise.reject(new Error('it got through')), undefined, other);
    const waiting = refused.service.executeWithRetry(authContext(other), { type: 'count' });
    other.setUsers([user('root', 'admin')]);
    await expect(waiting).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
  });

  test('if too few nodes are up, that is reported immediately', async () => {
    const access = unknown();
    const cache = new FakeCache(() => Promise.reject(new Error('it got through')), undefined, access);
    const shortage = new DcacheError('NOT_ENOUGH_NODES', '1 of 3 nodes up, 2 needed');
    Object.defineProperty(cache.service.plane, 'shortage', { value: shortage });
    await expect(cache.service.execute(authContext(access), { type: 'count' }, 60_000, false)).rejects.toBe(shortage);
  });

  test('no request waits forever', async () => {
    const access = unknown();
    const cache = new FakeCache(() => Promise.reject(new Error('it got through')), undefined, access);
    await expect(cache.service.execute(authContext(access), { type: 'count' }, 1, false)).rejects.toMatchObject({
      code: 'NO_LEADER',
    });
  });
});

describe('with users', () => {
  const root = user('root', 'admin');

  test('an unauthenticated client has no access, unless there is a default user', () => {
    const access = accessFor(root);
    const silent = authContext(access);
    expect(() => silent.check(get('a'))).toThrow(expect.objectContaining({ code: 'NOT_AUTHENTICATED' }));
    access.setUsers([root, user('default', 'read', { passwords: [], needsNoPassword: true })]);
    silent.check(get('a'));
    expect(() => silent.check(set('a'))).toThrow(expect.objectContaining({ code: 'NOT_ALLOWED' }));
  });

  test('each role includes the permissions of the lower ones', async () => {
    const roles: Role[] = ['read', 'write', 'admin'];
    const allowed = await Promise.all(
      roles.map(async (role) => {
        const access = accessFor(root, user('shop', role));
        const shop = authContext(access);
        await shop.logIn('shop', 'right');
        return roles.filter((needed) => {
          try {
            shop.requireRole(needed);
            return true;
          } catch {
            return false;
          }
        });
      }),
    );
    expect(allowed).toEqual([['read'], ['read', 'write'], ['read', 'write', 'admin']]);
  });

  test('keys are restricted by prefix, also in transactions, scans and flushes', async () => {
    const access = accessFor(root, user('shop', 'write', { prefixes: [bytes('shop:')] }));
    const shop = authContext(access);
    await shop.logIn('shop', 'right');
    shop.check(set('shop:1'));
    for (const request of [get('other:1'), { type: 'flush' } as const]) {
      expect(() => shop.check(request)).toThrow(expect.objectContaining({ code: 'NOT_ALLOWED' }));
    }
    const parts = [get('shop:1'), set('other:1')] as Extract<KvRequest, { type: 'transaction' }>['requests'];
    const both: KvRequest = { type: 'transaction', key: bytes('shop:1'), unchanged: [], requests: parts };
    expect(() => shop.check(both)).toThrow(/other:1/);
    const entries = ['shop:1', 'other:1'].map((key) => ({ key: bytes(key) }));
    expect(shop.visible(entries)).toEqual([entries[0]]);
  });

  test('a client that may read may read several keys in one transaction', () => {
    const access = accessFor(root, user('default', 'read', { passwords: [], needsNoPassword: true }));
    const transactionOf = (...requests: KvRequest[]): KvRequest => {
      const parts = requests as Extract<KvRequest, { type: 'transaction' }>['requests'];
      return { type: 'transaction', key: bytes('a'), unchanged: [], requests: parts };
    };
    authContext(access).check(transactionOf(get('a'), get('b')));
    expect(() => authContext(access).check(transactionOf(get('a'), set('b')))).toThrow(/may not write/);
  });

  test("a certificate with a user's name authenticates that user", () => {
    const access = accessFor(root, user('shop', 'read', { passwords: [] }));
    authContext(access, { node: 'no', certificateName: 'shop' }).check(get('a'));
    const stranger = authContext(access, { node: 'no', certificateName: 'nobody' });
    expect(() => stranger.check(get('a'))).toThrow(/no user "nobody"/);
  });

  test('a connection has the current permissions of its user', async () => {
    const access = accessFor(root, user('shop', 'write'));
    const shop = authContext(access);
    await shop.logIn('shop', 'right');
    shop.check(set('a'));
    access.setUsers([root, user('shop', 'read')]);
    expect(() => shop.check(set('a'))).toThrow(expect.objectContaining({ code: 'NOT_ALLOWED' }));
    access.setUsers([root, user('shop', 'read', { passwords: [newHash] })]);
    expect(() => shop.check(get('a'))).toThrow(expect.objectContaining({ code: 'NOT_AUTHENTICATED' }));
    await shop.logIn('shop', 'new');
    access.setUsers([root]);
    expect(() => shop.check(get('a'))).toThrow(expect.objectContaining({ code: 'NOT_AUTHENTICATED' }));
  });
});

test('a page is withheld from a client whose user was removed while it was built', async () => {
  const access = accessFor(user('root', 'admin'), user('shop', 'read', { prefixes: [bytes('shop:')] }));
  const entry = { key: bytes('other:1'), value: bytes(''), version: 1, ttlMs: null };
  const cache = new FakeCache(
    () => {
      access.setUsers([user('root', 'admin')]);
      return Promise.resolve({ type: 'scan', entries: [entry], cursor: bytes('') });
    },
    undefined,
    access,
  );
  const shop = authContext(access);
  await shop.logIn('shop', 'right');
  const scan: KvRequest = { type: 'scan', cursor: bytes(''), prefix: bytes(''), limit: 10, withValues: false };
  await expect(cache.service.execute(shop, scan, 60_000, false)).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
});

describe('passwords', () => {
  const shop = user('shop', 'read');

  test('wrong ones do not change a connection, and repeated guesses back off', async () => {
    const { logins: verifier, waitedMs, failed } = logins();
    const access = new Access(verifier);
    access.setUsers([shop]);
    const needsAuth = authContext(access);
    await needsAuth.logIn('shop', 'right');
    for (const password of 'abcdefghi') {
      await expect(needsAuth.logIn('shop', password)).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
    }
    expect(waitedMs).toEqual([100, 200, 400, 800, 1_000, 1_000]);
    expect(failed()).toBe(9);
    needsAuth.check(get('a'));
  });

  test('an old one that clients keep retrying is rejected immediately, and does not delay the new one', async () => {
    const { logins: verifier, waitedMs, failed } = logins();
    const access = new Access(verifier);
    access.setUsers([user('shop', 'read', { passwords: [newHash] })]);
    for (let i = 0; i < 100; i++) {
      await expect(authContext(access).logIn('shop', 'right')).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
    }
    await authContext(access).logIn('shop', 'new');
    expect(waitedMs).toEqual([]);
    expect(failed()).toBe(100);
    access.setUsers([user('shop', 'read', { passwords: [newHash, rightHash] })]);
    await authContext(access).logIn('shop', 'right');
  });

  test('concurrent attempts are limited, including those in backoff', async () => {
    const verifier = new PasswordLogins({
      logger: NULL_LOGGER,
      nowMs: () => 0,
      pause: () => new Promise(() => undefined),
      onFailed: () => undefined,
    });
    for (let guess = 0; guess < 1_000; guess++) void verifier.check(shop, 'shop', `guess ${guess}`, 'there');
    await expect(verifier.check(shop, 'shop', 'one more', 'there')).rejects.toMatchObject({ code: 'OVERLOADED' });
  });

  test('unknown users are indistinguishable from others', async () => {
    const { logins: verifier } = logins();
    const access = new Access(verifier);
    access.setUsers([shop]);
    const messages = await Promise.all(
      ['shop', 'nobody'].map((name) =>
        authContext(access)
          .logIn(name, 'wrong')
          .catch((error: unknown) => String(error).replace(name, 'NAME')),
      ),
    );
    expect(messages[0]).toBe(messages[1]);
  });

  test('a hundred connections with the same password need one check, and later ones none', async () => {
    let checks = 0;
    const counted: PasswordHash = {
      ...rightHash,
      get salt() {
        checks++;
        return rightHash.salt;
      },
    };
    const { logins: verifier } = logins();
    const pooled = user('shop', 'read', { passwords: [counted] });
    const proofs = await Promise.all(
      Array.from({ length: 100 }, async () => verifier.check(pooled, 'shop', 'right', 'here')),
    );
    expect(new Set(proofs).size).toBe(1);
    expect(verifier.check(pooled, 'shop', 'right', 'elsewhere')).toBe(proofs[0]);
    expect(checks).toBe(1);
  });
});
