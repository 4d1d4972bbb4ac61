/**
 * Converts sets, sorted sets and lists to and from the file format of `kv load` and `kv dump`. Elements are text, or
 * all base64 if any of them is not text.
 */
import { formatValue } from '../../../base/bytes.js';
import { finished } from '../../../base/paced.js';
import type { Collection } from '../../../core/store/collection.js';
import { encodeFields, type Field } from '../../../core/store/collections/fields.js';
import { type Element, elementsIn, fieldsOfNew } from '../../../core/types/elements.js';
import { doubleText, parseDouble } from '../../../redis/resp/doubles.js';
import { toBase64Json, formatFields, RecordError } from './fields.js';

export const KINDS_WITH_ELEMENTS = ['set', 'zset', 'list'] as const;
type ElementCollection = (typeof KINDS_WITH_ELEMENTS)[number];

/** Formats a collection as `{"set": ["a"]}`, `{"list": ["a"]}`, `{"zset": {"a": "1.5"}}` or `{"hash": {"a": "b"}}`. */
export function formatCollection(fields: readonly Field[], of: Collection = 'hash'): Readonly<Record<string, unknown>> {
  const kind = KINDS_WITH_ELEMENTS.find((known) => known === of);
  // The stored form preserves the stream's groups, consumers and pending entries.
  if (of === 'stream') return { streamBase64: toBase64Json(fields) };
  if (kind === undefined) return formatFields(fields);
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

/**
 * Parses the elements of a collection. Throws RecordError.
 * @param name The JSON member that holds the elements.
 * @param decode Decodes the file's text at the given path.
 */
export function elementsOfJson(
  name: string,
  of: ElementCollection,
  content: unknown,
  decode: (path: readonly string[], text: unknown) => Buffer,
): readonly Field[] {
  const elements = of === 'zset' ? scoredIn(name, content, decode) : listIn(name, content, decode);
  if (elements.length === 0) throw new RecordError(`${name} has no elements`);
  return finished(fieldsOfNew(of, elements));
}

function listIn(name: string, content: unknown, decode: Parameters<typeof elementsOfJson>[3]): readonly Element[] {
  if (!Array.isArray(content)) throw new RecordError(`${name} is not a list, like ["a", "b"]`);
  return content.map((each: unknown, i) => ({ bytes: decode([name, String(i)], each) }));
}

function scoredIn(name: string, content: unknown, decode: Parameters<typeof elementsOfJson>[3]): readonly Element[] {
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
