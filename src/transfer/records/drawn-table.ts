/**
 * Parses the rows of a text-formatted table, as in Markdown or the output of psql, mysql and sqlite3: blank-padded
 * cells between vertical bars, with rules between rows. Quotes have no special meaning.
 */
import type { Row } from './csv-reader.js';
import { malformed } from './fields.js';
import { linesOf } from './source-text.js';

/** Returns whether a line is only a row separator or a table border. */
export function isBorderLine(text: string): boolean {
  return /[-=─═]/.test(text) && /^[+|:=│┌┬┐├┼┤└┴┘╞╪╡╘╧╛─═\s-]+$/.test(text);
}

/** Matches a footer such as "(2 rows)" or "2 rows in set (0.00 sec)". */
export const ROW_COUNT_FOOTER = /^\(?\d+ rows?\b[^|│]*$/;

/** Splits a line into cells, dropping any outer bars. */
export function splitCells(line: string, isFramed: boolean): string[] {
  const text = line.trim();
  return (isFramed ? text.replace(/^[|│]|[|│]$/g, '') : line).split(/[|│]/).map((cell) => cell.trim());
}

/**
 * Yields the rows below the header line.
 * @param name The file name, for messages.
 */
export async function* tableRows(
  name: string,
  pieces: AsyncIterable<string>,
  header: { readonly line: number; readonly isFramed: boolean; readonly keyColumn: number },
): AsyncGenerator<Row, void, undefined> {
  let last: Row | undefined;
  for await (const { line, text } of linesOf(pieces)) {
    const isBorder = isBorderLine(text) && (line === header.line + 1 || !/^\s*[|│]/.test(text));
    if (line <= header.line || text.trim() === '' || isBorder || ROW_COUNT_FOOTER.test(text.trim())) continue;
    const fields = splitCells(text, header.isFramed);
    // psql continues a multi-line value in a row with an empty key.
    if (last !== undefined && fields[header.keyColumn] === '' && fields.some((field) => field !== '')) {
      throw malformed(
        name,
        last.line,
        'a value continues on the next line and cannot be read exactly; save the table as CSV',
      );
    }
    if (last !== undefined) yield last;
    last = { line, fields, hasBlanks: false };
  }
  if (last !== undefined) yield last;
}
