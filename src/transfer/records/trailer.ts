/**
 * Reveals a truncated `kv dump`. Its first record has `"dump": 2`, and its last has `"dumpKeys": N`. They are fields,
 * because existing programs expect a key in every line. The check ignores their order, so that dumps can be sorted and
 * concatenated.
 *
 * A missing line may also be the work of a filter like grep, so it fails only with --strict. An interrupted dump always
 * fails, because `kv dump` ends every write but the last within a record.
 */
import type { OnNote } from './fields.js';

const DUMP_FORMAT = 2;

type Json = Readonly<Record<string, unknown>>;

/** @param count The number of records up to and including this one. */
export function dumpMarks(count: number, isLast: boolean): Json {
  return { ...(count === 1 && { dump: DUMP_FORMAT }), ...(isLast && { dumpKeys: count }) };
}

export class TrailerCheck {
  private unfinished = 0;
  private announced = 0;
  private records = 0;

  /** Counts a record, and returns it without the marks. */
  take(json: Json): Json {
    this.records++;
    if (json.dump !== DUMP_FORMAT && typeof json.dumpKeys !== 'number') return json;
    const { dump, dumpKeys, ...record } = json;
    if (dump === DUMP_FORMAT) this.unfinished++;
    if (typeof dumpKeys === 'number') {
      this.unfinished--;
      this.announced += dumpKeys;
    }
    return record;
  }

  end(name: string, onNote: OnNote): void {
    const { unfinished, announced, records } = this;
    if (unfinished > 0)
      onNote(`${name} is truncated or filtered: the last record of the dump is missing`, 'truncation', true);
    else if (records < announced)
      onNote(`${name} has ${records} of the ${announced} keys that were dumped`, 'truncation', true);
  }
}
