/**
 * Reveals a truncated `kv dump`. Its first record has `"dump": 2`, and its last has `"dumpKeys": N`. They are fields,
 * because existing programs expect a key in every line. The check ignores their order, so that dumps can be sorted and
 * concatenated.
 *
 * The last record also has the function libraries, in `dumpFunctions`. Only a dump without keys has them in a line of
 * their own. An interrupted dump is malformed, because `kv dump` ends every write but the last within a record.
 */
import { formatKey } from '../../base/bytes.js';
import { base64Field, type OnNote, RecordError, textBytes } from './fields.js';

const DUMP_FORMAT = 2;

type Json = Readonly<Record<string, unknown>>;

export type OnLibrary = (code: Buffer) => void;

export interface DumpListener {
  readonly onNote: OnNote;
  readonly onLibrary: OnLibrary;
}

/**
 * @param count The number of records up to and including this one.
 * @param libraries The code of the function libraries, which only the last record has.
 */
export function dumpMarks(count: number, isLast: boolean, libraries: readonly Uint8Array[] = []): Json {
  const dumpFunctions = (isLast ? libraries : []).map((code) => {
    const shown = formatKey(code);
    return 'key' in shown ? { code: shown.key } : { codeBase64: shown.keyBase64 };
  });
  return {
    ...(count <= 1 && { dump: DUMP_FORMAT }),
    ...(isLast && { dumpKeys: count }),
    ...(dumpFunctions.length > 0 && { dumpFunctions }),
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
    if (!Array.isArray(dumpFunctions)) throw new RecordError('dumpFunctions is not a list');
    for (const library of dumpFunctions as readonly (Json | null)[])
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
