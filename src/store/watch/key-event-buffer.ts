/**
 * What one store has to say to the table of its node (key-watch.ts). Who watches a key hears at once that it has changed, and reads it as
 * anybody does. Events wait here until the entry of the log is committed that has made them, and only the node that has decided that entry
 * tells them: so each is told at most once, and none of something that a later primary does not have (docs/internals/replication.md, I25).
 */
import { copyBytes } from '../../base/bytes.js';
import type { RemoveReason } from '../segments/location-commands.js';
import type { KeyEvent, KvReply, KvRequest } from '../requests.js';
import { eventsOf } from './key-events.js';
import type { KeyWatch } from './key-watch.js';
import { areOver, NO_INVALIDATIONS, type Invalidation } from './invalidations.js';

/** The copies that others have of the keys of a store, where answers wait for them: in ecc mode (invalidations.ts). */
export interface KeptCopies {
  readonly isEmpty: boolean;
  /** @param key undefined: any. @param others recalls that watchers of the key have begun */
  onChanged(key: Uint8Array | undefined, others: readonly Invalidation[]): void;
  /** What has to be over before anything is told of those keys. */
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
  /** Of the change that is being decided. */
  private fresh: KeyEvent[] = [];
  /** Ascending by index. */
  private readonly decided: Decided[] = [];

  constructor(watch: KeyWatch, copies?: KeptCopies) {
    this.watch = watch;
    this.copies = copies;
  }

  get isWanted(): boolean {
    return !this.watch.isEmpty || this.copies?.isEmpty === false;
  }

  /** Any key may have changed. */
  onAllChanged(): void {
    const recalls = this.watch.onAllChanged();
    this.copies?.onChanged(undefined, recalls);
  }

  /** The key has another value, or another end. Keys are borrowed for the call, here and below. */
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

  /** A request has been carried out, or refused. */
  onWrite(request: KvRequest, reply: KvReply, nowMs: number): void {
    if (!this.watch.wantsEvents) return;
    const isDone = reply.type === 'transaction' && reply.replies !== null;
    const ofScript = isDone && request.type === 'transaction' ? request.events : undefined;
    for (const event of ofScript ?? eventsOf(request, reply, nowMs)) this.note(event);
  }

  /** What has happened since the last call stands in the log up to `index`. */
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

  /** Of raft mode, where what is applied is committed. @param isOwn this process has proposed the entry */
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
