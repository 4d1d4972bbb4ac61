/** Parses the rows of a CSV table. */
import { RecordError } from './fields.js';

export interface Row {
  /** The 1-based line on which the row begins. */
  readonly line: number;
  readonly fields: readonly string[];
  /** Whether an unquoted field has leading or trailing blanks. */
  readonly hasBlanks: boolean;
}

/**
 * Parses CSV (RFC 4180) from arbitrarily split chunks of text. Fields are separated by commas or another delimiter. A
 * double-quoted field may contain delimiters, line breaks and doubled quotes. Lines end with \n, \r\n or \r.
 */
export class CsvReader {
  private fields: string[] = [];
  private field = '';
  private hasBlanks = false;
  /** `closed` means that a quote has either closed the field or is the first of an escaped pair. */
  private state: 'start' | 'plain' | 'quoted' | 'closed' = 'start';
  private line = 1;
  private rowLine = 1;
  private last = '';
  private readonly delimiter: string;
  private readonly trims: boolean;

  /** @param trims Whether to strip the blanks around a field, as in "fruit , cherry". */
  constructor(delimiter = ',', trims = false) {
    this.delimiter = delimiter;
    this.trims = trims;
  }

  /** Yields the rows that end in `text`. Throws RecordError. */
  *read(text: string): Generator<Row, void, undefined> {
    for (const char of text) {
      const isLfOfCrlf = char === '\n' && this.last === '\r';
      const isLineEnd = char === '\n' || char === '\r';
      this.last = char;
      if (isLineEnd && !isLfOfCrlf) this.line++;
      if (this.state === 'quoted') {
        if (char === '"') this.state = 'closed';
        else this.field += char;
      } else if (char === this.delimiter) this.endField();
      else if (isLineEnd) {
        if (isLfOfCrlf) continue;
        const row = this.endRow();
        if (row !== undefined) yield row;
      } else if (char === '"' && this.state === 'start') this.state = 'quoted';
      else if (char === '"' && this.state === 'closed') {
        this.field += '"';
        this.state = 'quoted';
      } else if (this.trims && this.state !== 'plain' && isBlank(char)) continue;
      else if (this.state === 'closed') {
        throw new RecordError('unexpected text after the closing quote of a field', this.line);
      } else {
        this.field += char;
        this.state = 'plain';
      }
    }
  }

  /** Returns the final unterminated row, if there is one. Throws RecordError. */
  end(): Row | undefined {
    if (this.state === 'quoted') throw new RecordError('a quote is opened here and never closed', this.rowLine);
    return this.endRow();
  }

  private endField(): void {
    if (this.state === 'plain' && (isBlank(this.field[0]) || isBlank(this.field.at(-1)))) {
      if (this.trims) this.field = this.field.trimEnd();
      else this.hasBlanks = true;
    }
    this.fields.push(this.field);
    this.field = '';
    this.state = 'start';
  }

  /** Returns undefined for an empty line. */
  private endRow(): Row | undefined {
    const empty = this.fields.length === 0 && this.state === 'start';
    if (!empty) this.endField();
    const row = { line: this.rowLine, fields: this.fields, hasBlanks: this.hasBlanks };
    this.fields = [];
    this.hasBlanks = false;
    this.rowLine = this.line;
    return empty ? undefined : row;
  }
}

function isBlank(char: string | undefined): boolean {
  return char === ' ' || char === '\t' || char === '\u00a0';
}
