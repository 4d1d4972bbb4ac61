/**
 * Holds the key locks of one partition. Deadlocks are prevented by wound-wait (Rosenkrantz, Stearns, Lewis, "System level
 * concurrency control for distributed database systems", 1978): an older transaction takes the locks of a younger one
 * that is not prepared, and otherwise waits.
 */
import { toLatin1 } from '../../../base/bytes.js';
import { type DatabaseSet, hasDatabaseOf } from '../../../protocol/databases.js';
import type { SeenKey } from '../../../protocol/requests.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { BatchLockset } from './batch-lockset.js';
import type { LockMode } from './messages.js';
import type { Intent } from './records.js';

export interface Contender {
  readonly id: string;
  /** The wall-clock time of the transaction's first attempt. */
  readonly ageMs: number;
}

export interface LockedKey extends SeenKey {
  /** The partition's `lastChangeOf` at the time, which reveals that a missing key has been created and deleted. */
  readonly changeIndex: number;
}

/** One attempt of a transaction at this partition. */
export interface Lockset extends Contender {
  readonly serial: number;
  readonly mode: LockMode;
  readonly homeKey: Uint8Array;
  /** The keys by their names in Latin-1, as they were when locked. */
  readonly keys: Map<string, LockedKey>;
  /** Set for a staged batch, whose locked keys are kept in this object instead of `keys`. */
  readonly batch: BatchLockset | undefined;
  /** Set once the transaction is prepared. Only its outcome then ends the lockset. */
  intent: Intent | undefined;
  /** When to ask the home partition whether the attempt still runs, on the monotonic clock. */
  queryAtMs: number;
  waiters: Waiter[];
  /** When it was first found to have waiters, on the monotonic clock. */
  contendedAtMs: number | undefined;
}

export interface Waiter {
  /** 0 for a request within one partition, which goes first because it takes no locks. */
  readonly ageMs: number;
  readonly request: Pick<PendingRequest, 'settled' | 'onLockWait'>;
  readonly resume: () => void;
}

export function isOlder(a: Contender, b: Contender): boolean {
  return a.ageMs === b.ageMs ? a.id < b.id : a.ageMs < b.ageMs;
}

export class LockTable {
  /** The locksets by id. Callers only read it. */
  readonly locksets = new Map<string, Lockset>();
  /** The serial of the newest lockset. */
  lastSerial = 0;
  private readonly holders = new Map<string, Lockset>();
  private batches: readonly Lockset[] = [];
  private released: Waiter[] = [];
  private isWaking = false;

  get isEmpty(): boolean {
    return this.holders.size + this.batches.length === 0;
  }

  open(
    { id, ageMs, mode, homeKey }: Pick<Lockset, 'id' | 'ageMs' | 'mode' | 'homeKey'>,
    batch?: BatchLockset,
  ): Lockset {
    const serial = ++this.lastSerial;
    const lockset = {
      id,
      ageMs,
      mode,
      homeKey,
      serial,
      keys: new Map(),
      batch,
      intent: undefined,
      queryAtMs: 0,
      waiters: [],
      contendedAtMs: undefined,
    };
    this.locksets.set(id, lockset);
    if (batch !== undefined) this.batches = [...this.batches, lockset];
    return lockset;
  }

  add(lockset: Lockset, locked: LockedKey): void {
    const name = toLatin1(locked.key);
    lockset.keys.set(name, locked);
    if (lockset.mode !== 'mark') this.holders.set(name, lockset);
  }

  /** Returns the lockset that excludes an access to the key. */
  blockerOf(key: Uint8Array, onlyReads: boolean): Lockset | undefined {
    if (this.isEmpty) return undefined;
    const holder =
      this.holderOf(key) ?? this.batches.find(({ batch }) => hasDatabaseOf(batch?.lockedDatabases ?? 0, key));
    return onlyReads && holder?.mode === 'read' ? undefined : holder;
  }

  /** Returns the lockset that names the key. A lock on its database does not prevent eviction (I190 d). */
  holderOf(key: Uint8Array): Lockset | undefined {
    if (this.isEmpty) return undefined;
    const name = toLatin1(key);
    return this.holders.get(name) ?? this.batches.find(({ batch }) => batch?.locks(name));
  }

  /** Returns the locksets that have a key of these databases, or one of them whole. */
  locksetsIn(databases: DatabaseSet): readonly Lockset[] {
    return [...this.locksets.values()].filter(
      ({ keys, batch }) =>
        batch?.locksIn(databases) ?? [...keys.values()].some(({ key }) => hasDatabaseOf(databases, key)),
    );
  }

  /** Ends a lockset. Its waiters resume with the next `wake`. */
  release(lockset: Lockset): void {
    if (this.locksets.get(lockset.id) !== lockset) return;
    this.locksets.delete(lockset.id);
    if (lockset.batch !== undefined) this.batches = this.batches.filter((each) => each !== lockset);
    if (lockset.mode !== 'mark') for (const name of lockset.keys.keys()) this.holders.delete(name);
    this.releaseWaiters(lockset);
  }

  releaseWaiters(lockset: Lockset): void {
    for (const waiter of lockset.waiters.splice(0)) this.released.push(waiter);
  }

  /** Resumes the waiters of released locksets, the oldest first. */
  wake(): void {
    if (this.isWaking) return;
    this.isWaking = true;
    let waiters: Waiter[] = [];
    let next = 0;
    try {
      while (this.released.length > 0) {
        waiters = this.released.sort((a, b) => a.ageMs - b.ageMs);
        this.released = [];
        for (next = 0; next < waiters.length;) waiters[next++]!.resume();
      }
    } finally {
      // After an internal error, the remaining waiters resume with the next call.
      if (next < waiters.length) this.released = waiters.slice(next).concat(this.released);
      this.isWaking = false;
    }
  }
}
