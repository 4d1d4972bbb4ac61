/**
 * This module hashes and verifies passwords. Each hash or check takes about 60 ms and 16 MiB on a thread of Node's
 * pool, so a caller that checks untrusted input must limit concurrency.
 */
import { randomBytes, scrypt, timingSafeEqual, type ScryptOptions } from 'node:crypto';
import { DcacheError } from '../../base/errors.js';
import type { PasswordHash } from '../../core/cluster/users/users.js';

/** The logarithm of scrypt's N. Each hash stores its own cost, so this can be raised. */
const COST = 14;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
const MAX_MEMORY_BYTES = 64 * 1024 * 1024;
/** The maximum password length. Anything longer is a file passed by mistake, or an attempt to keep the node busy. */
const MAX_CHARACTERS = 1_024;

/** Hashes a password. Rejects with INVALID_ARGUMENT if it is empty or too long. */
export async function hashPassword(text: string): Promise<PasswordHash> {
  if (text === '') throw new DcacheError('INVALID_ARGUMENT', 'the password is empty');
  if (text.length > MAX_CHARACTERS) {
    throw new DcacheError('INVALID_ARGUMENT', `a password has at most ${MAX_CHARACTERS} characters`);
  }
  const salt = randomBytes(SALT_BYTES);
  return { salt: new Uint8Array(salt), cost: COST, hash: await derive(text, salt, COST) };
}

/** A dummy hash that matches no password. */
const DUMMY_HASH: PasswordHash = { salt: new Uint8Array(SALT_BYTES), cost: COST, hash: new Uint8Array(HASH_BYTES) };

/**
 * Returns whether the password matches one of `hashes`. With no hashes it returns false after the same time, so the
 * caller cannot learn which users exist.
 */
export async function checkPassword(text: string, hashes: readonly PasswordHash[]): Promise<boolean> {
  if (text.length > MAX_CHARACTERS) return false;
  for (const { salt, cost, hash } of hashes.length === 0 ? [DUMMY_HASH] : hashes) {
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
