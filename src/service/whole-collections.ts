/**
 * This module reads and writes collections of any size for callers that copy them, in requests small enough to let
 * other work run.
 */
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { THRESHOLDS } from '../base/thresholds.js';
import type { Collection } from '../protocol/collection.js';
import { type Field, fieldBytes } from '../protocol/fields.js';
import { decodePage } from '../core/store/collections/hash-answers.js';
import { nameOf } from '../protocol/databases.js';
import type { KvReply } from '../protocol/replies.js';
import type { GetRequest } from '../protocol/requests.js';

const CHUNK_BYTES = LIMITS.maxTransactionBytes / 4;
const MAX_ATTEMPTS = 3;

/** The name of a collection that is being assembled ends in this mark and 18 more bytes. */
export const TEMP_KEY_MARKER = ':being-written:';

/** @param name A key in Latin-1. */
export function isTemporary(name: string): boolean {
  return name.endsWith(TEMP_KEY_MARKER, name.length - 18);
}

/** Follows the mark if the key holds a complete value, which SWAPDB has moved aside. */
export const SWAP_LABEL = 'swap';

/** Returns whether a key in Latin-1 is that of a partial copy, which a backup skips. */
export function isPartialCopy(name: string): boolean {
  return isTemporary(name) && !name.startsWith(SWAP_LABEL, name.length - 18);
}

/** Splits fields into chunks that each fit in one change. */
export function* chunksOf(fields: Iterable<Field>): Generator<readonly Field[]> {
  for (const chunk of pacedChunksOf(fields)) if (chunk !== undefined) yield chunk;
}

/** Works like `chunksOf`, and passes on undefined, which marks a pause. */
export function* pacedChunksOf(
  fields: Iterable<Field | undefined>,
  maxBytes = Infinity,
): Generator<readonly Field[] | undefined> {
  let chunk: Field[] = [];
  let bytes = 0;
  for (const field of fields) {
    if (field === undefined) {
      yield;
      continue;
    }
    if (
      chunk.length === THRESHOLDS.chunkFields ||
      (bytes > 0 && bytes + fieldBytes(field) > Math.min(maxBytes, CHUNK_BYTES))
    ) {
      yield chunk;
      [chunk, bytes] = [[], 0];
    }
    chunk.push(field);
    bytes += fieldBytes(field);
  }
  if (chunk.length > 0) yield chunk;
}

/**
 * Reads a collection that is too large for one reply. Returns its fields and its initial version, or no fields if it no
 * longer exists. For hashes and sets, each field has the value that it had at some moment. The pages of an ordered
 * collection must be consistent, so it is reread if it changes meanwhile, and is eventually refused with OVERLOADED.
 */
export async function readInPages(
  ask: (request: GetRequest) => Promise<KvReply>,
  key: Uint8Array,
  of: Collection,
): Promise<{ readonly fields: readonly Field[]; readonly version: number }> {
  for (let tries = 0; tries < MAX_ATTEMPTS; tries++) {
    const fields: Field[] = [];
    for (let from = 0, version = 0; ;) {
      const answer = await ask({ type: 'get', key, hash: { type: 'page', from, limit: LIMITS.maxScanPage, of } });
      if (answer.type !== 'get' || answer.value === null) return { fields: [], version: 0 };
      version ||= answer.version;
      if (answer.version !== version && of !== 'hash' && of !== 'set') break;
      const page = decodePage(answer.value);
      fields.push(...page.fields);
      from = page.next;
      if (from === 0) return { fields, version };
    }
  }
  throw concurrentChangeError(key);
}

export function concurrentChangeError(key: Uint8Array): DcacheError {
  const name = Buffer.from(nameOf(key)).toString().slice(0, 200);
  return new DcacheError(
    'OVERLOADED',
    `${name} is too large to read atomically, and keeps changing while it is read; request less, or retry ` +
      'when it is not being written',
  );
}
