/**
 * Tracks the keys whose copy in dcache may differ from the source, because a write failed or its outcome is unknown.
 * Such a write is never sent again, since it may not be idempotent. Its keys are copied instead (shard-follower.ts).
 *
 * Invariant: every other key equals the source's at the applied offset. A command that uses a stale key therefore makes
 * all its keys stale.
 */
import { ResyncNeeded } from './replica-link.js';
import { databasesOf, keysOf, type SourceKey, type Write } from './replayer.js';

/** Beyond this, a new snapshot is cheaper. */
const MAX_KEYS = 500_000;

const idOf = ({ database, key }: SourceKey): string => `${database}:${key.toString('latin1')}`;

export class StaleKeys {
  private readonly keys = new Map<string, SourceKey>();

  get size(): number {
    return this.keys.size;
  }

  add(keys: readonly SourceKey[]): void {
    // The copy keeps the stream's buffer from being retained.
    for (const each of keys) this.keys.set(idOf(each), { database: each.database, key: Buffer.from(each.key) });
    if (this.size > MAX_KEYS) throw new ResyncNeeded('too many writes have failed');
  }

  onApplied(write: Write): void {
    if (this.size === 0) return;
    if (write.name === 'swapdb') {
      const swapped = databasesOf(write);
      const moved = [...this.keys.values()].filter(({ database }) => swapped.includes(database));
      return this.add(moved.flatMap(({ key }) => swapped.map((database) => ({ database, key }))));
    }
    const keys = keysOf(write) ?? [];
    // SORT also reads keys that it does not name.
    if (write.name === 'sort' || (keys.length > 1 && keys.some((key) => this.keys.has(idOf(key))))) this.add(keys);
  }

  oldest(count: number): readonly SourceKey[] {
    const found: SourceKey[] = [];
    for (const key of this.keys.values()) if (found.push(key) === count) break;
    return found;
  }

  delete(key: SourceKey): void {
    this.keys.delete(idOf(key));
  }
}
