import { expect, test } from 'vitest';
import { previewUserChange } from '../../../src/cli/users/preview-change.js';
import { anonymousAccessNote, userTable, describePermissions } from '../../../src/cli/users/user-tables.js';
import { reportUser } from '../../../src/service/cluster-admin.js';
import { somePassword, user } from '../../core/cluster/some-users.js';

const ANN = reportUser(user('ann'));
const DEFAULT = reportUser(user('default', { passwords: [], needsNoPassword: true }));
const prefixes = [Buffer.from('cart:'), Buffer.of(255)];

test('users are shown with prefixes in input syntax', () => {
  const shop = reportUser(user('shop', { role: 'write', prefixes, passwords: [somePassword(), somePassword()] }));
  const visitor = reportUser(user('visitor', { role: 'read', passwords: [] }));
  const rows = userTable([ANN, DEFAULT, shop, visitor]).split('\n');
  expect(rows.map((row) => row.trim().split(/\s{2,}/))).toEqual([
    ['USER', 'ROLE', 'KEYS', 'AUTHENTICATION'],
    ['ann', 'admin', 'all', 'a password'],
    ['default', 'admin', 'all', 'none: used by unauthenticated clients'],
    ['shop', 'write', 'cart:* base64:/w==*', 'one of 2 passwords'],
    ['visitor', 'read', 'all', 'a certificate'],
  ]);
  expect(describePermissions(shop)).toBe('shop may read and write keys that begin with cart: or base64:/w==');
});

test('a note says when anonymous clients start or stop being refused', () => {
  const refused = expect.stringContaining('are rejected from now on') as string;
  expect(anonymousAccessNote([], [ANN])).toEqual(refused);
  expect(anonymousAccessNote([ANN, DEFAULT], [ANN])).toEqual(refused);
  expect(anonymousAccessNote([], [DEFAULT])).toBeUndefined();
  expect(anonymousAccessNote([ANN], [ANN, DEFAULT])).toBeUndefined();
  expect(anonymousAccessNote([ANN], [])).toContain('authentication is disabled');
});

test('a change is checked in advance, and refused as the cluster would refuse it', () => {
  expect(previewUserChange([ANN], { name: 'ann' }, 'add')).toEqual([{ ...ANN, passwords: 2 }]);
  expect(previewUserChange([ANN], { name: 'default', role: 'admin' }, 'none')).toEqual([ANN, DEFAULT]);
  expect(() => previewUserChange([], { name: 'bob', role: 'write' }, 'replace')).toThrow(
    'the first user must be an admin',
  );
  expect(() => previewUserChange([ANN], { name: 'bob' }, 'replace')).toThrow('the user bob is new');
});
