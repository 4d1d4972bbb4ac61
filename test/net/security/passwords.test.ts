import { scryptSync } from 'node:crypto';
import { expect, test } from 'vitest';
import { checkPassword, hashPassword } from '../../../src/net/security/passwords.js';

test('a password matches its own hash among any others', async () => {
  const [old, current] = [await hashPassword('cherry'), await hashPassword('plüm 🍑')];
  expect(await checkPassword('plüm 🍑', [old, current])).toBe(true);
  expect(await checkPassword('cherry', [old, current])).toBe(true);
  expect(await checkPassword('Cherry', [old, current])).toBe(false);
  expect(await checkPassword('cherry', [current])).toBe(false);
  expect(await checkPassword('', [])).toBe(false);
});

test('an empty password and a whole file are refused', async () => {
  await expect(hashPassword('')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message: 'the password is empty' });
  await expect(hashPassword('x'.repeat(1_025))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  const long = 'x'.repeat(1_024);
  expect(await checkPassword(`${long}x`, [await hashPassword(long)])).toBe(false);
});

test('equal passwords have different hashes', async () => {
  const [one, other] = [await hashPassword('cherry'), await hashPassword('cherry')];
  expect(one.salt).not.toEqual(other.salt);
  expect(one.hash).not.toEqual(other.hash);
});

test('stored hashes stay verifiable: scrypt with fixed parameters', async () => {
  const { salt, cost, hash } = await hashPassword('cherry');
  expect([salt.length, cost, hash.length]).toEqual([16, 14, 32]);
  expect(hash).toEqual(new Uint8Array(scryptSync('cherry', salt, 32, { N: 2 ** 14, r: 8, p: 1 })));
  const cheaper = { salt, cost: 10, hash: scryptSync('cherry', salt, 32, { N: 2 ** 10, r: 8, p: 1 }) };
  expect(await checkPassword('cherry', [cheaper])).toBe(true);
});
