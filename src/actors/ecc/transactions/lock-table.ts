/**
 * Holds the key locks of one partition. Deadlocks are prevented by wound-wait (Rosenkrantz, Stearns, Lewis, "System level
 * concurrency control for distributed database systems", 1978): an older transaction takes the locks of a younger one
 * that is not prepared, and otherwise waits.
 */
import { toLatin1 } from '../../../base/bytes.js';
import type { SeenKey } from '../../../core/store/requests.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { BatchGrant } from './batch-grant.js';
import type { LockMode } from './messages.js';
import type { Intent } from './records.js';

export interface Contender {
  readonly id: string;
  /** The wall-clock time of the transaction's first attempt. */
  readonly ageMs: number;
}

export interface GrantedKey extends SeenKey {
  /** The partition's `lastChangeOf` at the time, which reveals that a missing key has been created and deleted. */
  readonly changeIndex: number;
}

/** One attempt of a transaction at this partition. */
export interface Grant extends Contender {
  readonly serial: number;
  readonly mode: LockMode;
  readonly homeKey: Uint8Array;
  /** The keys by their names in Latin-1, as they were when granted. */
  readonly keys: Map<string, GrantedKey>;
  /** Set for a staged batch, whose locked keys are kept in this object instead of `keys`. */
  readonly batch: BatchGrant | undefined;
  /** Set once the transaction is prepared. Only its outcome then ends the grant. */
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
  /** The grants by id. Callers only read it. */
  readonly grants = new Map<string, Grant>();
  /** The serial of the newest grant. */
  lastSerial = 0;
  private readonly holders = new Map<string, Grant>();
  private batches: readonly Grant[] = [];
  private released: Waiter[] = [];
  private isWaking = false;

  get isEmpty(): boolean {
    return this.holders.size + this.batches.length === 0;
  }

  open({ id, ageMs, mode, homeKey }: Pick<Grant, 'id' | 'ageMs' | 'mode' | 'homeKey'>, batch?: BatchGrant): Grant {
    const serial = ++this.lastSerial;
    const grant = {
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
    this.grants.set(id, grant);
    if (batch !== undefined) this.batches = [...this.batches, grant];
    return grant;
  }

  add(grant: Grant, granted: GrantedKey): void {
    const name = toLatin1(granted.key);
    grant.keys.set(name, granted);
    if (grant.mode !== 'mark') this.holders.set(name, grant);
  }

  /** Returns the grant that excludes an access to the key. */
  blockerOf(key: Uint8Array, onlyReads: boolean): Grant | undefined {
    const holder = this.isEmpty ? undefined : this.holderOf(toLatin1(key));
    return onlyReads && holder?.mode === 'read' ? undefined : holder;
  }

  /** Ends a grant. Its waiters resume with the next `wake`. */
  release(grant: Grant): void {
    if (this.grants.get(grant.id) !== grant) return;
    this.grants.delete(grant.id);
    if (grant.batch !== undefined) this.batches = this.batches.filter((each) => each !== grant);
    if (grant.mode !== 'mark') for (const name of grant.keys.keys()) this.holders.delete(name);
    this.releaseWaiters(grant);
  }

  releaseWaiters(grant: Grant): void {
    for (const waiter of grant.waiters.splice(0)) this.released.push(waiter);
  }

  /** Resumes the waiters of released grants, the oldest first. */
  wake(): void {
    if (this.isWaking) return;
    this.isWaking = true;
    while (this.released.length > 0) {
      const waiters = this.released.sort((a, b) => a.ageMs - b.ageMs);
      this.released = [];
      for (const { resume } of waiters) resume();
    }
    this.isWaking = false;
  }

  private holderOf(name: string): Grant | undefined {
    return this.holders.get(name) ?? this.batches.find(({ batch }) => batch?.locks(name));
  }
}
