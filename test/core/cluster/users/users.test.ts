import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import {
  applyUserCommand,
  hasRole,
  mayUseKey,
  NO_USERS,
  planUserChange,
  planUserRemoval,
  type UserChange,
  type Users,
} from '../../../../src/core/cluster/users/users.js';
import { somePassword, user } from '../some-users.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const replace = { type: 'replace', hash: somePassword(1) } as const;
const none = { type: 'none' } as const;

const changed = (users: Users, change: UserChange): Users => applyUserCommand(users, planUserChange(users, change));
const removed = (users: Users, name: string): Users => applyUserCommand(users, planUserRemoval(users, name));

const ANN = user('ann');

test('roles are nested, and prefixes restrict keys', () => {
  const writer = user('app', { role: 'write', prefixes: [bytes('cart:'), bytes('u')] });
  expect(['read', 'write', 'admin'].map((role) => hasRole(writer, role as 'read'))).toEqual([true, true, false]);
  const keys = ['cart:7', 'cart:', 'cart', 'u', 'xu', ''];
  expect(keys.filter((key) => mayUseKey(writer, bytes(key)))).toEqual(['cart:7', 'cart:', 'u']);
  expect(keys.filter((key) => mayUseKey(ANN, bytes(key)))).toEqual(keys);
});

describe('there is always an admin', () => {
  test('so the first user is an admin that needs no certificate', () => {
    const refused = 'the first user must be an admin with a password';
    expect(() => changed(NO_USERS, { name: 'app', role: 'write', password: replace })).toThrow(refused);
    expect(() => changed(NO_USERS, { name: 'ann', role: 'admin', password: none })).toThrow(refused);
    expect(changed(NO_USERS, { name: 'ann', role: 'admin', password: replace })).toHaveLength(1);
  });

  test('and it may be the default user, so that a running cluster gets users without refusing a client', () => {
    const open = changed(NO_USERS, { name: 'default', role: 'admin', password: none });
    expect(open).toMatchObject([{ name: 'default', needsNoPassword: true, passwords: [] }]);
    const both = changed(open, { name: 'ann', role: 'admin', password: replace });
    expect(changed(both, { name: 'default', role: 'write' })).toMatchObject([
      { name: 'ann', role: 'admin' },
      { name: 'default', role: 'write', needsNoPassword: true },
    ]);
  });

  test('so the last admin cannot be removed, unless it is the only user', () => {
    const users = changed([ANN], { name: 'app', role: 'write', password: replace });
    const refused = 'make another user an admin with a password first';
    expect(() => removed(users, 'ann')).toThrow(refused);
    expect(() => changed(users, { name: 'ann', role: 'write' })).toThrow(refused);
    expect(() => changed(users, { name: 'ann', password: none })).toThrow(refused);
    expect(removed(removed(users, 'app'), 'ann')).toEqual([]);
  });

  test('even if a command planned from a different user list is applied', () => {
    const users = [ANN, user('app', { role: 'read' })];
    expect(applyUserCommand(users, { type: 'remove-user', name: 'ann' })).toBe(users);
  });
});

describe('a change', () => {
  test('preserves unspecified fields', () => {
    const before = user('app', { role: 'read', prefixes: [bytes('a')], passwords: [somePassword(5)] });
    const users = [ANN, before];
    expect(changed(users, { name: 'app', role: 'write' })[1]).toEqual({ ...before, role: 'write' });
    expect(changed(users, { name: 'app', prefixes: [] })[1]).toEqual({ ...before, prefixes: [] });
    expect(changed(users, { name: 'app', password: replace })[1]).toEqual({ ...before, passwords: [replace.hash] });
    const added = { name: 'app', password: { ...replace, type: 'add' } } as const;
    expect(changed(users, added)[1]?.passwords).toEqual([somePassword(5), replace.hash]);
  });

  test('requires authentication for `default` once it has a password, and only it may have none', () => {
    const open = [ANN, user('default', { passwords: [], needsNoPassword: true })];
    expect(changed(open, { name: 'default', password: replace })[1]).toMatchObject({ needsNoPassword: false });
    expect(changed([ANN], { name: 'bob', role: 'read', password: none })[1]).toMatchObject({ needsNoPassword: false });
    // An omitted password differs from an explicitly disabled one.
    expect(changed([ANN], { name: 'default', role: 'read' })[1]).toMatchObject({ needsNoPassword: false });
  });

  test.each<[string, UserChange, string]>([
    ['a name with a space', { name: 'ann b', role: 'read' }, 'is not a valid user name'],
    ['a new user without a role', { name: 'bob', password: replace }, 'the user bob is new'],
    ['an empty prefix', { name: 'ann', prefixes: [bytes('')] }, 'a prefix is empty'],
    ['too long prefixes', { name: 'ann', prefixes: [new Uint8Array(LIMITS.maxUserPrefixBytes + 1)] }, 'at most'],
  ])('with %s is refused', (_, change, message) => {
    expect(() => changed([ANN], change)).toThrow(message);
  });

  test('beyond the limits is refused with a remedy', () => {
    const passwords = Array.from({ length: LIMITS.maxUserPasswords }, () => somePassword());
    const add: UserChange = { name: 'ann', password: { ...replace, type: 'add' } };
    expect(() => changed([user('ann', { passwords })], add)).toThrow('set one that replaces them');
    const allUsers = Array.from({ length: LIMITS.maxUsers }, (_, i) => user(`u${i}`));
    expect(() => changed(allUsers, { name: 'ann', role: 'read' })).toThrow('remove one first');
    expect(changed(allUsers, { name: 'u7', role: 'read' })).toHaveLength(LIMITS.maxUsers);
  });
});

test('an unknown user cannot be removed', () => {
  expect(() => removed([ANN], 'bob')).toThrow(expect.objectContaining({ code: 'NOT_FOUND' }) as Error);
});
