/** Transfers JSON documents. A record has the text in the string `json`, where no parser rounds its numbers. */
import { createHash, type Hash } from 'node:crypto';
import { finished } from '../../base/paced.js';
import {
  BACKSLASH,
  CLOSE_ARRAY,
  CLOSE_OBJECT,
  COMMA,
  OPEN_ARRAY,
  OPEN_OBJECT,
  QUOTE,
} from '../../redis/json/syntax.js';
import { importJson } from '../../redis/rdb/dump-json.js';
import { documentNameIn, RecordError, textBytes } from '../records/fields.js';
import { call, KeyChanged, type Reads } from './paged-reads.js';
import type { StringTransfer } from './transfer-type.js';

/** A document can only be read whole, and one that takes more memory than this would block its server too long. */
const MAX_SAMPLED_BYTES = 4 * 1024 * 1024;

export const JSON_DOCUMENT: StringTransfer = {
  format: (text) => ({ json: Buffer.from(text).toString() }),
  parse(record) {
    const name = documentNameIn(Object.keys(record));
    if (name === undefined) return undefined;
    const { [name]: json, ...others } = record;
    const stored = finished(importJson(textBytes([name], json)));
    if (typeof stored === 'string') throw new RecordError(`json is invalid: ${stored}`);
    return { others: { ...others, value: Buffer.from(stored).toString() } };
  },
  digest: readDocument,
  lengthCall: (key) => ['call', 'JSON.DEBUG', 'MEMORY', key],
  async sample(ask, key, memoryBytes, rangesOf) {
    if (memoryBytes > MAX_SAMPLED_BYTES) return 'too large';
    const [text] = (await ask([['callBuffer', 'JSON.GET', key]])) ?? [];
    if (!Buffer.isBuffer(text)) return 'gone';
    return { length: text.length, blocks: rangesOf(text.length).map((range) => text.subarray(...range)) };
  },
};

function* readDocument(key: Buffer, hash: Hash): Reads {
  const text = yield* call<Buffer | null>('JSON.GET', key);
  if (text === null) throw new KeyChanged();
  // Servers spell numbers and escapes differently.
  const stored = finished(importJson(text));
  if (typeof stored === 'string') hash.update(text);
  else addValue(hash, stored, 0);
}

/**
 * Adds the value at `start` of a document in the stored form, and returns its end. The order of members is ignored,
 * because Redis changes it when it deletes one.
 */
function addValue(hash: Hash, text: Uint8Array, start: number): number {
  const first = text[start];
  if (first !== OPEN_ARRAY && first !== OPEN_OBJECT) {
    const end = scalarEnd(text, start);
    hash.update(text.subarray(start, end)).update(',');
    return end;
  }
  hash.update(first === OPEN_ARRAY ? '[' : '{');
  const members: string[] = [];
  let at = start + 1;
  while (!isClosing(text[at])) {
    if (first === OPEN_ARRAY) at = addValue(hash, text, at);
    else {
      const member = createHash('sha1');
      const colon = addValue(member, text, at);
      at = addValue(member, text, colon + 1);
      members.push(member.digest('base64'));
    }
    if (text[at] === COMMA) at++;
  }
  for (const member of members.sort()) hash.update(member);
  hash.update(']');
  return at + 1;
}

const isClosing = (byte: number | undefined): boolean => byte === CLOSE_ARRAY || byte === CLOSE_OBJECT;

function scalarEnd(text: Uint8Array, start: number): number {
  let at = start + 1;
  if (text[start] === QUOTE) {
    while (text[at] !== QUOTE) at += text[at] === BACKSLASH ? 2 : 1;
    return at + 1;
  }
  while (at < text.length && text[at] !== COMMA && !isClosing(text[at])) at++;
  return at;
}
