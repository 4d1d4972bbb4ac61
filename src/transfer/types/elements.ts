/**
 * Transfers sets, sorted sets and lists. A record has `{"set": ["a"]}`, `{"zset": {"a": "1.5"}}` or `{"list": ["a"]}`.
 * Elements are text, or all base64 if any of them is not text.
 */
import { formatValue } from '../../base/bytes.js';
import { finished } from '../../base/paced.js';
import { encodeFields, type Field } from '../../protocol/fields.js';
import { type Element, elementsIn, fieldsOfNew } from '../../core/types/elements.js';
import { doubleText, parseDouble } from '../../redis/resp/doubles.js';
import { type Json, type Member, RecordError, takeMember } from '../records/fields.js';
import { readRanked, readUnordered, scanElements } from './paged-reads.js';
import type { CollectionTransfer, ParsedValue } from './transfer-type.js';
import { sortedSetFields } from '../../redis/rdb/decode-collections.js';
import { IN_MEMORY } from '../../redis/scratch/scratch.js';

type ElementCollection = 'set' | 'zset' | 'list';

export const SET: CollectionTransfer = {
  format: (fields) => formatElements('set', fields),
  parse: (json) => parseElements('set', json, listIn),
  digest: (key, hash, scratch) => readUnordered(key, 'set', hash, scratch),
  lengthCall: (key) => ['scard', key],
  async sample(ask, key, wanted) {
    const fields = await scanElements(ask, key, 'set', wanted);
    return { fields, count: fields.length };
  },
};

export const SORTED_SET: CollectionTransfer = {
  format: (fields) => formatElements('zset', fields),
  parse: (json) => parseElements('zset', json, scoredIn),
  digest: (key, hash) => readRanked(key, 'zset', hash),
  lengthCall: (key) => ['zcard', key],
  async sample(ask, key, wanted) {
    const scanned = await scanElements(ask, key, 'zset', wanted);
    const members = scanned.map(({ name, value }) => [name, parseDouble(String(value)) ?? 0] as const);
    // An import builds this form, which is smaller than the portable one of `fieldsOfNew`.
    const fields = sortedSetFields(members, {
      scratch: IN_MEMORY,
      onChange: () => undefined,
    });
    return { fields: [...fields].filter((field) => field !== undefined), count: members.length };
  },
};

export const LIST: CollectionTransfer = {
  format: (fields) => formatElements('list', fields),
  parse: (json) => parseElements('list', json, listIn),
  digest: (key, hash) => readRanked(key, 'list', hash),
  lengthCall: (key) => ['llen', key],
  async sample(ask, key, wanted) {
    const [items = []] = ((await ask([['lrangeBuffer', key, 0, wanted - 1]])) ?? []) as Buffer[][];
    const elements = items.map((bytes) => ({ bytes }));
    return { fields: finished(fieldsOfNew('list', elements)), count: items.length };
  },
};

function formatElements(kind: ElementCollection, fields: readonly Field[]): Json {
  const elements = finished(elementsIn(kind, encodeFields(fields)));
  const texts = elements.flatMap(({ bytes }) => {
    const shown = formatValue(bytes);
    return 'value' in shown ? [shown.value] : [];
  });
  const areTexts = texts.length === elements.length;
  const shown: readonly string[] = areTexts
    ? texts
    : elements.map(({ bytes }) => Buffer.from(bytes).toString('base64'));
  const scores = elements.map(({ score = 0 }, i) => [shown[i], doubleText(score)] as const);
  return { [areTexts ? kind : `${kind}Base64`]: kind === 'zset' ? (Object.fromEntries(scores) as unknown) : shown };
}

function parseElements(kind: ElementCollection, json: Json, elementsOf: typeof listIn): ParsedValue | undefined {
  const member = takeMember(json, kind);
  if (member === undefined) return undefined;
  const elements = elementsOf(member);
  if (elements.length === 0) throw new RecordError(`${member.name} has no elements`);
  return { fields: finished(fieldsOfNew(kind, elements)), others: member.others };
}

function listIn({ name, content, decode }: Member): readonly Element[] {
  if (!Array.isArray(content)) throw new RecordError(`${name} is not a list, like ["a", "b"]`);
  return content.map((each: unknown, i) => ({ bytes: decode([name, String(i)], each) }));
}

function scoredIn({ name, content, decode }: Member): readonly Element[] {
  if (typeof content !== 'object' || content === null || Array.isArray(content)) {
    throw new RecordError(`${name} is not an object with scores, like {"ann": "120"}`);
  }
  return Object.entries(content).map(([member, given]) => {
    const score = parseDouble(String(given));
    if (score === undefined)
      throw new RecordError(`${name}.${member} is ${JSON.stringify(given)}; a score must be a number`);
    return { bytes: decode([name, 'a name'], member), score };
  });
}
