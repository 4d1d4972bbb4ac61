/**
 * The two ends of a memory grant (docs/internals/storage.md). A member keeps memory free for its primary, which may send
 * entries of that cost without asking (entry-codec.ts). A grant is a point on the log's cumulative cost scale. Messages
 * state it relative to an index, because the scales of two logs have different origins.
 *
 * I110: a primary never counts on more than its member keeps free. The member therefore only reports a surplus. The
 * primary lowers its own end first, and then ignores the grants that were issued before its return arrived.
 */
import type { AppendReply, GrantReturn } from '../messages.js';
import type { PartitionLog } from '../partition-log.js';
import type { NodeMemory } from './node-memory.js';

type CostScale = Pick<PartitionLog, 'firstIndex' | 'lastIndex' | 'costAt'>;
type GrantReply = Pick<AppendReply, 'index' | 'freeBytes' | 'surplusBytes' | 'returnSerial'>;

/**
 * The member's end. In a new epoch, another primary may resend entries that the previous one was granted memory for but
 * did not deliver to every member. A grant therefore outlives its epoch until it is renewed, and may shrink then.
 */
export class MemoryGrant {
  /** The serial of the last return, which never falls. Read-only for other classes. */
  returnSerial = 0;
  private readonly memory: NodeMemory;
  /** The cumulative log cost up to which entries may be sent. */
  private limit = 0;
  private mayShrink = true;
  /** `NodeMemory.limitReductions` at the last renewal. A grant from a higher limit could fill the node by itself. */
  private limitReductions = 0;

  constructor(memory: NodeMemory) {
    this.memory = memory;
  }

  /** Returns the unused part of the grant. */
  outstanding(log: CostScale): number {
    if (this.limitReductions !== this.memory.limitReductions) return 0;
    return Math.max(0, this.limit - log.costAt(log.lastIndex));
  }

  /** Returns the part of that which this node wants back. */
  surplusBytes(log: CostScale): number {
    const { isLimited, usualGrantBytes } = this.memory;
    return isLimited ? Math.max(0, Math.floor(this.outstanding(log) - usualGrantBytes)) : 0;
  }

  onNewEpoch(): void {
    this.mayShrink = true;
  }

  /** @param index The end of the matched Append that carries the return. */
  onReturn(log: CostScale, index: number, { serial, keptBytes }: GrantReturn): void {
    // A repetition must not take back what has been granted since.
    if (serial <= this.returnSerial) return;
    this.returnSerial = serial;
    this.limit = Math.min(this.limit, log.costAt(index) + keptBytes);
  }

  /**
   * Renews the grant and returns what the entries after `index` may cost.
   * @param requestedBytes The amount that the primary needs in one piece, if that exceeds its usual grant.
   */
  renew(log: CostScale, index: number, requestedBytes: number): number {
    if (!this.memory.isLimited) return Number.MAX_SAFE_INTEGER;
    const outstanding = this.outstanding(log);
    const granted = this.memory.grantableBytes(requestedBytes, outstanding);
    this.limit = log.costAt(log.lastIndex) + (this.mayShrink ? granted : Math.max(granted, outstanding));
    this.mayShrink = false;
    this.limitReductions = this.memory.limitReductions;
    return Math.max(0, Math.floor(this.limit - log.costAt(index)));
  }
}

/** The primary's end, for one member and one epoch. */
export class HeldGrant {
  /** The cumulative log cost up to which entries may be sent. */
  private limit = 0;
  private surplusBytes = 0;
  /** The serial of the last return. A new primary continues from the one that the member reports. */
  private returnSerial = 0;
  private isReturning = false;

  /** Returns the memory that is granted for entries after the last one of `log`. */
  availableBytes(log: CostScale): number {
    if (this.limit >= Number.MAX_SAFE_INTEGER) return Infinity;
    return this.limit - log.costAt(log.lastIndex);
  }

  revoke(): void {
    this.limit = this.surplusBytes = 0;
  }

  /** @param mayShrink Whether a memory limit has been lowered, which the member may learn later than this node. */
  onReply(log: CostScale, reply: GrantReply, mayShrink: boolean): void {
    const { index, freeBytes, surplusBytes = 0, returnSerial = 0 } = reply;
    // A late reply for a dropped index is older than what the member has reported since.
    if (index < log.firstIndex - 1) return;
    this.isReturning = returnSerial < this.returnSerial;
    if (this.isReturning) return;
    this.returnSerial = returnSerial;
    this.surplusBytes = surplusBytes;
    if (mayShrink || this.limit >= Number.MAX_SAFE_INTEGER) this.limit = 0;
    this.limit = Math.max(this.limit, log.costAt(index) + freeBytes);
  }

  /** Gives up the reported surplus, unless less than `neededBytes` would remain. Returns whether it has. */
  tryReturn(log: CostScale, neededBytes: number): boolean {
    if (this.surplusBytes === 0 || this.availableBytes(log) - this.surplusBytes < neededBytes) return false;
    this.limit -= this.surplusBytes;
    this.surplusBytes = 0;
    this.returnSerial++;
    this.isReturning = true;
    return true;
  }

  /** Returns what an Append that ends at `index` must carry. A return is repeated until a reply confirms it. */
  pendingReturn(log: CostScale, index: number): GrantReturn | undefined {
    if (!this.isReturning) return undefined;
    const keptBytes = Math.min(Math.max(0, Math.ceil(this.limit - log.costAt(index))), Number.MAX_SAFE_INTEGER);
    return { serial: this.returnSerial, keptBytes };
  }
}
