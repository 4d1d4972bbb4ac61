/** Finds the objects in JSON text, whether one per line, in an array or spanning several lines. */
import { type DcacheError, reasonOf } from '../../base/errors.js';
import { OmissionReport } from '../../base/omission-report.js';
import { locate, malformed, RecordError } from './fields.js';
import { refuseForeignText } from './foreign-files.js';
import { isRdbToolsOutput, type Json, type JsonObject, recordsOf, recordsOfDatabase } from './json-records.js';
import type { KvRecord } from './record.js';
import { type Line, linesOf } from './source-text.js';
import type { DumpListener } from './trailer.js';

const JSON_EXAMPLE = '{"key": "fruit", "value": "cherry"}';

/**
 * Reads one object per line.
 * @param name The file name, for messages.
 */
export function readLines(
  name: string,
  pieces: AsyncIterable<string>,
  listener: DumpListener,
): AsyncIterable<KvRecord> {
  return recordsOf(name, objectsOfLines(name, pieces), listener);
}

async function* objectsOfLines(name: string, pieces: AsyncIterable<string>): AsyncGenerator<JsonObject> {
  let isFirst = true;
  for await (const { line, text } of linesOf(pieces)) {
    if (text.trim() === '') continue;
    // The lines may have been copied from an array.
    const json = parseObject(text) ?? parseObject(text.replace(/,\s*$/, ''));
    if (json === undefined) {
      if (isFirst) refuseForeignText(name, text);
      throw notObjectError(name, { line, text }, isFirst ? TABLE_HINT : '');
    }
    isFirst = false;
    yield { line, text, json };
  }
}

const TABLE_HINT =
  '. If it is a table, its first row must name the columns key and value, separated by a comma, a tab or a bar';

/** Creates the error for a line that is not an object, with the syntax error if the line begins like one. */
function notObjectError(name: string, { line, text }: Line, hint = ''): DcacheError {
  if (!text.trimStart().startsWith('{')) {
    return malformed(name, line, `this is not a JSON object; a line should look like ${JSON_EXAMPLE}${hint}`);
  }
  try {
    JSON.parse(text);
  } catch (error) {
    const reason = reasonOf(error);
    const [, position = '0'] = / at position (\d+)/.exec(reason) ?? [];
    const before = text.slice(0, Number(position)).split(/\r\n|\r|\n/).length - 1;
    return malformed(name, line + before, `this is not valid JSON: ${reason.replace(/ in JSON at position.*/s, '')}`);
  }
  return malformed(name, line, 'this is not a JSON object');
}

/**
 * Reads an array of objects, or objects that span several lines.
 * @param head The beginning of the document.
 */
export async function* readDocument(
  name: string,
  head: string,
  pieces: AsyncIterable<string>,
  listener: DumpListener,
): AsyncGenerator<KvRecord, void, undefined> {
  const { onNote } = listener;
  const objects = objectsOfDocument(name, pieces);
  if (!isRdbToolsOutput(head)) {
    yield* recordsOf(name, objects, listener);
    return;
  }
  const omissions = new OmissionReport('only strings are loaded from such a file');
  for await (const { line, json } of objects) yield* locate(name, line, () => [...recordsOfDatabase(json, omissions)]);
  onNote(`${name} comes from rdb-tools, which omits TTLs: its keys will not expire`, 'metadata', true);
  for (const note of omissions.lines()) onNote(note, 'type');
}

async function* objectsOfDocument(name: string, pieces: AsyncIterable<string>): AsyncGenerator<JsonObject> {
  const objects = new JsonObjects();
  for await (const piece of pieces) {
    const found = objects.read(piece);
    for (;;) {
      const next = locate(name, 0, () => found.next());
      if (next.done === true) break;
      const { line, text } = next.value;
      const json = parseObject(text);
      if (json === undefined) throw notObjectError(name, next.value);
      yield { line, text, json };
    }
  }
  locate(name, 0, () => objects.end());
}

function parseObject(text: string): Json | undefined {
  try {
    const json: unknown = JSON.parse(text);
    return typeof json === 'object' && json !== null && !Array.isArray(json) ? { ...json } : undefined;
  } catch {
    return undefined; // The caller reports the line.
  }
}

/**
 * Extracts objects from arbitrarily split chunks of a JSON document that is not one object per line: an array of
 * objects, or objects that span several lines.
 */
class JsonObjects {
  private line = 1;
  private last = '';
  /** The number of open brackets, excluding that of the top-level array. */
  private depth = 0;
  private inArray = false;
  private inString = false;
  private isEscaped = false;
  /** The text of the incomplete object, and the line on which it starts. */
  private partial = '';
  private partialLine = 1;

  /** Yields the objects that end in `piece`, with their starting lines. Throws RecordError. */
  *read(piece: string): Generator<Line, void, undefined> {
    let start = 0;
    for (let at = 0; at < piece.length; at++) {
      const char = piece[at] ?? '';
      if (char === '\r' || (char === '\n' && this.last !== '\r')) this.line++;
      this.last = char;
      if (this.depth === 0) {
        if (char === '{') {
          start = at;
          this.partialLine = this.line;
          this.depth = 1;
        } else this.between(char);
      } else if (this.inString) this.consumeStringChar(char);
      else if (char === '"') this.inString = true;
      else if (char === '{' || char === '[') this.depth++;
      else if ((char === '}' || char === ']') && --this.depth === 0) {
        yield { line: this.partialLine, text: this.partial + piece.slice(start, at + 1) };
        this.partial = '';
      }
    }
    if (this.depth > 0) this.partial += piece.slice(start);
  }

  /** Throws RecordError if the document is truncated. */
  end(): void {
    if (this.depth > 0)
      throw new RecordError('the file is truncated: an object begins here and never ends', this.partialLine);
    if (this.inArray) throw new RecordError('the file is truncated: the ] of its array is missing', this.line);
  }

  private consumeStringChar(char: string): void {
    if (this.isEscaped) this.isEscaped = false;
    else if (char === '\\') this.isEscaped = true;
    else if (char === '"') this.inString = false;
  }

  private between(char: string): void {
    if (/[\s,]/.test(char)) return;
    if (char === '[' && this.inArray) {
      const program = `jq -c '.[] | {key: .[0], value: .[1]}'`;
      throw new RecordError(`this is a list of lists. Convert them to objects with ${program}`, this.line);
    }
    if ((char === '[') === this.inArray || (char !== '[' && char !== ']')) {
      throw new RecordError('this is not a JSON object', this.line);
    }
    this.inArray = char === '[';
  }
}
