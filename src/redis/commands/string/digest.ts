/** Computes the digest of a string as Redis does: its 64-bit XXH3, in hexadecimal. */
import { createRequire } from 'node:module';
import type * as Xxhash from '@node-rs/xxhash';
import type { Paced } from '../../../base/paced.js';
import type { CommandContext } from '../../exec/definition/handler.js';
import { readRange } from './string-access.js';

export const DIGEST_LENGTH = 16;
const PIECE_BYTES = 256 * 1024;

/** The addon is loaded on first use, so that other nodes do not spend memory on it. */
let xxhash: typeof Xxhash | undefined;

/** @param length The length of the string at `key`. */
export function* digestOf({ keyspace }: CommandContext, key: Uint8Array, length: number): Paced<string> {
  xxhash ??= createRequire(import.meta.url)('@node-rs/xxhash') as typeof Xxhash;
  const hash = xxhash.xxh3.Xxh3.withSeed();
  for (let at = 0; at < length; at += PIECE_BYTES) {
    if (at > 0) yield;
    hash.update(readRange(keyspace, key, at, at + PIECE_BYTES - 1));
  }
  return hash.digest().toString(16).padStart(DIGEST_LENGTH, '0');
}
