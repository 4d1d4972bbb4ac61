/**
 * Reads records from a YAML file: either a mapping of keys to values, or a list of records as in JSON lines. Every
 * value is read as literal text.
 */
import { type Document, isMap, isScalar, isSeq, LineCounter, type Node, parseDocument, type YAMLMap } from 'yaml';
import { locate, malformed, RecordError, type OnNote } from './fields.js';
import { type KvRecord, recordOf, recordOfJson } from './record.js';
import { type Line, linesOf } from './source-text.js';

/** The amount of text parsed at a time, extended to the end of an entry. */
const PART_CHARACTERS = 8 * 1024;
/** The size limit for one entry, because parsing malformed YAML takes quadratic time. */
const MAX_PART_CHARACTERS = 64 * 1024;

/** @param name The file name, for messages. */
export async function* readYaml(
  name: string,
  pieces: AsyncIterable<string>,
  onNote: OnNote,
): AsyncGenerator<KvRecord, void, undefined> {
  const unknown = new Set<string>();
  let hasKeys: boolean | undefined;
  for await (const part of partsOf(name, pieces)) {
    const lines = new LineCounter();
    const lineAt = (offset: number): number => part.line + lines.linePos(offset).line - 1;
    const { contents, errors } = locate(name, part.line, () => parsed(part.text, lines));
    const [problem] = errors;
    if (problem !== undefined) {
      throw malformed(name, lineAt(problem.pos[0]), problem.message.split('\n')[0] ?? 'this is not valid YAML');
    }
    if (contents === null) continue;
    hasKeys ??= isMap(contents);
    if (!(isMap(contents) || isSeq(contents)) || hasKeys !== isMap(contents)) {
      throw malformed(name, part.line, 'expected lines like `fruit: cherry`, a key and its value each');
    }
    for (const item of contents.items) {
      const node = isMap(contents) ? (item as { key: Node }).key : (item as Node);
      yield locate(name, lineAt(node.range?.[0] ?? 0), () => {
        if (!isMap(contents)) return recordOfItem(item, unknown);
        const [[key, value] = []] = textsOf([item as YAMLMap['items'][number]]);
        return recordOf({ key, value });
      });
    }
  }
  if (unknown.size > 0) onNote(`fields that are not loaded: ${[...unknown].join(', ')}`, 'metadata', true);
}

/** Parses one part of the YAML text. Throws RecordError. */
function parsed(text: string, lineCounter: LineCounter): Document.Parsed {
  try {
    // The failsafe schema has no numbers, so 1.10 and 007 keep their text.
    return parseDocument(text, { lineCounter, logLevel: 'error', schema: 'failsafe', uniqueKeys: false });
  } catch (error) {
    // The parser has overflowed the stack.
    if (error instanceof RangeError) throw new RecordError('lists and objects are nested too deeply');
    throw error;
  }
}

/** Splits the text into parts of complete entries. An entry begins at an unindented line. */
async function* partsOf(name: string, pieces: AsyncIterable<string>): AsyncGenerator<Line, void, undefined> {
  let line = 1;
  let text = '';
  for await (const next of linesOf(pieces)) {
    if (text.length >= PART_CHARACTERS && /^[^\s#]/.test(next.text)) {
      yield { line, text };
      line = next.line;
      text = '';
    }
    text += `${next.text}\n`;
    if (text.length > MAX_PART_CHARACTERS) {
      throw malformed(name, line, 'a YAML entry is limited to 64 KiB; write larger values as JSON lines');
    }
  }
  yield { line, text: text.slice(0, -1) };
}

/** Converts a list item into a record. Throws RecordError. */
function recordOfItem(item: unknown, unknown: Set<string>): KvRecord {
  if (!isMap(item)) throw new RecordError('this is not a record, like {key: fruit, value: cherry}');
  return recordOfJson(Object.fromEntries(textsOf(item.items)), unknown);
}

/** Converts the pairs of a mapping into strings. Throws RecordError. */
function textsOf(pairs: YAMLMap['items']): (readonly [string, string])[] {
  return pairs.map(({ key, value }) => {
    if (!isScalar(key)) throw new RecordError('a key is not a string');
    if (value !== null && !isScalar(value)) {
      throw new RecordError(`the value of ${String(key.value)} is not a string; put it in quotes`);
    }
    return [String(key.value), value === null ? '' : String(value.value)];
  });
}
