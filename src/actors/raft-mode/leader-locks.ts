/**
 * Holds the locks of the staged programs that a leader runs. They only spare those programs restarts: what makes a batch
 * valid is that no write to its keys has been applied meanwhile (docs/internals/staged-batches.md, I51).
 */
import { toLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import type { WriteReply } from '../../protocol/replies.js';
import type { WriteRequest } from '../../protocol/requests.js';
import { type LoggedBatches, usesKey } from '../../core/store/staged/logged-batches.js';

/** The locks of one program. They outlast its attempts, so that the writes in flight can restart it only so often. */
export interface LockHolder {
  /** A lower number is older. */
  readonly serial: number;
  /** The keys in Latin-1. */
  names: LargeMap<true>;
  /** Whether a write to one of them has been applied during the current attempt. */
  isInvalidated: boolean;
  /** Whether an older program has taken its locks during the current attempt. */
  isWounded: boolean;
  /** The id of its batch, once that is being staged. It is not wounded from then on. */
  batch: string | undefined;
}

export class LeaderLocks {
  /** Callers only read it. */
  readonly holders = new Set<LockHolder>();
  private readonly batches: LoggedBatches;
  private lastSerial = 0;

  constructor(batches: LoggedBatches) {
    this.batches = batches;
  }

  get isEmpty(): boolean {
    return this.holders.size === 0 && this.batches.isEmpty;
  }

  open(): LockHolder {
    const holder = {
      serial: ++this.lastSerial,
      names: new LargeMap<true>(),
      isInvalidated: false,
      isWounded: false,
      batch: undefined,
    };
    this.holders.add(holder);
    return holder;
  }

  release(holder: LockHolder): void {
    this.holders.delete(holder);
  }

  isLocked(key: Uint8Array): boolean {
    return !this.isEmpty && (this.holderOf(toLatin1(key)) !== undefined || this.batches.isLocked(key));
  }

  /** Locks the key by wound-wait. Returns false if the program must wait. */
  tryLock(holder: LockHolder, key: Uint8Array): boolean {
    if (this.batches.isLocked(key)) return false;
    const name = toLatin1(key);
    const other = this.holderOf(name) ?? holder;
    if (other !== holder) {
      if (other.serial < holder.serial || other.batch !== undefined) return false;
      other.isWounded = true;
      other.names = new LargeMap();
    }
    holder.names.set(name, true);
    return true;
  }

  onApplied(write: WriteRequest, reply: WriteReply): void {
    if (this.holders.size === 0 || reply.type === 'rejected') return;
    for (const holder of this.holders)
      holder.isInvalidated ||= usesKey(write, (key) => holder.names.has(toLatin1(key)));
  }

  private holderOf(name: string): LockHolder | undefined {
    for (const holder of this.holders) if (holder.names.has(name)) return holder;
    return undefined;
  }
}
