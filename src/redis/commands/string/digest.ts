/** Computes the digest of a string as Redis does: its 64-bit XXH3, in hexadecimal. */
import { createRequire } from 'node:module';
import type * as Xxhash from '@node-rs/xxhash';
import type { Paced } from '../../../base/paced.js';
import type { CommandContext } from '../../spec/handler.js';
import { readRange } from './string-access.js';
import { type ReadBytes, xxh3 } from './xxh3.js';

export const DIGEST_LENGTH = 16;
const PIECE_BYTES = 256 * 1024;

/** The addon is loaded on first use, so that other nodes do not spend memory on it. */
let hash: typeof xxh3 | undefined;

/** @param length The length of the string at `key`. */
export function* digestOf({ keyspace }: CommandContext, key: Uint8Array, length: number): Paced<string> {
  hash ??= loadHash();
  const digest = yield* hash(length, (start, end) => readRange(keyspace, key, start, end - 1));
  return digest.toString(16).padStart(DIGEST_LENGTH, '0');
}

function loadHash(): typeof xxh3 {
  try {
    const addon = createRequire(import.meta.url)('@node-rs/xxhash') as typeof Xxhash;
    return (length, read) => hashNatively(addon, length, read);
  } catch {
    // Its binaries are optional packages. The results are the same without them, and `dcache doctor` reports it.
    return xxh3;
  }
}

function* hashNatively(addon: typeof Xxhash, length: number, read: ReadBytes): Paced<bigint> {
  const state = addon.xxh3.Xxh3.withSeed();
  for (let at = 0; at < length; at += PIECE_BYTES) {
    if (at > 0) yield;
    state.update(read(at, Math.min(length, at + PIECE_BYTES)));
  }
  return state.digest();
}
