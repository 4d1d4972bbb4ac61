/**
 * Reveals a truncated `kv dump`. Its first record has `"dump": 2`, and its last has `"dumpKeys": N`. They are fields,
 * because existing programs expect a key in every line. The check ignores their order, so that dumps can be sorted and
 * concatenated.
 *
 * The last record also has the function libraries, in `dumpFunctions`, or null if they could not be read. Only a dump
 * without keys has them in a line of their own. An interrupted dump is malformed, because `kv dump` ends every write but
 * the last within a record.
 */
import { formatKey } from '../../base/bytes.js';
import { base64Field, type OnNote, RecordError, textBytes } from './fields.js';

const DUMP_FORMAT = 2;

type Json = Readonly<Record<string, unknown>>;

/** The code of each function library, or null if they could not be read. */
export type Libraries = readonly Uint8Array[] | null;

export type OnLibrary = (code: Buffer) => void;

export interface DumpListener {
  readonly onNote: OnNote;
  readonly onLibrary: OnLibrary;
}

/**
 * @param count The number of records up to and including this one.
 * @param libraries Only the last record has them.
 */
export function dumpMarks(count: number, isLast: boolean, libraries: Libraries = []): Json {
  const dumpFunctions = libraries?.map((code) => {
    const shown = formatKey(code);
    return 'key' in shown ? { code: shown.key } : { codeBase64: shown.keyBase64 };
  });
  return {
    ...(count <= 1 && { dump: DUMP_FORMAT }),
    ...(isLast && { dumpKeys: count }),
    ...(isLast && dumpFunctions?.length !== 0 && { dumpFunctions: dumpFunctions ?? null }),
  };
}

export function isTrailerOnly(json: Json): boolean {
  return json.dumpKeys === 0 && json.dump === DUMP_FORMAT && !('key' in json || 'keyBase64' in json);
}

export class TrailerCheck {
  private readonly listener: DumpListener;
  private unfinished = 0;
  private announced = 0;
  private records = 0;

  constructor(listener: DumpListener) {
    this.listener = listener;
  }

  /** Counts a record, and returns it without the marks. Throws RecordError. */
  take(json: Json): Json {
    if (!isTrailerOnly(json)) this.records++;
    if (json.dump !== DUMP_FORMAT && typeof json.dumpKeys !== 'number') return json;
    const { dump, dumpKeys, dumpFunctions = [], ...record } = json;
    if (dump === DUMP_FORMAT) this.unfinished++;
    if (typeof dumpKeys === 'number') {
      this.unfinished--;
      this.announced += dumpKeys;
    }
    if (dumpFunctions === null)
      this.listener.onNote('the dump has no function libraries, because they could not be read', 'function', true);
    else if (!Array.isArray(dumpFunctions)) throw new RecordError('dumpFunctions is not a list');
    for (const library of (dumpFunctions ?? []) as readonly (Json | null)[])
      this.listener.onLibrary(
        library?.codeBase64 === undefined
          ? textBytes(['code'], library?.code)
          : base64Field(['codeBase64'], library.codeBase64),
      );
    return record;
  }

  end(name: string): void {
    const { unfinished, announced, records } = this;
    const { onNote } = this.listener;
    if (unfinished > 0)
      onNote(`${name} is truncated or filtered: the last record of the dump is missing`, 'truncation');
    else if (records < announced)
      onNote(`${name} has ${records} of the ${announced} keys that were dumped`, 'truncation');
  }
}
