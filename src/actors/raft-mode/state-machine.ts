/**
 * Applies committed entries to the store, in order and exactly once. An entry's effect is determined here and in the
 * store from the entry alone, so all nodes reach the same state.
 *
 * The many deletes of an entry of an earlier release may be spread over several time slices (`work`). Nothing else changes the store
 * meanwhile, so the result is the same.
 *
 * The only other input is the verdicts on writes that have failed (verdicts.ts). After an exception, `failedWrite` names
 * the part of the entry, and the store must be discarded.
 */
import { assert } from '../../base/assert.js';
import { copyBytes } from '../../base/bytes.js';
import { ENTRY_KIND } from '../../base/entry-kind.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import type { Culprit } from '../../core/cluster/containment/strikes.js';
import type { EntryPart, FailedWrite } from '../../core/cluster/containment/void-writes.js';
import {
  applyDictionaryCommand,
  NO_DICTIONARIES,
  type Dictionaries,
} from '../../core/cluster/dictionaries/dictionaries.js';
import { decodeDictionaryCommand } from '../../core/cluster/dictionaries/dictionary-codec.js';
import { decodeMemberCommand } from '../../core/cluster/membership/member-codec.js';
import { versionOriginOf } from '../../core/cluster/version-origin.js';
import type { Entry } from '../../core/raft/types.js';
import { pauseAt } from '../../core/store/log/expiry-pause.js';
import { LastDeletes } from '../../core/store/log/last-deletes.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import { decodeWriteBatch } from '../../core/store/log/write-batch.js';
import type { WriteReply } from '../../protocol/replies.js';
import type { KvStore } from '../../core/store/store.js';
import { interceptWrite, recordWrite } from './recorded-writes.js';
import {
  culpritOf,
  type EntryVerdicts,
  NOT_APPLIED,
  PARTLY_APPLIED,
  QUARANTINED,
  Verdicts,
  VOID_ENTRY,
} from './verdicts.js';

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
  readonly verdicts = new Verdicts();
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
  /** The part of that entry which is being applied, or undefined if it could not be skipped. */
  private part: EntryPart | undefined;
  /** The write at that position, and the key that the store had looked up before it. */
  private write: LoggedWrite | undefined;
  private keyBefore: Uint8Array | undefined;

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
    this.pending = this.part = this.write = this.keyBefore = undefined;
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

  /** Returns what the exception of `work` or `apply` has interrupted, or undefined if that cannot be made void. */
  failedWrite(): FailedWrite | undefined {
    const index = this.applied + 1;
    const verdicts = this.verdicts.of(index);
    if (this.part === undefined) return undefined;
    const [part, culprit] = this.blame(this.part, verdicts);
    return { id: `${index}.${part}.${verdicts?.on(part).length ?? 0}`, index, part, culprit };
  }

  /** Returns to the state before the first entry. */
  discard(): void {
    this.pending = this.part = this.write = this.keyBefore = undefined;
    this.applied = this.appliedEntryTerm = 0;
    this.dictionaries = NO_DICTIONARIES;
    this.store.discard();
  }

  /** What fails in spite of a verdict is blamed on something wider. */
  private blame(part: EntryPart, verdicts: EntryVerdicts | undefined): readonly [EntryPart, Culprit] {
    const { store, write } = this;
    if (part === 'maintenance' ? verdicts?.on(part)[0] === undefined : store.isMaintaining && !store.pausesMaintenance)
      return ['maintenance', 'maintenance'];
    const deletedKey = this.pending?.deletes?.key;
    if (part === 'deletes' && deletedKey !== undefined) return [part, [copyBytes(deletedKey)]];
    if (typeof part !== 'number' || write === undefined) return ['entry', 'writes'];
    const { lastKey } = store;
    const isNew = lastKey !== this.keyBefore && lastKey.length > 0 && verdicts?.omittedFrom(part)?.(lastKey) !== true;
    return [part, culpritOf(write, isNew ? lastKey : undefined)];
  }

  private begin(entry: Entry): PendingEntry {
    assert(entry.index === this.applied + 1, 'entries are applied in order, without gaps');
    if (this.pending !== undefined) return this.pending;
    const verdicts = this.verdicts.of(entry.index);
    this.part = 'maintenance';
    if (entry.term !== this.appliedEntryTerm) this.store.dropUploads(verdicts?.on('maintenance')[0] !== undefined);
    this.part = undefined;
    return (this.pending = this.decide(entry, verdicts));
  }

  private decide(entry: Entry, verdicts: EntryVerdicts | undefined): PendingEntry {
    switch (entry.type === 'normal' ? entry.data[0] : undefined) {
      case ENTRY_KIND.writes:
        return verdicts?.on('entry')[0] === undefined ? this.decideWrites(entry, verdicts) : { replies: VOID_ENTRY };
      case ENTRY_KIND.members: {
        const command = decodeMemberCommand(entry.data);
        if (command.type === 'found')
          this.store.onFounded(command.clusterId, versionOriginOf(command.clusterId, command.version));
        return { replies: [] };
      }
      case ENTRY_KIND.dictionaries:
        this.applyDictionaries(applyDictionaryCommand(this.dictionaries, decodeDictionaryCommand(entry.data)));
        return { replies: [] };
      default:
        return { replies: [] };
    }
  }

  private decideWrites({ index, data }: Entry, verdicts: EntryVerdicts | undefined): PendingEntry {
    const { store } = this;
    this.part = 'entry';
    const {
      timeMs,
      clockOffsetMs = 0,
      pausedSinceMs,
      pausesMaintenance = false,
      memoryRules,
      readMarks,
      awaitedKeys,
      writes,
      completions,
    } = decodeWriteBatch(data);
    awaitedKeys?.forEach(this.onAwaitedKey);
    if (memoryRules !== undefined) store.setMemoryRules(memoryRules);
    this.part = 'maintenance';
    store.pausesMaintenance = pausesMaintenance || verdicts?.pausesMaintenance === true;
    if (!store.pausesMaintenance) store.applyReadMarks(readMarks);
    store.clockOffsetMs = clockOffsetMs;
    store.expiryPause = pauseAt(pausedSinceMs, timeMs);
    store.advanceTime(timeMs);
    let deletes: LastDeletes | undefined;
    const apply = (write: LoggedWrite, writeIndex: number): WriteReply | undefined => {
      if (verdicts?.isQuarantined(write, writeIndex) === true) return QUARANTINED;
      if (verdicts !== undefined && write.type === 'step')
        return this.applyStep(write, verdicts.omittedFrom(writeIndex));
      if (write.type !== 'transaction' || write.atIndex === undefined) return store.apply(write);
      if (write.atIndex !== index || writeIndex > 0) return { type: 'transaction', replies: null };
      assert(
        write.lastDeletes === undefined || writes.length === 1,
        'the final deletes of an entry are its last writes',
      );
      const reply = store.apply(write);
      const isDone = reply.type === 'transaction' && reply.replies !== null;
      if (isDone && write.lastDeletes !== undefined)
        deletes = new LastDeletes(write.lastDeletes, verdicts?.omittedFrom('deletes'));
      return reply;
    };
    const replies = writes.map((write, writeIndex) => {
      if (verdicts?.isVoid(write, writeIndex) === true) return NOT_APPLIED;
      this.part = writeIndex;
      this.write = write;
      this.keyBefore = store.lastKey;
      const own = completions?.[writeIndex];
      const intercepted = own && interceptWrite(store, write, own);
      if (intercepted !== undefined) return intercepted;
      const reply = apply(write, writeIndex);
      if (own !== undefined) recordWrite(store, own, reply);
      return reply;
    });
    this.part = 'deletes';
    if (deletes !== undefined && verdicts?.omittedFrom('deletes') !== undefined) replies[0] = PARTLY_APPLIED;
    return { replies, deletes, needsPause: writes[0]?.type === 'step' || writes[0]?.type === 'stage' };
  }

  private applyStep(
    step: Extract<LoggedWrite, { readonly type: 'step' }>,
    drops: ((key: Uint8Array) => boolean) | undefined,
  ): WriteReply | undefined {
    if (drops === undefined) return this.store.apply(step);
    this.store.apply({ ...step, drops });
    return PARTLY_APPLIED;
  }

  private applyDictionaries(dictionaries: Dictionaries): void {
    this.dictionaries = dictionaries;
    this.store.setDictionaries(dictionaries.open, new Set(dictionaries.list.map(({ number }) => number)));
  }
}
