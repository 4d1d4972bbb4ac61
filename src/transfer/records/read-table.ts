/** Reads records from the rows of a table. */
import type { Omission } from '../../base/omission-report.js';
import { nameOf } from '../../protocol/databases.js';
import type { Field } from '../../protocol/fields.js';
import { csvRows, type Dialect, type Row } from './csv-reader.js';
import { tableRows } from './drawn-table.js';
import { locate, RecordError, type OnNote, type RecordFormat } from './fields.js';
import { type Fields, type KvRecord, recordOf, recordOfJson, withFields } from './record.js';
import type { Header } from './table-header.js';
import { dataRows, shownLine, TOTAL_LABEL } from './table-margins.js';

/**
 * @param name The file name, for messages.
 * @param givenFormat The format that the user has stated, which decides what quotes mean.
 */
export async function* readTable(
  name: string,
  header: Header,
  pieces: AsyncIterable<string>,
  onNote: OnNote,
  givenFormat: RecordFormat | undefined,
): AsyncGenerator<KvRecord, void, undefined> {
  for (const title of header.titles)
    onNote(`a line above the header was skipped: ${shownLine(title)}`, 'metadata', true);
  const ignored = header.names.filter((column, i) => header.columns[i] === undefined && column !== '');
  if (ignored.length > 0) onNote(`columns that are not loaded: ${ignored.join(', ')}`, 'metadata', true);
  const ambiguities = new Ambiguities(header);
  const hashes = header.columns.includes('field') ? new HashAssembler() : undefined;
  for await (const row of dataRows(
    name,
    header,
    rowsOf(name, header, pieces, quotingOf(header, givenFormat)),
    onNote,
  )) {
    const record = locate(name, row.line, () => {
      const cells = cellsOf(row, header);
      if (!ambiguities.mayLoad(row, cells)) return undefined;
      if (cells.json !== undefined) return recordOfJson(cells, new Set());
      return hashes === undefined ? recordOf(cells) : hashes.add(cells);
    });
    if (record !== undefined) yield record;
  }
  const last = locate(name, header.line, () => hashes?.end());
  if (last !== undefined) yield last;
  ambiguities.onNote(onNote);
}

/** Database shells separate their output with bars or tabs, and quote nothing. */
function quotingOf({ delimiter, isQuoted }: Header, givenFormat: RecordFormat | undefined): Quoting {
  if (givenFormat !== undefined) return givenFormat === 'table' ? 'none' : 'csv';
  return isQuoted || delimiter === ',' || delimiter === ';' ? 'csv' : 'unknown';
}

/** Empties the first lines, whose quotes need not be balanced. */
async function* withoutLines(count: number, pieces: AsyncIterable<string>): AsyncGenerator<string> {
  let left = count;
  let head = '';
  for await (const piece of pieces) {
    if (left === 0) yield piece;
    else {
      head += piece;
      const above = new RegExp(`^(?:[^\\r\\n]*(?:\\r\\n|\\n|\\r(?=[^\\n]))){${left}}`).exec(head)?.[0];
      if (above === undefined) continue;
      yield '\n'.repeat(left) + head.slice(above.length);
      left = 0;
    }
  }
}

async function* rowsOf(
  name: string,
  header: Header,
  pieces: AsyncIterable<string>,
  quoting: Quoting,
): AsyncGenerator<Row> {
  if (header.isTextTable) {
    const { line, isFramed, columns } = header;
    yield* tableRows(name, pieces, { line, isFramed, keyColumn: columns.indexOf('key') });
    return;
  }
  for await (const row of csvRows(name, withoutLines(header.line - 1, pieces), { ...header, quoting })) {
    // Old programs end a file with Ctrl-Z.
    const isEnd = row.fields.length === 1 && row.fields[0] === '\x1a';
    if (row.line > header.line && !isEnd && row.fields.some((field) => field.trim() !== '')) yield row;
  }
}

type Quoting = NonNullable<Dialect['quoting']>;
type Cells = Fields & { field?: string; json?: string };

/** Maps a row's fields to their columns. Throws RecordError. */
function cellsOf({ fields }: Row, { columns, names }: Header): Cells {
  const isExtra = (field: string, i: number): boolean => (names[i] ?? '') === '' && field.trim() !== '';
  if (fields.length < columns.length || fields.some(isExtra)) {
    const advice = 'a value that contains a delimiter or a line break must be quoted';
    throw new RecordError(`it has ${fields.length} fields, the first row has ${columns.length}; ${advice}`);
  }
  const cells: Cells = {};
  for (const [i, column] of columns.entries()) if (column !== undefined) cells[column] = fields[i] ?? '';
  for (const name of ['key', 'value'] as const) {
    // In a table with both columns, one of them is empty in each row.
    if (cells[name] === undefined || cells[`${name}Base64`] === undefined) continue;
    if (cells[`${name}Base64`] === '') delete cells[`${name}Base64`];
    else if (cells[name] === '') delete cells[name];
  }
  for (const name of ['ttl', 'ttlMs', 'ttlSeconds', 'endsAtMs'] as const) if (isNull(cells[name])) delete cells[name];
  return cells;
}

/** Returns whether a cell is a database export's notation for NULL. */
function isNull(cell: unknown): boolean {
  return cell === '\\N' || cell === 'NULL';
}

interface Ambiguity {
  readonly what: string;
  readonly advice?: string;
  readonly omission?: Omission;
}

const NO_VALUE: Ambiguity = { what: 'rows without a value (NULL in a database export) were skipped', omission: 'type' };
const LITERAL_NULL: Ambiguity = { what: 'the value NULL was loaded as the literal text' };
const BLANKS: Ambiguity = {
  what: 'whitespace around cells was kept',
  advice: '; it is trimmed only if the header row has some too',
};
const ESCAPES: Ambiguity = {
  what: '\\n, \\t and \\\\ in values were loaded literally',
  advice: '; if they stand for line breaks and tabs, export the table as CSV',
};
const TOTAL: Ambiguity = {
  what: 'the last row looks like a total, and was loaded as a key',
  advice: '; if it is one, delete that key',
};

/** Counts values that may have been misinterpreted, and reports them after everything is loaded. */
class Ambiguities {
  private readonly header: Header;
  private readonly found = new Map<Ambiguity, { count: number; readonly line: number }>();
  /** The line of the latest row, if it is labelled as a total of earlier rows. */
  private totalLine: number | undefined;
  private rows = 0;

  constructor(header: Header) {
    this.header = header;
  }

  /** Returns whether the row has a value. */
  mayLoad({ line, hasBlanks }: Row, { key, value, json }: Cells): boolean {
    this.totalLine = this.rows++ > 0 && typeof key === 'string' && TOTAL_LABEL.test(key) ? line : undefined;
    if ((value ?? json) === '\\N') {
      this.count(NO_VALUE, line);
      return false;
    }
    if (value === 'NULL') this.count(LITERAL_NULL, line);
    if (hasBlanks && [key, value].some((cell) => typeof cell === 'string' && cell !== cell.trim())) {
      this.count(BLANKS, line);
    }
    if (this.header.delimiter === '\t' && typeof value === 'string' && /\\[nt\\]/.test(value))
      this.count(ESCAPES, line);
    return true;
  }

  onNote(onNote: OnNote): void {
    if (this.totalLine !== undefined) this.count(TOTAL, this.totalLine);
    for (const [{ what, advice = '', omission }, { count, line }] of this.found) {
      onNote(
        `${what} (${count === 1 ? `line ${line}` : `${count} rows, from line ${line} on`})${advice}`,
        omission,
        true,
      );
    }
  }

  private count(ambiguity: Ambiguity, line: number): void {
    const known = this.found.get(ambiguity);
    if (known === undefined) this.found.set(ambiguity, { count: 1, line });
    else known.count++;
  }
}

/** Assembles hashes from tables with one row per field, in which the rows of a hash are consecutive. */
class HashAssembler {
  private record: KvRecord | undefined;
  private fields: Field[] = [];
  private readonly completed = new Set<string>();

  /** Returns the hash that ends before this row, if any. Throws RecordError. */
  add({ field = '', ...cells }: Cells): KvRecord | undefined {
    const row = recordOf(cells);
    const added = { name: Buffer.from(field), value: row.value };
    // Such a row may continue the hash above it.
    if (nameOf(row.key).length === 0) throw new RecordError('the key is empty; each row of a hash must name its key');
    if (this.record?.key.equals(row.key) === true) {
      const { ttlMs = this.record.ttlMs, endsAtMs = this.record.endsAtMs } = row;
      if (ttlMs !== this.record.ttlMs || endsAtMs !== this.record.endsAtMs)
        throw new RecordError('its TTL differs from that in the first row of the hash, and a key has only one');
      this.fields.push(added);
      return undefined;
    }
    const completed = this.end();
    if (completed !== undefined) this.completed.add(completed.key.toString('latin1'));
    if (this.completed.has(row.key.toString('latin1'))) {
      throw new RecordError('the fields of this key are not in consecutive rows; sort the table by key');
    }
    this.record = { ...row, value: Buffer.of() };
    this.fields = [added];
    return completed;
  }

  /** Returns the last hash. Throws RecordError. */
  end(): KvRecord | undefined {
    return this.record === undefined ? undefined : withFields(this.record, this.fields);
  }
}
