/**
 * Counts the source keys that dcache cannot store, and names the first few that the operator can do something about.
 */
import { presentKey, presentLine } from '../../base/bytes.js';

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
  readonly key: Buffer;
  readonly reason: string;
}

export class LeftOut {
  private readonly reason: string;
  private readonly byType = new Map<string, number>();
  private readonly named: RefusedKey[] = [];
  private refused = 0;

  /** @param reason The reason given for skipping other types. */
  constructor(reason = 'dcache does not support them') {
    this.reason = reason;
  }

  /** @param type The type name that TYPE returns. */
  addType(type: string): void {
    this.byType.set(type, (this.byType.get(type) ?? 0) + 1);
  }

  /** Records a key that exceeds a limit. */
  addRefused(key: Buffer, reason: string): void {
    this.refused++;
    if (this.named.length < MAX_NAMED) this.named.push({ key, reason });
  }

  /** Returns a readable summary, which is empty if nothing was skipped. */
  lines(): string[] {
    const lines: string[] = [];
    if (this.byType.size > 0) lines.push(`${this.types()} skipped: ${this.reason}`);
    if (this.refused > 0) {
      const names = this.named.map(({ key, reason }) => `  ${shorten(presentLine(key))}: ${reason}`);
      const rest = this.refused - this.named.length;
      lines.push(`${counted(this.refused, 'key', 'keys')} skipped, over a limit of dcache:`, ...names);
      if (rest > 0) lines.push(`  and ${rest} more`);
    }
    return lines;
  }

  toJSON(): object {
    const refusedKeys = this.named.map(({ key, reason }) => ({ ...presentKey(key), reason }));
    return { leftOut: Object.fromEntries(this.byType), refused: this.refused, refusedKeys };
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

function counted(count: number, singular: string, plural: string): string {
  return `${count} ${count === 1 ? singular : plural}`;
}

function shorten(name: string): string {
  if (name === '') return '""';
  return name.length <= MAX_NAME_LENGTH ? name : `${name.slice(0, MAX_NAME_LENGTH)}...`;
}
