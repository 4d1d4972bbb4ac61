/**
 * Lets KEYS, DBSIZE and the like answer for their position in a transaction, although they run after its atomic unit.
 * The unit also reads the type of each key that it writes behind such a command: before the write, and at its end. This
 * module uses those types to undo the later writes in what the command finds.
 */
import { bytesEqual, EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { type SlotRange, slotOf } from '../../base/slots.js';
import { typeNamed, isCollection } from '../../protocol/data-types.js';
import { databaseOf } from '../../protocol/databases.js';
import type { ScanEntry } from '../../protocol/replies.js';

const MISSING = 'none';

interface KeyHistory {
  readonly key: Uint8Array;
  /** The replies of TYPE, in order. */
  readonly types: string[];
  /** The index of the type at the current position. */
  at: number;
}

export class EarlierKeyspace {
  private readonly histories = new Map<string, KeyHistory>();

  /** Records the next type that the unit has read for the key. */
  record(key: Uint8Array, type: string): void {
    const history = this.histories.get(toLatin1(key));
    if (history === undefined) this.histories.set(toLatin1(key), { key, types: [type], at: 0 });
    else history.types.push(type);
  }

  /** Moves the current position past the next recorded type of the key. */
  advance(key: Uint8Array): void {
    const history = this.histories.get(toLatin1(key));
    if (history !== undefined && ++history.at >= history.types.length - 1) this.histories.delete(toLatin1(key));
  }

  /** Corrects the number of keys in each database. */
  counts(found: readonly number[], within: readonly SlotRange[] | undefined): readonly number[] {
    const counts = [...found];
    for (const { key, types, at } of this.histories.values()) {
      if (!isWithin(key, within)) continue;
      const database = databaseOf(key);
      counts[database] = (counts[database] ?? 0) + Number(types[at] !== MISSING) - Number(types.at(-1) !== MISSING);
    }
    return Array.from(counts, (count: number | undefined) => Math.max(0, count ?? 0));
  }

  /** Corrects a page of a scan, except for the keys that `deletedLater` returns. */
  page(found: readonly ScanEntry[]): readonly ScanEntry[] {
    return found.flatMap((entry) => {
      const history = this.histories.get(toLatin1(entry.key));
      if (history === undefined) return entry;
      return history.types.at(-1) === MISSING ? [] : entriesOf(history);
    });
  }

  /** @param prefix Includes the database. */
  deletedLater(prefix: Uint8Array, within: readonly SlotRange[] | undefined): readonly ScanEntry[] {
    const isScanned = (key: Uint8Array): boolean =>
      databaseOf(key) === databaseOf(prefix) &&
      bytesEqual(key.subarray(0, prefix.length), prefix) &&
      isWithin(key, within);
    return [...this.histories.values()]
      .filter(({ key, types }) => types.at(-1) === MISSING && isScanned(key))
      .flatMap(entriesOf);
  }
}

function entriesOf({ key, types, at }: KeyHistory): readonly ScanEntry[] {
  if (types[at] === MISSING) return [];
  const entry = { key, value: EMPTY_BYTES, version: 0, ttlMs: null };
  const of = typeNamed(types[at]);
  if (of === undefined || of === 'string') return [entry];
  return [isCollection(of) ? { ...entry, isHash: true, of } : { ...entry, as: of }];
}

function isWithin(key: Uint8Array, within: readonly SlotRange[] | undefined): boolean {
  return within?.some(({ first, last }) => slotOf(key) >= first && slotOf(key) <= last) ?? true;
}
