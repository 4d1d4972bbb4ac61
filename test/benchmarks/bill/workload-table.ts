/**
 * Parses a table of workloads, whose cells are separated by bars, tabs, semicolons or commas. Its header has one of
 * two sets of columns, in any order and among others:
 *
 *   cluster, key size, value size, request rate (kqps), operation      as in stat/2020Mar.md of twitter/cache-trace
 *   cluster, keyBytes, valueBytes, requestsPerSecond, writeShare
 *
 * Blank lines, lines that begin with #, totals, and rows whose figures are all N/A are skipped.
 */

export interface Workload {
  readonly name: string;
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly requestsPerSecond: number;
  /** The share of the requests that are not reads. */
  readonly writeShare: number;
}

interface Layout {
  /** The headings of the name, the key size, the value size, the rate and the writes. */
  readonly columns: readonly string[];
  readonly rateUnit: number;
  /** Returns NaN for an invalid cell. */
  readonly writeShareOf: (cell: string) => number;
  readonly writesExample: string;
}

const LAYOUTS: readonly Layout[] = [
  {
    columns: ['cluster', 'key size', 'value size', 'request rate (kqps)', 'operation'],
    rateUnit: 1_000,
    writeShareOf: writeShareOfOperations,
    writesExample: 'shares like get:0.9 set:0.1',
  },
  {
    columns: ['cluster', 'keyBytes', 'valueBytes', 'requestsPerSecond', 'writeShare'],
    rateUnit: 1,
    writeShareOf: numberOf,
    writesExample: 'a number from 0 to 1',
  },
];
const MAX_QUOTED = 40;
/** The names of the summary rows that spreadsheets add. */
const SUMMARY = /^\W*(?:(?:grand |sub-?)?totals?|sum|average|mean)\W*$/i;

/** Throws an error that names the line and the column of the first fault. */
export function parseWorkloads(text: string): readonly Workload[] {
  if (text.includes('\0')) throw new Error('it is not UTF-8 text');
  const [header, ...rows] = text
    .replace(/^\uFEFF/, '')
    .split(/\r\n|\r|\n/)
    .map((line, i) => ({ line, number: i + 1 }))
    .filter(({ line }) => !/^\s*#|^[\s|:;,-]*$/.test(line));
  if (header === undefined) throw new Error('it has no table');
  const separator = ['|', '\t', ';'].find((each) => header.line.includes(each)) ?? ',';
  const headings = cellsOf(header.line.toLowerCase(), separator);
  const layout = LAYOUTS.find(({ columns }) => columns.every((column) => headings.includes(column.toLowerCase())));
  if (layout === undefined) {
    const choices = LAYOUTS.map(({ columns }) => `"${columns.join('", "')}"`);
    throw new Error(`line ${header.number} must name the columns ${choices.join(', or else ')}`);
  }
  const workloads = rows.flatMap(({ line, number }) => {
    const cells = cellsOf(line, separator);
    if (cells.length !== headings.length)
      throw new Error(`line ${number} has ${cells.length} cells, but the header has ${headings.length}`);
    const chosen = layout.columns.map((column) => cells[headings.indexOf(column.toLowerCase())] ?? '');
    if (SUMMARY.test(chosen[0] ?? '')) return [];
    return chosen.slice(1).every((cell) => /^N\/?A$/i.test(cell)) ? [] : [workloadOf(chosen, layout, number)];
  });
  if (workloads.length === 0) throw new Error('the table has no workload');
  return workloads;
}

/** A quoted cell may contain the separator. */
function cellsOf(line: string, separator: string): readonly string[] {
  const cells = [''];
  for (const [i, part] of line.split('"').entries()) {
    const [first = '', ...others] = i % 2 === 1 ? [part] : part.split(separator);
    cells.push(`${cells.pop()}${first}`, ...others);
  }
  return cells.map((cell) => cell.trim());
}

function workloadOf(cells: readonly string[], layout: Layout, line: number): Workload {
  const read = (at: number, expected: string, isValid: (figure: number) => boolean, parse = numberOf): number => {
    const cell = cells[at] ?? '';
    const figure = parse(cell);
    if (Number.isFinite(figure) && isValid(figure)) return figure;
    throw new Error(`line ${line}: ${layout.columns[at]} is "${cell.slice(0, MAX_QUOTED)}"; expected ${expected}`);
  };
  return {
    name: cells[0] ?? '',
    keyBytes: read(1, 'a number above 0', (bytes) => bytes > 0),
    valueBytes: read(2, 'a number of at least 0', (bytes) => bytes >= 0),
    requestsPerSecond: layout.rateUnit * read(3, 'a number above 0', (rate) => rate > 0),
    writeShare: read(4, layout.writesExample, (share) => share >= 0 && share <= 1, layout.writeShareOf),
  };
}

function numberOf(cell: string): number {
  return cell === '' ? NaN : Number(cell);
}

/** The source omits rare operations, so everything that it does not list as a read counts as a write. */
function writeShareOfOperations(cell: string): number {
  let reads = 0;
  for (const word of cell.split(/\s+/)) {
    const [, operation, share = ''] = /^(\w+):([\d.]+)$/.exec(word) ?? [];
    if (!(numberOf(share) <= 1)) return NaN;
    if (operation === 'get' || operation === 'gets') reads += Number(share);
  }
  // Rounded shares may add up to slightly more than 1.
  return Math.max(0, 1 - reads);
}
