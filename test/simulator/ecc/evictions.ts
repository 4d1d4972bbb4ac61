/**
 * Adds evictions to the history. No client requests an eviction, so it has no reply. However, it is a command in its
 * partition's log, and to clients it equals a delete at the moment of its commit: a read that misses because of it
 * waits for that commit (I7), and a read that found the key preceded it in the log. An evicted value must therefore
 * never be read again, and no key may be missing unless it was deleted or evicted.
 *
 * A large value may be evicted piece by piece (store/reclaim/expirer.ts). It is missing from the first piece on, and
 * the later pieces may delete nothing. In the history, each of them leaves the key either missing or unchanged. A hash
 * is evicted atomically, with its first record.
 */
import { visitEntry } from '../../../src/core/replication/codecs/entry-codec.js';
import { decodeHeadValue } from '../../../src/core/store/segments/fragments.js';
import { type Location, locationAt } from '../../../src/core/store/segments/layout.js';
import {
  isNumbered,
  RECORD_BUCKET,
  RECORD_HEAD,
  RECORD_LAZY_FREE,
  type RecordRefs,
  RecordView,
} from '../../../src/core/store/segments/record.js';
import { NEAR_LEASE_MS } from '../../../src/service/near/messages.js';
import { HASH_KEYS, historyKeysOf } from '../hashes.js';
import type { World } from '../world.js';

/** A record at the location that a committed command gave it. */
interface StoredRecord {
  readonly key: string;
  /** The number of records of its value, including itself, if it is the head record, or 0 for a fragment. */
  readonly records: number;
  readonly isBucket: boolean;
  /** The index of the entry, and the previous record at that location, which returns if the entry is undone. */
  readonly index: number;
  readonly before: StoredRecord | undefined;
}

export class Evictions {
  private readonly world: World;
  /** The keys in the history. */
  private readonly keys: ReadonlySet<string>;
  /** By partition. */
  private readonly placed = new Map<string, Map<Location, StoredRecord>>();
  private readonly view = new RecordView();

  constructor(world: World, keys: readonly string[]) {
    this.world = world;
    this.keys = new Set(keys);
  }

  /** The next entry of partition `name` is committed. */
  onCommitted(name: string, entry: Uint8Array, index: number): void {
    const placed = this.placed.get(name) ?? new Map<Location, StoredRecord>();
    this.placed.set(name, placed);
    const store = (to: Location, record: Uint8Array): void =>
      void placed.set(to, { ...this.read(record), index, before: placed.get(to) });
    visitEntry(entry, {
      put: (to, _tag, _supersedes, record) => store(to, record),
      move: (to, _from, _tag, record) => store(to, record),
      plug: ({ source, target, records }) => {
        for (const record of records) {
          const [moved, to] = [placed.get(locationAt(source, record.from)), locationAt(target, record.to)];
          if (moved !== undefined) placed.set(to, { ...moved, index, before: placed.get(to) });
        }
      },
      remove: (records, reason) => {
        if (reason === 'evict') this.onEvicted(name, placed, records);
      },
    });
  }

  /** Undoes the entries after `index`. */
  undoAfter(name: string, index: number): void {
    const placed = this.placed.get(name) ?? new Map<Location, StoredRecord>();
    for (const [location, newest] of placed) {
      let left: StoredRecord | undefined = newest;
      while (left !== undefined && left.index > index) left = left.before;
      if (left === undefined) placed.delete(location);
      else placed.set(location, left);
    }
  }

  private read(record: Uint8Array): Pick<StoredRecord, 'key' | 'records' | 'isBucket'> {
    const { view } = this;
    view.read(record, 0);
    const key = Buffer.from(view.key()).toString('latin1');
    if (isNumbered(view.kind) || view.kind === RECORD_LAZY_FREE)
      return { key, records: 0, isBucket: view.kind === RECORD_BUCKET };
    return { key, records: view.kind === RECORD_HEAD ? 1 + decodeHeadValue(view).count : 1, isBucket: false };
  }

  private onEvicted(name: string, placed: ReadonlyMap<Location, StoredRecord>, records: RecordRefs): void {
    const found = Array.from({ length: records.count }, (_, i) => placed.get(records.location(i)));
    const key = found[0]?.key;
    // Buckets keep the key that their collection had before it was renamed.
    const matchesKey = (each: StoredRecord | undefined): boolean =>
      each !== undefined && (each.key === key || each.isBucket);
    if (key === undefined || !found.every(matchesKey)) {
      this.world.invariants.fail(
        'an eviction removes an existing value',
        `partition ${name}: ${JSON.stringify(found, ['key', 'records', 'index'])}`,
      );
      return;
    }
    this.world.disturbances.onEvicted(key);
    if (HASH_KEYS.includes(key)) {
      if (found.some((each) => each !== undefined && each.records > 0)) this.onHashRemoved(key);
      return;
    }
    if (!this.keys.has(key)) return;
    const { history, time } = this.world;
    const isWhole = found.some((each) => each?.records === records.count);
    const type = isWhole ? 'delete' : 'lose';
    const call = history.invoke('eviction', { key, input: { type } }, time.nowMs);
    const finish = (): void => call.done(type === 'delete' ? { type, deleted: true } : { type }, time.nowMs);
    // No client can observe it before near caches have dropped the key (I30).
    if (this.world.parameters.workload.names.includes('near caches')) time.after(1.1 * NEAR_LEASE_MS, finish);
    else finish();
  }

  private onHashRemoved(hash: string): void {
    const { history, time } = this.world;
    for (const key of historyKeysOf(hash)) {
      history.invoke('eviction', { key, input: { type: 'delete' } }, time.nowMs).done({ type: 'delete' }, time.nowMs);
    }
  }
}
