/** Counts what an import or export leaves out or changes, names the first few cases, and decides the exit code. */
import { formatKey, formatLine } from './bytes.js';
import { DcacheError } from './errors.js';

export const OMISSIONS = [
  'type',
  'limit',
  'database',
  'field-expiry',
  'metadata',
  'function',
  'command',
  'truncation',
  'eviction',
  'leftover',
] as const;
export type Omission = (typeof OMISSIONS)[number];

/** The failure of a command that ran to its end, with omissions that the user has not allowed. */
export class DataOmitted extends DcacheError {
  /** What --json prints beside the error. */
  readonly result: object;

  constructor(kinds: readonly Omission[], result: object) {
    super('DATA_OMITTED', `some data was left out or changed; to accept that, pass --allow ${kinds.join(',')}`);
    this.result = result;
  }
}

/** The maximum number of keys named, since a full list could be long. */
const MAX_NAMED = 20;
const MAX_NAME_LENGTH = 60;

/** Maps the type names that TYPE returns to their plurals. */
const PLURALS: ReadonlyMap<string, string> = new Map([
  ['hash', 'hashes'],
  ['list', 'lists'],
  ['set', 'sets'],
  ['zset', 'sorted sets'],
  ['stream', 'streams'],
]);

interface RefusedKey {
  readonly key: Uint8Array;
  readonly reason: string;
}

interface Tally {
  count: number;
  readonly named: RefusedKey[];
}

/** The contents of a report, as plain data that can be sent to another thread. */
export interface OmissionTotals {
  readonly byType: ReadonlyMap<string, number>;
  readonly named: readonly RefusedKey[];
  readonly refused: number;
  readonly tallies: ReadonlyMap<Omission, Tally>;
  readonly kinds: ReadonlyMap<Omission, boolean>;
}

export class OmissionReport {
  private readonly reason: string;
  private readonly byType = new Map<string, number>();
  private readonly named: RefusedKey[] = [];
  private refused = 0;
  private readonly tallies = new Map<Omission, Tally>();
  /** The kinds that have occurred, and whether a lenient check tolerates all their cases. */
  private readonly kinds = new Map<Omission, boolean>();

  /** @param reason The reason given for skipping other types. */
  constructor(reason = 'dcache does not support them') {
    this.reason = reason;
  }

  /** @param name The key, command, library or file. It is copied. */
  add(kind: Omission, name: Uint8Array, reason: string): void {
    this.mark(kind, false);
    const tally = this.tallyOf(kind);
    tally.count++;
    if (tally.named.length < MAX_NAMED) tally.named.push({ key: Buffer.from(name), reason });
  }

  /** Works like `add`, for an omission that a lenient check tolerates. */
  addTolerated(kind: Omission, name: Uint8Array, reason: string): void {
    const isTolerated = this.kinds.get(kind) ?? true;
    this.add(kind, name, reason);
    this.kinds.set(kind, isTolerated);
  }

  /** Works like `add`, for `count` cases of which only some have known names. */
  addMany(kind: Omission, count: number, names: readonly Uint8Array[], reason: string): void {
    if (count === 0) return;
    this.mark(kind, false);
    for (const name of names) this.add(kind, name, reason);
    this.tallyOf(kind).count += count - names.length;
  }

  /** Records an omission that the caller reports itself. */
  mark(kind: Omission, isTolerated: boolean): void {
    this.kinds.set(kind, isTolerated && (this.kinds.get(kind) ?? true));
  }

  get totals(): OmissionTotals {
    const { byType, named, refused, tallies, kinds } = this;
    return { byType, named, refused, tallies, kinds };
  }

  addAll(other: OmissionReport): void {
    this.addTotals(other.totals);
  }

  addTotals(other: OmissionTotals): void {
    for (const [kind, isTolerated] of other.kinds) this.mark(kind, isTolerated);
    for (const [type, count] of other.byType) this.byType.set(type, (this.byType.get(type) ?? 0) + count);
    this.refused += other.refused;
    this.named.push(...other.named.slice(0, MAX_NAMED - this.named.length));
    for (const [kind, { count, named }] of other.tallies) {
      const tally = this.tallyOf(kind);
      tally.count += count;
      tally.named.push(...named.slice(0, MAX_NAMED - tally.named.length));
    }
  }

  /**
   * Throws DATA_OMITTED if a kind has occurred that is not allowed. The caller prints `lines` first.
   * @param isLenient Tolerates the omissions of an export that lose nothing that dcache could restore.
   * @param result The command's result, for --json.
   */
  check(allowed: readonly Omission[], isLenient = false, result: object = {}): void {
    const refused = [...this.kinds]
      .filter(([kind, isTolerated]) => !allowed.includes(kind) && !(isLenient && isTolerated))
      .map(([kind]) => kind);
    if (refused.length > 0) throw new DataOmitted(refused, { ...result, ...this.toJSON() });
  }

  /** @param type The type name that TYPE returns. */
  addType(type: string): void {
    this.mark('type', true);
    this.byType.set(type, (this.byType.get(type) ?? 0) + 1);
  }

  /** Records a key that exceeds a limit. */
  addRefused(key: Buffer, reason: string): void {
    this.mark('limit', true);
    this.refused++;
    if (this.named.length < MAX_NAMED) this.named.push({ key, reason });
  }

  /** Returns a readable summary, which is empty if nothing was skipped. */
  lines(): string[] {
    const lines: string[] = [];
    if (this.byType.size > 0) lines.push(`${this.types()} skipped: ${this.reason}`);
    if (this.refused > 0) {
      lines.push(`${counted(this.refused, 'key', 'keys')} skipped, over a limit of dcache:`);
      lines.push(...namesOf({ count: this.refused, named: this.named }));
    }
    for (const [kind, tally] of this.tallies)
      lines.push(`${tally.count} left out or changed (${kind}):`, ...namesOf(tally));
    return lines;
  }

  toJSON(): object {
    const omissions = [...this.tallies].map(([kind, { count, named }]) => ({ kind, count, named: named.map(present) }));
    return {
      leftOut: Object.fromEntries(this.byType),
      refused: this.refused,
      refusedKeys: this.named.map(present),
      ...(omissions.length > 0 && { omissions }),
    };
  }

  private tallyOf(kind: Omission): Tally {
    const tally = this.tallies.get(kind) ?? { count: 0, named: [] };
    this.tallies.set(kind, tally);
    return tally;
  }

  private types(): string {
    const parts = [...this.byType]
      .sort(([, a], [, b]) => b - a)
      .map(([type, count]) => {
        const singular = type === 'zset' ? 'sorted set' : type;
        return counted(count, singular, PLURALS.get(type) ?? `of type ${type}`);
      });
    const last = parts.pop() ?? '';
    return parts.length === 0 ? last : `${parts.join(', ')} and ${last}`;
  }
}

const present = ({ key, reason }: RefusedKey): object => ({ ...formatKey(key), reason });

function namesOf({ count, named }: Tally): readonly string[] {
  const names = named.map(({ key, reason }) => `  ${shorten(formatLine(key))}: ${reason}`);
  return count > named.length ? [...names, `  and ${count - named.length} more`] : names;
}

export function counted(count: number, singular: string, plural: string): string {
  return `${count} ${count === 1 ? singular : plural}`;
}

function shorten(name: string): string {
  if (name === '') return '""';
  return name.length <= MAX_NAME_LENGTH ? name : `${name.slice(0, MAX_NAME_LENGTH)}...`;
}
