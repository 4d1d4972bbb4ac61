/** Computes the digest of a string as Redis does: its 64-bit XXH3, in hexadecimal. */
import type { Paced } from '../../../base/paced.js';
import { loadAddon } from '../../../platform/addons/load-addon.js';
import type { CommandContext } from '../../spec/handler.js';
import { readRange } from './string-access.js';

export const DIGEST_LENGTH = 16;
const PIECE_BYTES = 256 * 1024;

/** @param length The length of the string at `key`. */
export function* digestOf({ keyspace }: CommandContext, key: Uint8Array, length: number): Paced<string> {
  const state = loadAddon('@node-rs/xxhash').xxh3.Xxh3.withSeed();
  for (let at = 0; at < length; at += PIECE_BYTES) {
    if (at > 0) yield;
    state.update(readRange(keyspace, key, at, Math.min(length, at + PIECE_BYTES) - 1));
  }
  return state.digest().toString(16).padStart(DIGEST_LENGTH, '0');
}
