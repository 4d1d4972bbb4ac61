/** Separates the rows of a table from what exports put around them: repeated headers and footers. */
import type { Row } from './csv-reader.js';
import { ROW_COUNT_FOOTER } from './drawn-table.js';
import { fieldOf, malformed, type OnNote } from './fields.js';
import { cellName, type Header } from './table-header.js';

const MAX_FOOTER_ROWS = 20;
const MAX_SHOWN = 60;
export const TOTAL_LABEL = /^\s*(?:(?:grand |sub)?totals?|sum|summe|gesamt)\s*:?\s*$/i;
const MARKUP = /^(?:#|--|\/\/|```|~~~)/;
const FOOTER_WORDS =
  /^(?:(?:generated|exported|created|printed|source|total|page|notes?|end of)[\s:]|\d+ (?:rows?|records?|keys?|entries)\b)/i;

export function shownLine(text: string): string {
  return JSON.stringify(text.length > MAX_SHOWN ? `${text.slice(0, MAX_SHOWN)}...` : text);
}

/**
 * Yields the rows that hold data. What looks like a footer is one only if no data follows it.
 * @param name The file name, for messages.
 * @param rows The rows below the header, without the empty ones.
 */
export async function* dataRows(
  name: string,
  header: Header,
  rows: AsyncIterable<Row>,
  onNote: OnNote,
): AsyncGenerator<Row, void, undefined> {
  const footer: Row[] = [];
  let repeated: { count: number; readonly line: number; lastLine: number } | undefined;
  let nextLine = header.line + 1;
  for await (const row of rows) {
    const { line, fields } = row;
    const followsGap = line > nextLine;
    nextLine = line + (row.lineCount ?? 1);
    if (fields.length === 1 && ROW_COUNT_FOOTER.test(fields[0]?.trim() ?? '')) continue;
    if (line - 1 === repeated?.lastLine && header.isTextTable && fields.every((cell) => /^:?-+:?$/.test(cell)))
      continue;
    if (isHeaderAgain(name, row, header)) {
      repeated ??= { count: 0, line, lastLine: line };
      repeated.count++;
      repeated.lastLine = line;
    } else if (footer.length < MAX_FOOTER_ROWS && mayBeFooter(row, header, followsGap || footer.length > 0))
      footer.push(row);
    else {
      if (footer.length > 0) yield* footer.splice(0);
      yield row;
    }
  }
  if (repeated !== undefined) {
    const where =
      repeated.count === 1 ? `line ${repeated.line}` : `${repeated.count} rows, from line ${repeated.line} on`;
    onNote(`repetitions of the header were skipped (${where})`, 'metadata', true);
  }
  for (const { line, fields } of footer)
    onNote(
      `line ${line} was skipped as a footer: ${shownLine(fields.filter(Boolean).join(header.delimiter))}`,
      'metadata',
      true,
    );
}

/** Throws INVALID_ARGUMENT for the header of a table with other columns. */
function isHeaderAgain(name: string, { line, fields }: Row, { names, columns }: Header): boolean {
  // Nearly every row ends here.
  if (!fields.some((cell) => cell.length < 20 && /^\W*key(?:\W?base64)?\W*$/i.test(cell))) return false;
  const cells = fields.map(cellName);
  const isSame = (cell: string, i: number): boolean => cell.toLowerCase() === (names[i] ?? '').toLowerCase();
  if (cells.length >= columns.length && cells.every(isSame)) return true;
  const found = cells.map(fieldOf);
  if (!found.some((each) => each?.startsWith('value')) || found.includes(undefined)) return false;
  throw malformed(name, line, 'a table with other columns begins here; load it from a file of its own');
}

/**
 * A short row without any of these signs may be truncated, or the rest of a value that lacks its quotes.
 * @param isApart Whether an empty row or a footer precedes it.
 */
function mayBeFooter({ fields }: Row, { columns }: Header, isApart: boolean): boolean {
  const isShort = fields.length < columns.length;
  // A total with a value may be a key like any other.
  if (fields[columns.indexOf('value')] === '' && TOTAL_LABEL.test(fields[columns.indexOf('key')] ?? '')) return true;
  if (!isShort && !isApart) return false;
  const first = fields[0]?.trim() ?? '';
  if (!isShort) return FOOTER_WORDS.test(first) && first.includes(' ');
  return MARKUP.test(first) || FOOTER_WORDS.test(first) || (isApart && first.includes(' '));
}
