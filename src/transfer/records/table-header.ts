/** Finds a table's header row, and from it the delimiter: comma, semicolon, tab or vertical bar. */
import { splitCells, isBorderLine } from './drawn-table.js';
import { documentNameIn, type FieldName, fieldOf, looksLikeTtl, RecordError, TIME_FIELDS } from './fields.js';

export interface Header {
  /** The 1-based line number. */
  readonly line: number;
  readonly delimiter: string;
  /** Whether the column names are padded with blanks, in which case fields are trimmed too. */
  readonly isPadded: boolean;
  /** Whether the table is formatted for display. `isFramed` means that lines have bars at both ends. */
  readonly isTextTable: boolean;
  readonly isFramed: boolean;
  /** The meaning of each column, or undefined for one that is not loaded. */
  readonly columns: readonly (Column | undefined)[];
  /** Whether a column name is in quotes, which shows that the table is quoted as CSV is. */
  readonly isQuoted: boolean;
  /** The lines above the header that have text. */
  readonly titles: readonly string[];
  /** The column names as written. An unnamed column has an empty name. */
  readonly names: readonly string[];
}

/** A `field` column holds hash field names, with one row per field. A `json` column holds documents. */
export type Column = FieldName | 'field' | 'json';

/** The number of leading rows that are searched for the header. */
const MAX_ROWS = 20;

/**
 * Matches lines that may precede the header, besides table borders: empty rows, Excel's `sep=;` and PowerShell's `#TYPE
 * ...`.
 */
const PREAMBLE_LINE = /^[\s,;|"]*$|^"?sep=.?"?[\s,;]*$|^#TYPE /i;

/**
 * Throws RecordError for a header that would lose data.
 * @param text The beginning of the file.
 * @returns The header, or undefined if no row names both a key and a value column.
 */
export function findHeader(text: string): Header | undefined {
  const lines = text.split(/\r\n|\r|\n/, MAX_ROWS);
  for (const [i, line] of lines.entries()) {
    for (const delimiter of [',', ';', '\t', '|', '│']) {
      const cells = line.split(delimiter);
      const isPadded = cells.some((cell) => cell !== cell.trim() && cell.trim() !== '');
      const isFramed = /^\s*[|│]/.test(line);
      const isTextTable = (delimiter === '|' || delimiter === '│') && (isPadded || isFramed);
      const names = (isTextTable ? splitCells(line, isFramed) : cells).map(cellName);
      const columns = columnsOf(names);
      if (!has(columns, 'key') || !(has(columns, 'value') || columns.includes('json'))) continue;
      const hasText = (other: string): boolean => !PREAMBLE_LINE.test(other) && !(isTextTable && isBorderLine(other));
      // A title has fewer cells than a row, or else is set apart by an empty row.
      const isRow = (other: string, at: number): boolean =>
        !/^\s*#/.test(other) &&
        other
          .replace(/"[^"]*"/g, 'text')
          .split(delimiter)
          .filter((cell) => cell.trim() !== '').length > 1 &&
        lines.slice(at, i).every((each) => !/^[\s,;|"]*$/.test(each));
      const above = lines.slice(0, i).findIndex((other, at) => hasText(other) && isRow(other, at));
      if (above !== -1) {
        const found = names.filter((_, at) => /^(?:key|value|json)/.test(columns[at] ?? ''));
        const what = `the columns ${found.join(' and ')} are named in line ${i + 1}`;
        throw new RecordError(`${what}; remove line ${above + 1}${i > above + 1 ? ` to ${i}` : ''} above it`);
      }
      checkNames(names, columns);
      const [titles, isQuoted] = [lines.slice(0, i).filter(hasText), line.includes('"')];
      return { line: i + 1, delimiter, isPadded, isTextTable, isFramed, isQuoted, titles, columns, names };
    }
  }
  return undefined;
}

/** Returns the name in a cell of a header. `trim` also removes the byte-order mark of a file that was appended. */
export function cellName(cell: string): string {
  return cell
    .trim()
    .replace(/^"(.*)"$/, '$1')
    .trim();
}

function columnsOf(names: readonly string[]): (Column | undefined)[] {
  const columns: (Column | undefined)[] = names.map(fieldOf);
  const document = documentNameIn(names);
  if (document !== undefined) return columns.with(names.indexOf(document), 'json');
  const field = names.findIndex((name) => /^(?:hash[ _-]?)?field$/i.test(name));
  return field === -1 ? columns : columns.with(field, 'field');
}

function has(columns: readonly (Column | undefined)[], name: 'key' | 'value'): boolean {
  return columns.includes(name) || columns.includes(`${name}Base64`);
}

function checkNames(names: readonly string[], columns: readonly (Column | undefined)[]): void {
  const duplicate = columns.find((name, i) => name !== undefined && columns.indexOf(name) !== i);
  if (duplicate !== undefined) throw new RecordError(`there are two columns ${duplicate}`);
  const time = names.find((name, i) => columns[i] === undefined && looksLikeTtl(name));
  if (time !== undefined) throw new RecordError(`unknown column "${time}"; a TTL is ${TIME_FIELDS}`);
}
