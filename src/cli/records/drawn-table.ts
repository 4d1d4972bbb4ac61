/**
 * The rows of a table that is drawn for the eye, as Markdown has it and as psql, mysql and sqlite3 print one: cells between bars, filled up with
 * blanks, and lines between the rows. Quotes mean nothing in it.
 */
import type { Row } from './csv-reader.js';
import { malformed } from './fields.js';
import { linesOf } from './source-text.js';

/** Whether a line only parts rows, or begins or ends the table. */
export function isDrawnLine(text: string): boolean {
  return /[-=─═]/.test(text) && /^[+|:=│┌┬┐├┼┤└┴┘╞╪╡╘╧╛─═\s-]+$/.test(text);
}

/** "(2 rows)", "2 rows in set (0.00 sec)" */
const COUNT = /^\(?\d+ rows?\b[^|│]*$/;

/** The cells of a line, without the bars at its ends if there are any. */
export function drawnCells(line: string, isFramed: boolean): string[] {
  const text = line.trim();
  return (isFramed ? text.replace(/^[|│]|[|│]$/g, '') : line).split(/[|│]/).map((cell) => cell.trim());
}

/** The rows below the line with the names of the columns. @param name of the file, for messages */
export async function* drawnRows(
  name: string,
  pieces: AsyncIterable<string>,
  header: { readonly line: number; readonly isFramed: boolean; readonly keyColumn: number },
): AsyncGenerator<Row, void, undefined> {
  let last: Row | undefined;
  for await (const { line, text } of linesOf(pieces)) {
    const isLine = isDrawnLine(text) && (line === header.line + 1 || !/^\s*[|│]/.test(text));
    if (line <= header.line || text.trim() === '' || isLine || COUNT.test(text.trim())) continue;
    const fields = drawnCells(text, header.isFramed);
    // What psql cannot show in one line goes on in the next, beside an empty key.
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
