/** Collections of any size as those read and write them who copy them: in requests that leave others their turn. */
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Collection } from '../store/collection.js';
import { nameOf } from '../store/databases.js';
import { type Field, fieldBytes } from '../store/hashes/fields.js';
import { pageIn } from '../store/hashes/hash-answers.js';
import type { GetRequest, KvReply } from '../store/requests.js';

const CHUNK_BYTES = LIMITS.maxTransactionBytes / 4;
/** Each may be in a bucket of its own. */
const CHUNK_FIELDS = 600;
const MOST_TRIES = 3;

/** What one change takes, at most, each. */
export function* chunksOf(fields: Iterable<Field>): Generator<readonly Field[]> {
  let chunk: Field[] = [];
  let bytes = 0;
  for (const field of fields) {
    if (chunk.length === CHUNK_FIELDS || (bytes > 0 && bytes + fieldBytes(field) > CHUNK_BYTES)) {
      yield chunk;
      [chunk, bytes] = [[], 0];
    }
    chunk.push(field);
    bytes += fieldBytes(field);
  }
  if (chunk.length > 0) yield chunk;
}

/**
 * The fields of one that is too large for an answer, and the version that it had at first; none if it has ended. Of hashes and sets each field is as it was
 * at some moment. The pages of an order belong together: it is read again if it changes meanwhile, and in the end refused with OVERLOADED.
 */
export async function readInPages(
  ask: (request: GetRequest) => Promise<KvReply>,
  key: Uint8Array,
  of: Collection,
): Promise<{ readonly fields: readonly Field[]; readonly version: number }> {
  for (let tries = 0; tries < MOST_TRIES; tries++) {
    const fields: Field[] = [];
    for (let from = 0, version = 0; ;) {
      const answer = await ask({ type: 'get', key, hash: { type: 'page', from, limit: LIMITS.maxScanPage, of } });
      if (answer.type !== 'get' || answer.value === null) return { fields: [], version: 0 };
      version ||= answer.version;
      if (answer.version !== version && of !== 'hash' && of !== 'set') break;
      const page = pageIn(answer.value);
      fields.push(...page.fields);
      from = page.next;
      if (from === 0) return { fields, version };
    }
  }
  throw changesTooFast(key);
}

export function changesTooFast(key: Uint8Array): DcacheError {
  const name = Buffer.from(nameOf(key)).toString().slice(0, 200);
  return new DcacheError(
    'OVERLOADED',
    `${name} is too large to read atomically, and keeps changing while it is read; request less, or retry ` +
      'when it is not being written',
  );
}
