/**
 * Tracks the keys whose copy in dcache may differ from the source, because a write failed, its outcome is unknown, or
 * its effect depends on the server. Such a write is never sent again, since it may not be idempotent.
 * Its keys are copied instead (shard-follower.ts).
 *
 * Invariant: every other key equals the source's at the applied offset. A command that uses a stale key therefore makes
 * all its keys stale.
 */
import { ResyncNeeded } from './replica-link.js';
import { databasesOf, keysOf, type SourceKey, type Write } from './replayer.js';
import { dependsOnServer } from './server-rules.js';

/** Beyond this, a new snapshot is cheaper. */
const MAX_KEYS = 500_000;

const idOf = ({ database, key }: SourceKey): string => `${database}:${key.toString('latin1')}`;

export class StaleKeys {
  private readonly keys = new Map<string, SourceKey & { readonly sinceMs: number }>();
  /** All commands that the source had at this time, on the performance.now() clock, have been applied. */
  appliedUpToMs = 0;

  /** Like `appliedUpToMs`, but the keys that those commands made stale have also been copied. */
  get syncedUpToMs(): number {
    const [oldest] = this.keys.values();
    return oldest?.sinceMs ?? this.appliedUpToMs;
  }

  get size(): number {
    return this.keys.size;
  }

  add(keys: readonly SourceKey[]): void {
    for (const each of keys) {
      if (this.keys.has(idOf(each))) continue;
      // The copy keeps the stream's buffer from being retained.
      this.keys.set(idOf(each), { database: each.database, key: Buffer.from(each.key), sinceMs: this.appliedUpToMs });
    }
    if (this.size > MAX_KEYS) throw new ResyncNeeded('too many keys must be copied again');
  }

  onApplied(write: Write): void {
    if (dependsOnServer(write.args)) return this.add(keysOf(write) ?? []);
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
