/** Formats text tables for display. */
import Table from 'cli-table3';

export type Cell = string | number;

/** Formats a table without lines between the columns. */
export function plainTable(head: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const table = new Table({ head: [...head], style: { head: [], border: [], compact: true }, chars: PLAIN });
  for (const row of rows) table.push([...row]);
  return table.toString();
}

/** Formats a table like `plainTable` with less padding, for tables that would exceed 80 columns. */
export function narrowTable(head: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const style = { head: [], border: [], compact: true, 'padding-left': 0, 'padding-right': 0 };
  const table = new Table({ head: [...head], style, chars: PLAIN });
  for (const row of rows) table.push([...row]);
  return table.toString();
}

/**
 * Formats a table like `plainTable`, dropping the least important columns until it fits in `maxColumns` characters.
 * @param first Column names, most important first. Unlisted columns are dropped before these.
 */
export function fittingTable(
  head: readonly string[],
  rows: readonly (readonly Cell[])[],
  first: readonly string[],
  maxColumns: number,
): string {
  const rank = (name: string): number =>
    first.includes(name) ? first.indexOf(name) : head.length + head.indexOf(name);
  const expendable = head.map((_, i) => i).sort((a, b) => rank(head[b] ?? '') - rank(head[a] ?? ''));
  let kept = head.map((_, i) => i);
  for (const out of expendable) {
    const table = plainTable(
      kept.map((i) => head[i] ?? ''),
      rows.map((row) => kept.map((i) => row[i] ?? '')),
    );
    if (kept.length === 1 || Math.max(...table.split('\n').map((line) => line.trimEnd().length)) <= maxColumns)
      return table;
    kept = kept.filter((i) => i !== out);
  }
  return plainTable(head, rows);
}

const PLAIN = {
  top: '',
  'top-mid': '',
  'top-left': '',
  'top-right': '',
  bottom: '',
  'bottom-mid': '',
  'bottom-left': '',
  'bottom-right': '',
  left: '',
  'left-mid': '',
  mid: '',
  'mid-mid': '',
  right: '',
  'right-mid': '',
  middle: '  ',
};
