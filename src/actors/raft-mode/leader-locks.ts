/**
 * Holds the locks of the staged programs that a leader runs. They only spare those programs restarts: what makes a batch
 * valid is that no write to its keys has been applied meanwhile (docs/internals/staged-batches.md, I51).
 */
import { toLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import { databaseOf, type DatabaseSet, hasDatabaseOf, setOfDatabase } from '../../protocol/databases.js';
import type { WriteReply } from '../../protocol/replies.js';
import type { WriteRequest } from '../../protocol/requests.js';
import { type LoggedBatches, usesKey } from '../../core/store/staged/logged-batches.js';

/** The locks of one program. They outlast its attempts, so that the writes in flight can restart it only so often. */
export interface LockHolder {
  /** A lower number is older. */
  readonly serial: number;
  /** The keys in Latin-1. */
  names: LargeMap<true>;
  /** The databases of those keys, and those that it locks whole. */
  usedDatabases: DatabaseSet;
  lockedDatabases: DatabaseSet;
  /** The locked databases that the current attempt may have read. */
  readDatabases: DatabaseSet;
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
      usedDatabases: 0,
      lockedDatabases: 0,
      readDatabases: 0,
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
    if (this.isEmpty) return false;
    const name = toLatin1(key);
    for (const holder of this.holders) if (locks(holder, key, name)) return true;
    return this.batches.isLocked(key);
  }

  /** Locks the key by wound-wait. Returns false if the program must wait. */
  tryLock(holder: LockHolder, key: Uint8Array): boolean {
    if (this.batches.isLocked(key)) return false;
    const name = toLatin1(key);
    for (const other of this.holders)
      if (other !== holder && locks(other, key, name) && !tryWound(holder, other)) return false;
    holder.names.set(name, true);
    holder.usedDatabases |= setOfDatabase(databaseOf(key));
    return true;
  }

  /** Works like `tryLock`. While the program waits only for batches, the lock already keeps new ones out (I190 b). */
  tryLockDatabases(holder: LockHolder, databases: DatabaseSet): boolean {
    const uses = ({ usedDatabases }: Pick<LockHolder, 'usedDatabases'>): boolean => (usedDatabases & databases) !== 0;
    const others = [...this.holders].filter((other) => other !== holder && uses(other));
    if (others.some((other) => other.serial < holder.serial && other.batch === undefined)) return false;
    holder.usedDatabases |= databases;
    holder.lockedDatabases |= databases;
    const remaining = others.filter((other) => !tryWound(holder, other));
    return remaining.length === 0 && ![...this.batches.all.values()].some(uses);
  }

  onApplied(write: WriteRequest, reply: WriteReply): void {
    if (this.holders.size === 0 || reply.type === 'rejected') return;
    for (const holder of this.holders) {
      const wasRead = (key: Uint8Array): boolean =>
        holder.names.has(toLatin1(key)) || hasDatabaseOf(holder.readDatabases, key);
      holder.isInvalidated ||= usesKey(write, wasRead);
    }
  }
}

function locks({ names, lockedDatabases }: LockHolder, key: Uint8Array, name: string): boolean {
  return names.has(name) || hasDatabaseOf(lockedDatabases, key);
}

/** Takes all locks from `other` if it is younger and has staged nothing. */
function tryWound(holder: LockHolder, other: LockHolder): boolean {
  if (other.serial < holder.serial || other.batch !== undefined) return false;
  other.isWounded = true;
  other.names = new LargeMap();
  other.usedDatabases = other.lockedDatabases = 0;
  return true;
}
