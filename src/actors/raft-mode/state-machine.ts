/**
 * Applies committed entries to the store, in order and exactly once. An entry's effect is determined here and in the
 * store from the entry alone, so all nodes reach the same state.
 *
 * A long script's many deletes may be spread over several time slices (`work`). Nothing else changes the store
 * meanwhile, so the result is the same.
 */
import { assert } from '../../base/assert.js';
import { ENTRY_KIND } from '../../base/entry-kind.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import {
  applyDictionaryCommand,
  NO_DICTIONARIES,
  type Dictionaries,
} from '../../core/cluster/dictionaries/dictionaries.js';
import { decodeDictionaryCommand } from '../../core/cluster/dictionaries/dictionary-codec.js';
import { decodeMemberCommand } from '../../core/cluster/membership/member-codec.js';
import type { Entry } from '../../core/raft/types.js';
import { pauseAt } from '../../core/store/log/expiry-pause.js';
import { LastDeletes } from '../../core/store/log/last-deletes.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import { decodeWriteBatch } from '../../core/store/log/write-batch.js';
import type { WriteReply } from '../../core/store/replies.js';
import type { KvStore } from '../../core/store/store.js';
import { interceptWrite, recordWrite } from './recorded-writes.js';

type Replies = readonly (WriteReply | undefined)[];

/** An entry that is fully applied except for some deletes. */
interface PendingEntry {
  readonly replies: Replies;
  readonly deletes?: LastDeletes | undefined;
  /** Set if it has done a time slice of work for a staged batch, of which a lagging replica gets many at once. */
  needsPause?: boolean;
}

export class StateMachine {
  readonly store: KvStore;
  /** Receives each borrowed key that an entry announces (reserved-keys.ts). */
  onAwaitedKey: (key: Uint8Array) => void = () => undefined;
  /**
   * All entries up to this index are in the store. It advances by one per entry, or jumps to the index of a snapshot.
   */
  private applied = 0;
  private appliedEntryTerm = 0;
  /** The dictionaries at the current log position. */
  private dictionaries = NO_DICTIONARIES;
  /** The entry after `applied`, set between `work` and `apply`. */
  private pending: PendingEntry | undefined;

  constructor(store: KvStore) {
    this.store = store;
  }

  get appliedIndex(): number {
    return this.applied;
  }

  get appliedTerm(): number {
    return this.appliedEntryTerm;
  }

  /** Returns whether the key already has the state that it will have once the entry in progress is applied. */
  isSettled(key: Uint8Array): boolean {
    return this.pending?.deletes?.mayContain(key) !== true;
  }

  /**
   * Applies as much of the next entry as fits in one time slice. Returns false when `apply` only has to finalize it.
   * Throws like `apply`.
   */
  work(entry: Entry): boolean {
    const pending = this.begin(entry);
    if (pending.needsPause !== true) return pending.deletes?.execute(this.store, THRESHOLDS.deletesPerSlice) === true;
    pending.needsPause = false;
    return true;
  }

  /**
   * Applies the entry and returns the replies of its writes, with undefined for pieces of a large value.
   * @throws MalformedBytes if a committed entry cannot be decoded.
   */
  apply(entry: Entry): Replies {
    const { replies, deletes } = this.begin(entry);
    deletes?.execute(this.store, Infinity);
    this.pending = undefined;
    this.applied = entry.index;
    this.appliedEntryTerm = entry.term;
    return replies;
  }

  /** Called after the store has been replaced by a snapshot. */
  onRestored(index: number, term: number, dictionaries: Dictionaries): void {
    assert(index >= this.applied, 'a snapshot is not older than the state');
    assert(this.pending === undefined, 'a snapshot is installed between two entries');
    this.applyDictionaries(dictionaries);
    this.applied = index;
    this.appliedEntryTerm = term;
  }

  private begin(entry: Entry): PendingEntry {
    assert(entry.index === this.applied + 1, 'entries are applied in order, without gaps');
    if (this.pending !== undefined) return this.pending;
    if (entry.term !== this.appliedEntryTerm) this.store.dropUploads();
    return (this.pending = this.decide(entry));
  }

  private decide(entry: Entry): PendingEntry {
    switch (entry.type === 'normal' ? entry.data[0] : undefined) {
      case ENTRY_KIND.writes:
        return this.decideWrites(entry);
      case ENTRY_KIND.members: {
        const command = decodeMemberCommand(entry.data);
        if (command.type === 'found') this.store.onFounded(command.clusterId);
        return { replies: [] };
      }
      case ENTRY_KIND.dictionaries:
        this.applyDictionaries(applyDictionaryCommand(this.dictionaries, decodeDictionaryCommand(entry.data)));
        return { replies: [] };
      default:
        return { replies: [] };
    }
  }

  private decideWrites({ index, data }: Entry): PendingEntry {
    const { store } = this;
    const {
      timeMs,
      clockOffsetMs = 0,
      pausedSinceMs,
      memoryRules,
      readMarks,
      awaitedKeys,
      writes,
      completions,
    } = decodeWriteBatch(data);
    awaitedKeys?.forEach(this.onAwaitedKey);
    if (memoryRules !== undefined) store.setMemoryRules(memoryRules);
    store.applyReadMarks(readMarks);
    store.clockOffsetMs = clockOffsetMs;
    store.expiryPause = pauseAt(pausedSinceMs, timeMs);
    store.advanceTime(timeMs);
    let deletes: LastDeletes | undefined;
    const apply = (write: LoggedWrite, writeIndex: number): WriteReply | undefined => {
      if (write.type !== 'transaction' || write.atIndex === undefined) return store.apply(write);
      if (write.atIndex !== index || writeIndex > 0) return { type: 'transaction', replies: null };
      assert(
        write.lastDeletes === undefined || writes.length === 1,
        'the final deletes of an entry are its last writes',
      );
      const reply = store.apply(write);
      const isDone = reply.type === 'transaction' && reply.replies !== null;
      if (isDone && write.lastDeletes !== undefined) deletes = new LastDeletes(write.lastDeletes);
      return reply;
    };
    const replies = writes.map((write, writeIndex) => {
      const own = completions?.[writeIndex];
      const intercepted = own && interceptWrite(store, write, own);
      if (intercepted !== undefined) return intercepted;
      const reply = apply(write, writeIndex);
      if (own !== undefined) recordWrite(store, own, reply);
      return reply;
    });
    return { replies, deletes, needsPause: writes[0]?.type === 'step' || writes[0]?.type === 'stage' };
  }

  private applyDictionaries(dictionaries: Dictionaries): void {
    this.dictionaries = dictionaries;
    this.store.setDictionaries(dictionaries.open, new Set(dictionaries.list.map(({ number }) => number)));
  }
}
