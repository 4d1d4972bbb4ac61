/** Counts the keys of a backup, and names those about which its user should know something. */
import { presentLine } from '../../base/bytes.js';
import { shownName } from '../../store/databases.js';

const MOST_NAMES = 10;

const TEXTS = {
  fieldExpiry: 'hashes with field TTLs, which dcache restores but Redis and Valkey ignore (see --rdb-format)',
  activeTimes: "streams whose consumers' `inactive` time is saved as their `idle` time (see --rdb-format)",
  unfinished: 'temporary keys of unfinished commands, which are not saved',
  incomplete: 'large values that are partly evicted or lost, which count as missing and are not saved',
} as const;
export type Remark = keyof typeof TEXTS;

export class Remarks {
  /** The number of keys written. */
  keys = 0;
  /** For each remark, the number of keys and the first names. */
  readonly byKind = new Map<Remark, { count: number; readonly names: string[] }>();

  /** @param key The stored key, with the mark of its database. */
  add(kind: Remark, key: Uint8Array): void {
    const entry = this.byKind.get(kind) ?? { count: 0, names: [] };
    this.byKind.set(kind, entry);
    if (entry.count++ < MOST_NAMES) entry.names.push(presentLine(shownName(key)));
  }

  warnings(groupsWithLoss: readonly number[]): readonly string[] {
    const lines = [...this.byKind].map(
      ([kind, { count, names }]) =>
        `${TEXTS[kind]}: ${count} (${names.join(', ')}${count > names.length ? ', ...' : ''})`,
    );
    if (groupsWithLoss.length > 0) lines.push(`groups that lost data before this backup: ${groupsWithLoss.join(', ')}`);
    return lines;
  }
}
