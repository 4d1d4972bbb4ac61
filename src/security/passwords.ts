/**
 * Passwords and what the cluster keeps of them. Each hash or check takes some 60 ms of a thread of Node's pool, and 16 MiB there, so whoever checks
 * what strangers send has to see to it that few run at a time.
 */
import { randomBytes, scrypt, timingSafeEqual, type ScryptOptions } from 'node:crypto';
import { DcacheError } from '../base/errors.js';
import type { PasswordHash } from '../cluster/users/users.js';

/** Logarithm of scrypt's N. Hashes keep the one that they were made with, so it can be raised. */
const COST = 14;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
const MAX_MEMORY_BYTES = 64 * 1024 * 1024;
/** Of a password. Nobody types more; what is longer is a file by mistake, or meant to keep the node busy. */
const MAX_CHARACTERS = 1_024;

/** Rejects with INVALID_ARGUMENT. */
export async function hashPassword(text: string): Promise<PasswordHash> {
  if (text === '') throw new DcacheError('INVALID_ARGUMENT', 'the password is empty');
  if (text.length > MAX_CHARACTERS) {
    throw new DcacheError('INVALID_ARGUMENT', `a password has at most ${MAX_CHARACTERS} characters`);
  }
  const salt = randomBytes(SALT_BYTES);
  return { salt: new Uint8Array(salt), cost: COST, hash: await derive(text, salt, COST) };
}

/** Of no password. */
const NOBODYS: PasswordHash = { salt: new Uint8Array(SALT_BYTES), cost: COST, hash: new Uint8Array(HASH_BYTES) };

/** Whether one of `hashes` is of this password. Without any it is not, and takes as long: who asks does not learn which users there are. */
export async function checkPassword(text: string, hashes: readonly PasswordHash[]): Promise<boolean> {
  if (text.length > MAX_CHARACTERS) return false;
  for (const { salt, cost, hash } of hashes.length === 0 ? [NOBODYS] : hashes) {
    const derived = await derive(text, salt, cost);
    if (derived.length === hash.length && timingSafeEqual(derived, hash)) return true;
  }
  return false;
}

function derive(text: string, salt: Uint8Array, cost: number): Promise<Uint8Array> {
  const options: ScryptOptions = { N: 2 ** cost, r: 8, p: 1, maxmem: MAX_MEMORY_BYTES };
  return new Promise((resolve, reject) => {
    scrypt(text, salt, HASH_BYTES, options, (error, derived) => {
      if (error === null) resolve(new Uint8Array(derived));
      else reject(error);
    });
  });
}
