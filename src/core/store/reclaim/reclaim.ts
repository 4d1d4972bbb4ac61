/**
 * This module incrementally frees memory in a store that shares it with others (ecc mode), cheapest method first. It
 * removes expired values, cleans segments, evicts values according to the policy, and finally moves records down from
 * the highest segments and out of open segments that are much too large. When memory is needed by other members, which
 * hold this store's parity and regain memory only in whole stripes, the highest segments come before evictions, which
 * then free space below them.
 *
 * An acting primary has dropped the bytes of the segments that it has folded. The segment that it would process next is
 * fetched for it: `segmentToFetch` names it, and `stepIn` does the work. That is worth its cost only if the release
 * frees memory at this very node (`MemoryLimiter.frees`).
 */
import { assertNever } from '../../../base/assert.js';
import type { SegmentTable } from '../segments/segment-table.js';
import type { Cleaner } from './cleaner.js';
import type { EvictionPolicy } from './eviction-policy.js';
import type { Evictor } from './evictor.js';
import type { Expirer } from './expirer.js';
import type { MemoryLimiter } from './memory-limiter.js';
import type { SpaceAllocator } from './space-allocator.js';

/** The dead share of a segment that is worth cleaning if nothing can be evicted. */
const MIN_RECLAIM_SHARE = 1 / 32;
/** The lowest such share while the few evictable values would otherwise go without freeing anything. */
const MIN_EVICTING_SHARE = 1 / 64;
/**
 * The dead bytes that a store tolerates per evictable byte, because evicting is cheaper than moving nearly everything.
 * `ttl` tolerates fewer, because its evictions are scattered and always leave that many.
 */
const DEAD_PER_EVICTABLE: Readonly<Record<Exclude<EvictionPolicy, 'noeviction'>, number>> = {
  lru: 1 / 8,
  'volatile-lru': 1 / 8,
  ttl: 1 / 16,
};
/** The most that a store tolerates while it reuses holes, which makes cleaning cheap. About half as much stays dead. */
export const PLUGGED_DEAD_SHARE = 1 / 16;
/** The share of free segment numbers above which a store compacts its stripes for members that are short of memory. */
export const COMPACTED_GAP_SHARE = 1 / 32;
/**
 * That share while `lru` evicts whole segments. Writes fill their numbers, and eviction empties the highest ones anyway.
 * Compaction would protect new keys before their first use, and put them into the stripes of other writes.
 */
export const EVICTED_GAP_SHARE = 1 / 2;
/** The expiry budget in a segment that was fetched for expiry, which amounts to a pause of a few milliseconds. */
const SEGMENT_BUDGET_BYTES = 512 * 1024;

/**
 * Returns the share of dead bytes that is not worth cleaning, even if memory is short. It is proportional to what the
 * policy may evict, so that only a fixed part of that is evicted before cleaning turns it into free memory.
 * @param evictableShare See `Reclaim.evictableShare`.
 */
export function toleratedDeadShare(policy: EvictionPolicy, evictableShare: number): number {
  if (policy === 'noeviction' || evictableShare === 0) return MIN_RECLAIM_SHARE;
  return Math.max(MIN_EVICTING_SHARE, DEAD_PER_EVICTABLE[policy] * evictableShare);
}

/** A non-local segment and the purpose for which it is needed. */
export interface NeededSegment {
  readonly number: number;
  readonly for: 'expiry' | 'eviction' | 'emptying';
}

/** Describes which node is short of memory, and what else can free some. */
export interface ReclaimOptions {
  /** Whether no other partition of this node can free memory. */
  readonly isLastResort?: boolean;
  /** Whether the shortage is at the holders of this store's parity rather than at this node. */
  readonly isForMembers?: boolean;
  /** Whether eviction is ruled out, because other values must go first or enough bytes are dead. */
  readonly onlyCleans?: boolean;
  /** Whether the store lacks segment numbers rather than memory, so that moving records to other numbers gains nothing. */
  readonly isForNumbers?: boolean;
}

export interface ReclaimDeps {
  readonly table: Pick<SegmentTable, 'liveBytes' | 'writtenBytes' | 'sealed' | 'count'>;
  readonly limiter: MemoryLimiter;
  readonly cleaner: Cleaner;
  readonly expirer: Expirer;
  readonly evictor: Evictor;
  readonly allocator: SpaceAllocator;
}

export class Reclaim {
  private readonly deps: ReclaimDeps;

  constructor(deps: ReclaimDeps) {
    this.deps = deps;
  }

  /** Does about `budgetBytes` of work on local segments. Returns false if that gains nothing. */
  step(
    nowMs: number,
    budgetBytes: number,
    { isLastResort = false, isForMembers = false, onlyCleans = false, isForNumbers = false }: ReclaimOptions,
  ): boolean {
    const { table, limiter, cleaner, expirer, allocator } = this.deps;
    if (expirer.step(nowMs, budgetBytes) > 0) return true;
    if (cleaner.reclaim(budgetBytes, this.minDeadShare, isForMembers)) return true;
    // I151 a: the caller fetches those segments instead.
    if (onlyCleans || cleaner.hasDeferredRemote(this.minDeadShare)) return false;
    const mayCompact = limiter.waitingShare === 0 || cleaner.needsCompaction(EVICTED_GAP_SHARE * table.count);
    if (isForMembers && mayCompact && cleaner.compact(budgetBytes)) return true;
    // Few evictable values are spread over many segments, and a whole budget of them would be most of them.
    const evictedBytes = budgetBytes * Math.max(this.evictableShare, MIN_RECLAIM_SHARE);
    if (allocator.evictBytes(evictedBytes, isLastResort) > 0 || limiter.isReleasing) return true;
    // I151 d: nothing is refused while a segment waits.
    const waiting = this.keepsEmptySegments ? table.sealed.coldest(({ liveBytes }) => liveBytes === 0) : undefined;
    if (waiting !== undefined && cleaner.empty(waiting.number)) return true;
    return !isForNumbers && (cleaner.compact(budgetBytes) || cleaner.vacateOpen(budgetBytes));
  }

  /**
   * Returns the non-local segment that would be processed next. Call it, under the same terms, when `step` gains
   * nothing.
   * @param mayEmpty Whether there is space to move records to.
   */
  segmentToFetch(nowMs: number, isLastResort: boolean, mayEmpty: boolean): NeededSegment | undefined {
    const { limiter, cleaner, expirer, evictor } = this.deps;
    const expired = expirer.segmentToFetch(nowMs, (number) => limiter.frees(number));
    if (expired !== 0) return { number: expired, for: 'expiry' };
    const dead = mayEmpty ? cleaner.worstRemote(this.minDeadShare) : 0;
    if (dead !== 0) return { number: dead, for: 'emptying' };
    const evictable = evictor.segmentToFetch(isLastResort);
    if (evictable !== 0) return { number: evictable, for: 'eviction' };
    const high = mayEmpty ? cleaner.remoteCompactionVictim : 0;
    return high === 0 ? undefined : { number: high, for: 'emptying' };
  }

  /** Does the work that the segment was fetched for, if it is local. */
  stepIn(wanted: NeededSegment, nowMs: number): void {
    const { cleaner, expirer, evictor } = this.deps;
    switch (wanted.for) {
      case 'expiry':
        expirer.step(nowMs, SEGMENT_BUDGET_BYTES);
        return;
      case 'eviction':
        evictor.evictFrom(wanted.number);
        return;
      case 'emptying':
        cleaner.empty(wanted.number);
        return;
      default:
        assertNever(wanted.for, 'wanted segment');
    }
  }

  /** Whether eviction comes before the release of empty segments, which can then wait for their stripes (I151 d). */
  get keepsEmptySegments(): boolean {
    const { table, evictor } = this.deps;
    if (table.writtenBytes - table.liveBytes >= table.writtenBytes * evictor.waits.deadShare) return false;
    // Where most keys are exempt, the waiting segments would displace all others.
    const coldest = table.sealed.coldest(({ liveBytes }) => liveBytes > 0);
    return coldest !== undefined && !evictor.exempt.has(coldest);
  }

  /** See `toleratedDeadShare`. */
  get minDeadShare(): number {
    const { policy, mayPlug } = this.deps.limiter;
    return Math.min(toleratedDeadShare(policy, this.evictableShare), mayPlug ? PLUGGED_DEAD_SHARE : 1);
  }

  /** The share of dead bytes that stays even if memory is short, because they wait or are not worth cleaning. */
  get keptDeadShare(): number {
    return Math.max(this.minDeadShare, this.deps.evictor.waits.deadShare);
  }

  /** The share of the live bytes that a policy other than `noeviction` may evict. */
  private get evictableShare(): number {
    const { allocator, table } = this.deps;
    return 1 - allocator.keptBytes / Math.max(1, table.liveBytes);
  }
}
