/** Finds the row of a table that names its columns, and so what stands between them: commas, semicolons, tabs or bars. */
import { drawnCells, isDrawnLine } from './drawn-table.js';
import { type FieldName, fieldOf, isAboutTime, RecordProblem, TIME_FIELDS } from './fields.js';

export interface Header {
  /** From 1. */
  readonly line: number;
  readonly delimiter: string;
  /** Whether its names have blanks around them, which then are no part of the fields either. */
  readonly isPadded: boolean;
  /** Whether it is drawn for the eye; `isFramed`: with bars at both ends of a line. */
  readonly isDrawn: boolean;
  readonly isFramed: boolean;
  /** Undefined for a column that is not loaded. */
  readonly columns: readonly (Column | undefined)[];
  /** As they stand there; empty for a column without one. */
  readonly names: readonly string[];
}

/** `field`: of hashes, a row for each of their fields. */
export type Column = FieldName | 'field';

/** Rows in which the header may be. */
const MAX_ROWS = 20;

/** Above it may be empty rows, `sep=;` of Excel, `#TYPE ...` of PowerShell, and a line that is drawn. */
const ABOVE = /^[\s,;|"]*$|^"?sep=.?"?[\s,;]*$|^#TYPE /i;

/**
 * @param text the beginning of the file
 * @returns undefined where no row names a key and a value. Throws RecordProblem for one that would lose something.
 */
export function findHeader(text: string): Header | undefined {
  const lines = text.split(/\r\n|\r|\n/, MAX_ROWS);
  for (const [i, line] of lines.entries()) {
    for (const delimiter of [',', ';', '\t', '|', '│']) {
      const cells = line.split(delimiter);
      const isPadded = cells.some((cell) => cell !== cell.trim() && cell.trim() !== '');
      const isFramed = /^\s*[|│]/.test(line);
      const isDrawn = (delimiter === '|' || delimiter === '│') && (isPadded || isFramed);
      const names = (isDrawn ? drawnCells(line, isFramed) : cells).map((cell) =>
        cell
          .trim()
          .replace(/^"(.*)"$/, '$1')
          .trim(),
      );
      const columns = columnsOf(names);
      if (!has(columns, 'key') || !has(columns, 'value')) continue;
      const above = lines.slice(0, i).findIndex((other) => !ABOVE.test(other) && !(isDrawn && isDrawnLine(other)));
      if (above !== -1) {
        const what = `the columns key and value are named in line ${i + 1}`;
        throw new RecordProblem(`${what}; remove line ${above + 1}${i > above + 1 ? ` to ${i}` : ''} above it`);
      }
      checkNames(names, columns);
      return { line: i + 1, delimiter, isPadded, isDrawn, isFramed, columns, names };
    }
  }
  return undefined;
}

/** A column `field` between key and value is that of hashes, as HSET takes them; elsewhere it may be anything. */
function columnsOf(names: readonly string[]): (Column | undefined)[] {
  const columns: (Column | undefined)[] = names.map(fieldOf);
  const field = names.findIndex((name) => /^(?:hash[ _-]?)?field$/i.test(name));
  const isBetween = columns.indexOf('key') < field && field < columns.indexOf('value');
  return isBetween && columns.includes('key') ? columns.with(field, 'field') : columns;
}

function has(columns: readonly (Column | undefined)[], name: 'key' | 'value'): boolean {
  return columns.includes(name) || columns.includes(`${name}Base64`);
}

function checkNames(names: readonly string[], columns: readonly (Column | undefined)[]): void {
  const twice = columns.find((name, i) => name !== undefined && columns.indexOf(name) !== i);
  if (twice !== undefined) throw new RecordProblem(`there are two columns ${twice}`);
  const time = names.find((name, i) => columns[i] === undefined && isAboutTime(name));
  if (time !== undefined) throw new RecordProblem(`unknown column "${time}"; a TTL is ${TIME_FIELDS}`);
}
