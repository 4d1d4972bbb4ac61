/**
 * This module reports one store's changes to its node's watch table (key-watch.ts). A key's watchers are notified
 * immediately that it has changed, and then read it like any client. Events are buffered here until the log entry that
 * caused them is committed, and only the node that decided that entry publishes them. Each event is therefore published
 * at most once, and never for a change that a later primary lacks (docs/internals/replication.md, I25).
 */
import { copyBytes } from '../../base/bytes.js';
import type { RemoveReason } from '../segments/location-commands.js';
import type { KeyEvent, KvReply, KvRequest } from '../requests.js';
import { eventsOf } from './key-events.js';
import type { KeyWatch } from './key-watch.js';
import { areOver, NO_INVALIDATIONS, type Invalidation } from './invalidations.js';

/**
 * The cached copies that clients hold of a store's keys, where replies wait for their invalidation, as in ecc mode
 * (invalidations.ts).
 */
export interface KeptCopies {
  readonly isEmpty: boolean;
  /**
   * @param key The changed key, or undefined if any key may have changed.
   * @param others The invalidations that the key's watchers have started.
   */
  onChanged(key: Uint8Array | undefined, others: readonly Invalidation[]): void;
  /** Returns the invalidations that must complete before anything about these keys is revealed. */
  recallsOf(keys: readonly { readonly key: Uint8Array }[]): readonly Invalidation[];
}

interface Decided {
  readonly index: number;
  readonly events: readonly KeyEvent[];
  readonly recalls: readonly Invalidation[];
}

export class KeyEventBuffer {
  readonly watch: KeyWatch;
  private readonly copies: KeptCopies | undefined;
  /** The events of the change being decided. */
  private fresh: KeyEvent[] = [];
  /** The decided events in ascending index order. */
  private readonly decided: Decided[] = [];

  constructor(watch: KeyWatch, copies?: KeptCopies) {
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
    if (!this.isWanted) return;
    this.onChanged(key);
    if (isNew) this.note({ of: 'n', name: 'new', key });
  }

  onEnded(key: Uint8Array, reason: RemoveReason): void {
    this.onChanged(key);
    if (reason === 'expire') this.note({ of: 'x', name: 'expired', key });
    else if (reason === 'evict') this.note({ of: 'e', name: 'evicted', key });
  }

  /** Reports that a request has been executed or refused. */
  onWrite(request: KvRequest, reply: KvReply, nowMs: number): void {
    if (!this.watch.wantsEvents) return;
    const isDone = reply.type === 'transaction' && reply.replies !== null;
    const ofScript = isDone && request.type === 'transaction' ? request.events : undefined;
    for (const event of ofScript ?? eventsOf(request, reply, nowMs)) this.note(event);
  }

  /** Records that the events since the last call are in the log up to `index`. */
  onLogged(index: number): void {
    if (this.fresh.length === 0) return;
    const recalls = this.fresh.flatMap((event) => this.copies?.recallsOf([event]) ?? NO_INVALIDATIONS);
    this.decided.push({ index, events: this.fresh, recalls });
    this.fresh = [];
  }

  onCommitted(index: number): void {
    if (this.decided.length === 0) return;
    const first = this.decided.findIndex((each) => each.index > index || !areOver(each.recalls));
    const count = first < 0 ? this.decided.length : first;
    for (const { events } of this.decided.splice(0, count)) for (const event of events) this.watch.tell(event);
  }

  /**
   * Reports an applied entry in raft mode, where applied entries are committed.
   * @param isOwn Whether this process proposed the entry.
   */
  onApplied(isOwn: boolean): void {
    if (this.fresh.length === 0) return;
    const events = this.fresh;
    this.fresh = [];
    if (isOwn) for (const event of events) this.watch.tell(event);
  }

  private onChanged(key: Uint8Array): void {
    const recalls = this.watch.onChanged(key);
    this.copies?.onChanged(key, recalls);
  }

  private note(event: KeyEvent): void {
    if (this.watch.wants(event.of)) this.fresh.push({ ...event, key: copyBytes(event.key) });
  }
}
