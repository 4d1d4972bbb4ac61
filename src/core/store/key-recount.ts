/**
 * Counts the keys of a store that goes on changing. A loss makes the counters inexact, because nothing says which of the
 * lost records were keys. The recount traverses the index in tag order, and follows the changes behind its position.
 */
import { adjustCounts, NO_OTHER_DB_KEYS } from '../../protocol/databases.js';
import { FIRST_TAG, IndexCursor } from './index/hash-index.js';
import { isKeyRecord, RecordView } from './segments/record.js';
import type { SegmentStore } from './segments/segment-store.js';
import type { KeyCountObserver } from './segments/values.js';

export class KeyRecount implements KeyCountObserver {
  private readonly store: SegmentStore;
  /** The counts cover all lower tags. Read-only for other classes. */
  nextTag = FIRST_TAG;
  private keys = 0;
  private otherDbKeys = NO_OTHER_DB_KEYS;

  constructor(store: SegmentStore) {
    this.store = store;
    store.values.countObserver = this;
  }

  onKeyCounted(tag: number, key: Uint8Array, change: 1 | -1): void {
    if (tag < this.nextTag) this.count(key, change);
  }

  onCountsReplaced(): void {
    [this.nextTag, this.keys, this.otherDbKeys] = [FIRST_TAG, 0, NO_OTHER_DB_KEYS];
  }

  /** Visits about `limit` records, and at the end corrects the store's counters. It waits for records that are not local. */
  step(limit: number): 'unfinished' | 'exact' | 'corrected' {
    const { partition } = this.store;
    const [cursor, record] = [new IndexCursor(), new RecordView()];
    // The position is a tag, so the keys of one tag are counted together.
    const keysOfTag: Uint8Array[] = [];
    for (let more = partition.index.seek(cursor, this.nextTag), visits = 0; ; more = partition.index.advance(cursor)) {
      if (!more || cursor.tag !== this.nextTag) {
        for (const key of keysOfTag.splice(0)) this.count(key, 1);
        if (!more) return this.finish();
        this.nextTag = cursor.tag;
        if (visits >= limit) return 'unfinished';
      }
      visits++;
      if (!partition.isReadable(cursor.location)) return 'unfinished';
      partition.readAt(cursor.location, record);
      if (isKeyRecord(record.kind) && !partition.isFlushed(record)) keysOfTag.push(record.key());
    }
  }

  private count(key: Uint8Array, change: 1 | -1): void {
    this.keys += change;
    this.otherDbKeys = adjustCounts(this.otherDbKeys, key, change);
  }

  private finish(): 'exact' | 'corrected' {
    const { values } = this.store;
    values.countObserver = undefined;
    if (values.keyCount === this.keys && values.otherDbKeys.join() === this.otherDbKeys.join()) return 'exact';
    values.restore(values.expiringBytes, values.largeValues, this.keys, this.otherDbKeys);
    return 'corrected';
  }
}
