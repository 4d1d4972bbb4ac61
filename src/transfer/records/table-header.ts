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
      const names = (isTextTable ? splitCells(line, isFramed) : cells).map((cell) =>
        cell
          .trim()
          .replace(/^"(.*)"$/, '$1')
          .trim(),
      );
      const columns = columnsOf(names);
      if (!has(columns, 'key') || !(has(columns, 'value') || columns.includes('json'))) continue;
      const above = lines
        .slice(0, i)
        .findIndex((other) => !PREAMBLE_LINE.test(other) && !(isTextTable && isBorderLine(other)));
      if (above !== -1) {
        const found = names.filter((_, at) => /^(?:key|value|json)/.test(columns[at] ?? ''));
        const what = `the columns ${found.join(' and ')} are named in line ${i + 1}`;
        throw new RecordError(`${what}; remove line ${above + 1}${i > above + 1 ? ` to ${i}` : ''} above it`);
      }
      checkNames(names, columns);
      return { line: i + 1, delimiter, isPadded, isTextTable, isFramed, columns, names };
    }
  }
  return undefined;
}

/**
 * A `field` column between key and value denotes hash fields, in HSET's argument order. In any other position it has no
 * special meaning.
 */
function columnsOf(names: readonly string[]): (Column | undefined)[] {
  const columns: (Column | undefined)[] = names.map(fieldOf);
  const document = documentNameIn(names);
  if (document !== undefined) return columns.with(names.indexOf(document), 'json');
  const field = names.findIndex((name) => /^(?:hash[ _-]?)?field$/i.test(name));
  const isBetween = columns.indexOf('key') < field && field < columns.indexOf('value');
  return isBetween && columns.includes('key') ? columns.with(field, 'field') : columns;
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
