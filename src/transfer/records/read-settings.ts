/** Reads records from settings files with one key and value per line: `.env` and Java's `.properties`. */
import { parseLines } from 'dot-properties';
import { locate, RecordError } from './fields.js';
import { type KvRecord, recordOf } from './record.js';
import { linesOf } from './source-text.js';

export type SettingsFormat = 'env' | 'properties';

/** @param name The file name, for messages. */
export async function* readSettings(
  name: string,
  format: SettingsFormat,
  pieces: AsyncIterable<string>,
): AsyncGenerator<KvRecord, void, undefined> {
  let partial = '';
  let partialLine = 0;
  for await (const { line, text } of linesOf(pieces)) {
    if (partial === '') {
      if (/^\s*(?:$|#)/.test(text) || (format === 'properties' && /^\s*!/.test(text))) continue;
      partialLine = line;
    }
    partial += partial === '' ? text : text.trimStart();
    // In a .properties file, an odd number of trailing backslashes continues the line.
    if (format === 'properties' && (/\\+$/.exec(text)?.[0].length ?? 0) % 2 === 1) {
      partial = partial.slice(0, -1);
      continue;
    }
    const [key, value] = locate(name, partialLine, () =>
      format === 'env' ? variableOf(partial) : propertyOf(partial),
    );
    yield locate(name, partialLine, () => recordOf({ key, value }));
    partial = '';
  }
  // As in Java, a continuation at the end of the file adds nothing.
  if (partial === '') return;
  const [key, value] = propertyOf(partial);
  yield locate(name, partialLine, () => recordOf({ key, value }));
}

/** Parses a line of .env, accepting only syntax on which all .env parsers agree. Throws RecordError. */
function variableOf(line: string): [string, string] {
  const [, key, typed = ''] = /^\s*(?:export\s+)?([^\s=#"'`]+)\s*=\s*(.*)$/.exec(line) ?? [];
  if (key === undefined) throw new RecordError('expected a line like FRUIT=cherry');
  const [, quote, quoted = '', trailing = ''] = /^(["'`])(.*?)\1(.*)$/.exec(typed) ?? [];
  if (quote === undefined) {
    if (/^["'`]/.test(typed)) throw ambiguousError('a quote is opened in this line and not closed');
    const text = typed.replace(/\s+#.*$/, '').trimEnd();
    if (text.includes('#')) throw new RecordError('# may begin a comment here; put the value in quotes');
    return [key, text];
  }
  if (!/^\s*(?:#.*)?$/.test(trailing)) throw ambiguousError('unexpected text after the closing quote');
  if (quote === '"' && quoted.includes('\\')) throw ambiguousError('\\ between double quotes is ambiguous');
  return [key, quoted];
}

function ambiguousError(problem: string): RecordError {
  return new RecordError(`${problem}; write the key as a JSON line, like {"key": "fruit", "value": "cherry"}`);
}

function propertyOf(line: string): [string, string] {
  const [key = '', value = ''] = parseLines(line).find((parsed) => Array.isArray(parsed)) ?? [];
  return [key, value];
}
