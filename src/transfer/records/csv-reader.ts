/** Parses the rows of a CSV table. */
import { CsvError, Parser } from 'csv-parse';
import { malformed } from './fields.js';

export interface Row {
  /** The 1-based line on which the row begins. */
  readonly line: number;
  /** The number of its lines, by default 1. */
  readonly lineCount?: number;
  readonly fields: readonly string[];
  /** Whether an unquoted field has leading or trailing blanks. */
  readonly hasBlanks: boolean;
}

export interface Dialect {
  readonly delimiter: string;
  /** Whether to strip the blanks around a field, as in "fruit , cherry". */
  readonly isPadded: boolean;
  /** With `unknown`, quotes are those of CSV where CSV needs them, and are refused elsewhere. The default is `csv`. */
  readonly quoting?: 'csv' | 'none' | 'unknown';
}

interface Parsed {
  readonly record: string[];
  readonly raw: string;
}

const EDGE_BLANK = /^[ \t\u00a0]|[ \t\u00a0]$/;
const TEXT_AFTER_QUOTE = 'unexpected text after the closing quote of a field';
const LITERAL_QUOTES =
  'if quotes belong to the values, as in the output of sqlite3, psql or mysql, give --format table';

/**
 * Yields the rows of CSV (RFC 4180), except empty lines. A quote within an unquoted field is literal. Throws
 * INVALID_ARGUMENT, after yielding the rows before the bad one.
 * @param name The file name, for messages.
 */
export async function* csvRows(
  name: string,
  pieces: AsyncIterable<string>,
  dialect: Dialect,
): AsyncGenerator<Row, void, undefined> {
  const { delimiter, quoting } = dialect;
  const advice = quoting === 'unknown' ? `; ${LITERAL_QUOTES}` : '';
  let line = 1;
  try {
    for await (const parsed of parseChunks(pieces, dialect)) {
      for (const { record: fields, raw } of parsed) {
        const isQuoted = (field: string): boolean =>
          quoting !== 'none' && raw.includes(`"${field.replaceAll('"', '""')}"`);
        // The parser takes such a field literally, although it may have ended at a delimiter within the quotes.
        if (quoting !== 'none' && fields.some((field) => field.startsWith('"') && !isQuoted(field)))
          throw malformed(name, line, TEXT_AFTER_QUOTE + advice);
        if (quoting === 'unknown' && hasNeedlessQuotes(raw, delimiter))
          throw malformed(name, line, `a field has quotes that it does not need${advice}, and otherwise --format csv`);
        const hasBlanks = fields.some((field) => EDGE_BLANK.test(field) && !isQuoted(field));
        // The parser's own count takes a CRLF within quotes for two lines.
        const lineCount = fields.reduce((sum, field) => sum + (field.match(/\r\n?|\n/g)?.length ?? 0), 1);
        if (fields.length > 1 || raw.trim() !== '') yield { line, lineCount, fields, hasBlanks };
        line += lineCount;
      }
    }
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    const isOpen = error.code === 'CSV_QUOTE_NOT_CLOSED';
    throw malformed(name, line, (isOpen ? 'a quote is opened here and never closed' : TEXT_AFTER_QUOTE) + advice);
  }
}

/** Spreadsheets also quote a field for a comma, a semicolon or a blank at its edge. */
function hasNeedlessQuotes(row: string, delimiter: string): boolean {
  if (!row.includes('"')) return false;
  // Each quoted field is matched whole, so that the delimiters within it separate nothing.
  const quoted = new RegExp(`(?<=^|[${delimiter}\\n])"([^"]*(?:""[^"]*)*)"`, 'g');
  return [...row.matchAll(quoted)].some(
    ([, text = '']) => !/[",;\r\n]|^\s|\s$/.test(text) && !text.includes(delimiter),
  );
}

/** Yields the records of each chunk. As a stream, the parser would drop those that precede an error. */
async function* parseChunks(
  pieces: AsyncIterable<string>,
  { delimiter, isPadded: trim, quoting }: Dialect,
): AsyncGenerator<Parsed[]> {
  const parsed: Parsed[] = [];
  const parser = new Parser({
    delimiter,
    trim,
    quote: quoting === 'none' ? false : '"',
    raw: true,
    record_delimiter: ['\r\n', '\n', '\r'],
    relax_column_count: true,
    relax_quotes: true,
    on_record: (record) => void parsed.push(record as unknown as Parsed),
  }).on('error', () => undefined);
  const write = (text: string): Promise<unknown> => new Promise((resolve) => parser.write(text, resolve));
  const end = (): Promise<unknown> => new Promise((resolve) => parser.end(resolve));
  let endsWithLine = false;
  try {
    for await (const text of pieces) {
      if (text !== '') endsWithLine = /[\r\n]/.test(text.slice(-1));
      await write(text);
      yield parsed.splice(0);
      if (parser.errored !== null) break;
    }
  } catch (error) {
    // The parser looks ahead, and so holds back the last row before a line that cannot be decoded.
    if (endsWithLine) await end();
    yield parsed;
    throw error;
  }
  if (parser.errored === null) await end();
  yield parsed;
  if (parser.errored !== null) throw parser.errored;
}
