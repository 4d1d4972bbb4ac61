/**
 * This module reports one store's changes to its node's watch table (key-watch.ts). A key's watchers are notified
 * immediately that it has changed, and then read it like any client. Events are buffered here until the log entry that
 * caused them is committed, and only the node that decided that entry publishes them. Each event is therefore published
 * at most once, and never for a change that a later primary lacks (docs/internals/blocking.md, I25).
 */
import { copyBytes, toLatin1 } from '../../../base/bytes.js';
import type { KvReply } from '../../../protocol/replies.js';
import type { KeyEvent, KvRequest } from '../../../protocol/requests.js';
import type { RemoveReason } from '../segments/location-commands.js';
import { areComplete, NO_INVALIDATIONS, type Invalidation } from './invalidations.js';
import { eventsOf } from './key-events.js';
import type { KeyState, KeyWatch } from './key-watch.js';

/**
 * The cached copies that clients hold of a store's keys, where replies wait for their invalidation, as in ecc mode
 * (invalidations.ts).
 */
export interface CachedCopies {
  readonly isEmpty: boolean;
  /**
   * @param key The changed key, or undefined if any key may have changed.
   * @param others The invalidations that the key's watchers have started.
   */
  onChanged(key: Uint8Array | undefined, others: readonly Invalidation[]): void;
  /** Returns the invalidations that must complete before anything about these keys is revealed. */
  invalidationsOf(keys: readonly { readonly key: Uint8Array }[]): readonly Invalidation[];
}

interface Decided {
  readonly index: number;
  readonly events: readonly KeyEvent[];
  readonly recalls: readonly Invalidation[];
}

/** The events after which their key does not exist. */
const REMOVAL_EVENTS: ReadonlySet<string> = new Set(['del', 'expired', 'rename_from', 'move_from']);

export class KeyEventBuffer {
  readonly watch: KeyWatch;
  /** While a prepared transaction writes, the keys in Latin-1 whose change it has already reported. */
  announced: ReadonlySet<string> | undefined;
  private readonly copies: CachedCopies | undefined;
  /** The events of the change being decided. */
  private fresh: KeyEvent[] = [];
  /** The decided events in ascending index order. */
  private readonly decided: Decided[] = [];
  /**
   * Whether each key that the latest entry changed, in Latin-1, exists before the next write that `onWrite` reports. The
   * store makes all changes of an entry before the first write is reported.
   */
  private readonly exists = new Map<string, boolean>();
  /** Whether that entry has been logged, so that further changes belong to the next one. */
  private isLogged = false;

  constructor(watch: KeyWatch, copies?: CachedCopies) {
    this.watch = watch;
    this.copies = copies;
  }

  get isWanted(): boolean {
    return !this.watch.isEmpty || this.copies?.isEmpty === false;
  }

  /** Reports that any key may have changed. */
  onAllChanged(): void {
    const recalls = this.watch.onAllChanged();
    this.copies?.onChanged(undefined, recalls);
  }

  /** Reports that the key has a new value or expiry time. Here and below, keys are borrowed for the call. */
  onPut(key: Uint8Array, isNew: boolean): void {
    this.watch.misses.onWritten(key);
    if (!this.isWanted) return;
    this.onChanged(key, 'present');
    this.observe(key, !isNew);
  }

  onEnded(key: Uint8Array, reason: RemoveReason): void {
    this.onChanged(key, 'absent');
    if (reason === 'expire') this.note({ of: 'x', name: 'expired', key });
    else if (reason === 'evict') this.note({ of: 'e', name: 'evicted', key });
    else this.observe(key, true);
  }

  /** Reports that a request has been executed or refused. */
  onWrite(request: KvRequest, reply: KvReply, nowMs: number): void {
    if (!this.watch.wantsEvents) return;
    const isDone = reply.type === 'transaction' && reply.replies !== null;
    const scriptEvents = isDone && request.type === 'transaction' ? request.events : undefined;
    const events = scriptEvents ?? eventsOf(request, reply, nowMs);
    // A hash that consecutive changes create and delete never reaches the store.
    for (const { name, key } of events)
      if (name === 'del' && !this.exists.has(toLatin1(key))) this.exists.set(toLatin1(key), false);
    for (const event of events) {
      const text = toLatin1(event.key);
      const [existed, removes] = [this.exists.get(text), REMOVAL_EVENTS.has(event.name)];
      this.exists.set(text, !removes);
      // The events of a script are complete.
      if (scriptEvents === undefined && event.name === 'expired' && existed !== true) continue;
      if (scriptEvents === undefined && existed === false && !removes)
        this.note({ of: 'n', name: 'new', key: event.key });
      this.note(event);
    }
  }

  /** Reports the events of a staged batch. */
  onEvents(events: readonly KeyEvent[]): void {
    for (const event of events) this.note(event);
  }

  /** Records that the events since the last call are in the log up to `index`. */
  onLogged(index: number): void {
    if (this.isLogged) this.clearKeys();
    this.isLogged = true;
    if (this.fresh.length === 0) return;
    const recalls = this.fresh.flatMap((event) => this.copies?.invalidationsOf([event]) ?? NO_INVALIDATIONS);
    this.decided.push({ index, events: this.fresh, recalls });
    this.fresh = [];
  }

  onCommitted(index: number): void {
    if (this.decided.length > 0) this.emitThrough(index);
  }

  private emitThrough(index: number): void {
    const first = this.decided.findIndex((each) => each.index > index || !areComplete(each.recalls));
    const count = first < 0 ? this.decided.length : first;
    for (const { events } of this.decided.splice(0, count)) for (const event of events) this.watch.emit(event);
  }

  /**
   * Reports an applied entry in raft mode, where applied entries are committed.
   * @param isOwn Whether this process proposed the entry.
   */
  onApplied(isOwn: boolean): void {
    this.clearKeys();
    if (this.fresh.length === 0) return;
    const events = this.fresh;
    this.fresh = [];
    if (isOwn) for (const event of events) this.watch.emit(event);
  }

  /** Notifies the key's watchers and invalidates its copies. */
  onChanged(key: Uint8Array, state?: KeyState): void {
    const recalls = this.watch.onChanged(key, this.announced?.has(toLatin1(key)), state);
    this.copies?.onChanged(key, recalls);
  }

  /** Records whether a key existed before the entry's first change to it. */
  private observe(key: Uint8Array, existed: boolean): void {
    if (!this.watch.wantsEvents) return;
    if (this.isLogged) this.clearKeys();
    this.isLogged = false;
    const text = toLatin1(key);
    if (!this.exists.has(text)) this.exists.set(text, existed);
  }

  private clearKeys(): void {
    // Clearing allocates, even if the map is empty.
    if (this.exists.size > 0) this.exists.clear();
  }

  private note(event: KeyEvent): void {
    if (this.watch.wants(event.of)) this.fresh.push({ ...event, key: copyBytes(event.key) });
  }
}
