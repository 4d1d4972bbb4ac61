/**
 * Extracts the original source text of a JSON member, because JSON.parse turns 12345678901234567890 into
 * 12345678901234567000.
 */
import { documentNameIn, type FieldName, fieldOf, type Json, NotTextError, RecordError } from './fields.js';

const MAX_SHOWN = 60;

/**
 * Runs `work` and extends any NotTextError error with how to quote the value.
 * @param text The source text of the object.
 */
export function withExcerpt<T>(text: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof NotTextError)) throw error;
    const source = error.path.reduce(memberOf, text);
    if (source === 'null') throw error;
    const name = JSON.stringify(error.path.at(-1));
    const shown = source.length > MAX_SHOWN ? '' : `, like ${name}: ${JSON.stringify(source)}`;
    throw new RecordError(`${error.message}; put it in quotes${shown}`);
  }
}

/**
 * Replaces a record's inline document by its source text. `null` stays, because exports write it for a missing value.
 * @param text The source text of the record.
 */
export function withDocumentText(record: Json, text: string): Json {
  const name = documentNameIn(Object.keys(record));
  if (name === undefined || record[name] === null || typeof record[name] === 'string') return record;
  return { ...record, [name]: memberOf(text, name) };
}

const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;

/**
 * @param object The JSON text of an object.
 * @param wanted A member name, or the result of `fieldOf` for one.
 */
export function memberOf(object: string, wanted: string): string {
  let depth = 0;
  let name: string | undefined;
  let begin = 0;
  for (const { 0: token, index } of object.matchAll(TOKENS)) {
    if (depth === 1) {
      if (name === undefined && token.startsWith('"')) name = JSON.parse(token) as string;
      else if (token === ':') begin = index + 1;
      else if (token === ',' || token === '}') {
        if (name === wanted || fieldOf(name ?? '') === (wanted as FieldName)) return object.slice(begin, index).trim();
        name = undefined;
      }
    }
    if (token === '{' || token === '[') depth++;
    else if (token === '}' || token === ']') depth--;
  }
  return '';
}
