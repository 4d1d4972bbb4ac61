/**
 * Admission control for the writes of one partition. A write passes if all members have enough free memory for its
 * cost. Otherwise it waits while memory is being reclaimed, and is refused, before it has changed anything, if none
 * will be (docs/internals/storage.md).
 *
 * A refusal is based only on reports from every member that were fresh while the write waited; a write that finds stale
 * reports requests new ones. A member that has not reported yet does not count as full: the write waits for it as it
 * would for an acknowledgement.
 * A wait that ends without a known shortage, as when a silent member renews no grant, fails with a retryable error.
 */
import { formatBytes } from '../../../base/amounts.js';
import { concatBytes } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import { blockBytesOf } from '../../../core/store/compression/blocks.js';
import { carriedBytesOf, type MeasureSet } from '../../../core/store/operations/replacements.js';
import { OVERWRITE_RESERVE_SHARE } from '../../../core/store/reclaim/memory-limiter.js';
import { isBulkSet, type KeyWrite } from '../../../protocol/requests.js';
import { costOfWrite, type WriteCost } from '../../../core/store/write-cost.js';
import { tooLargeForFullStore } from '../../data/reserve-refusals.js';

/** How long a member's memory report counts as fresh. */
const REPORT_AGE_MS = 50;
/** A member that has not reported for this long while writes wait is silent, and its memory state is unknown. */
const SILENCE_MS = 1_000;
/**
 * If memory was recently being reclaimed, a write waits this long even though a member reports that it is full.
 * Cleaning on other nodes, for example after deletes, also frees parity on that member.
 */
const SETTLING_MS = 400;
/**
 * A write that has waited this long for eviction may use the slack beyond the second watermark (I213). A node that has
 * much to evict, as one that has just resynced, then slows writers down instead of refusing them.
 */
const EVICTION_LAG_MS = 500;
/** The longest that a write waits for memory, even if more is being freed, since other writes take it. */
const MAX_WAIT_MS = 3_000;
/**
 * The rate at which a busy cluster frees memory. It extends the wait of a large value, so that much is not evicted in
 * vain.
 */
const FREED_BYTES_PER_MS = 2 * 1024;
/** The largest fraction of its timeout that a write waits, so that the sender still learns the reason. */
const MAX_WAIT_SHARE = 0.7;
/** The stored size of a value that is written in pieces is estimated from this many blocks. */
const SAMPLED_BLOCKS = 16;
const DISTANT_PAST_MS = Number.MIN_SAFE_INTEGER;

export interface AdmissionDeps {
  readonly primary: PrimaryPartition;
  /** Returns the largest cost that this node can ever admit for one write. */
  readonly largestWriteBytes: () => number;
  /** Returns the write in the form in which it will be executed. */
  readonly compress: (write: KeyWrite) => KeyWrite;
  /** Called when a write is refused. */
  onRefused(): void;
  /** Called when other members must be queried, or memory must be reclaimed locally. */
  onWaiting(): void;
}

/** The times of a write that may have to wait for memory, on the scheduler's clock. */
export interface WaitTimes {
  /** When the write began to wait. It must be answered within `timeoutMs`. */
  readonly sinceMs: number;
  readonly timeoutMs: number;
  readonly nowMs: number;
  /** When the members were first asked for its memory, if it had waited for other things before. */
  readonly firstWaitAtMs?: number | undefined;
}

export class Admission {
  private readonly deps: AdmissionDeps;
  /** The last time that a write had to wait while no member was full. */
  private lastNotFullAtMs = DISTANT_PAST_MS;
  /** The last time since then that fresh reports showed a full member. */
  private confirmedFullAtMs = DISTANT_PAST_MS;
  /** The fewest live bytes that a write has found since writes were last allowed to grow. */
  private fullAtBytes = Infinity;

  constructor(deps: AdmissionDeps) {
    this.deps = deps;
  }

  /**
   * Returns `now` if the write may execute, an error if it is refused, or its cost if it must wait.
   * @param extraBytes What is logged with the write. One that only frees memory takes that from the reserve.
   */
  admit(
    request: KeyWrite,
    wallMs: number,
    { sinceMs, timeoutMs, nowMs, firstWaitAtMs = sinceMs }: WaitTimes,
    extraBytes = 0,
    knownCost?: WriteCost,
  ): 'now' | WriteCost | DcacheError {
    const { primary } = this.deps;
    const { memory } = primary;
    if (memory.allowanceBytes === Infinity && memory.pressure === 'none') return 'now';
    if (memory.pressure === 'none') this.fullAtBytes = Infinity;
    else this.fullAtBytes = Math.min(this.fullAtBytes, primary.store.partition.table.liveBytes);
    // Nothing is evicted for a batch that can never fit.
    if (knownCost?.totalBytes !== undefined && knownCost.totalBytes > this.deps.largestWriteBytes())
      return this.refuse(knownCost.totalBytes, 'which is more than the limit allows for one transaction', 'write less');
    const own = this.afterReserve(request, knownCost ?? this.costOf(request, wallMs));
    const cost = own.bytes === 0 || extraBytes === 0 ? own : { ...own, bytes: own.bytes + extraBytes };
    const { bytes } = cost;
    if (this.hasSpaceFor(cost, nowMs - firstWaitAtMs)) return 'now';
    // Its sets are sent again one by one, and then find out what still fits (I157 c).
    if (isBulkSet(request) && cost.grows && memory.pressure === 'full') return noSpaceForBulkSet();
    const mayBeStaged = knownCost === undefined && mayUseReserve(request);
    if (bytes > this.deps.largestWriteBytes()) {
      if (mayBeStaged) return tooLargeForFullStore();
      return this.refuse(bytes, 'which is more than the limit allows for one value', 'split it over several keys');
    }
    this.ask(cost, firstWaitAtMs, nowMs);
    const isFull = this.isFull(cost, sinceMs, firstWaitAtMs, nowMs);
    if (!isFull && !this.hasWaitedTooLong(bytes, sinceMs, timeoutMs, nowMs)) return cost;
    if (!isFull && memory.hasDeferredBytes) return lateCleaning();
    if (!isFull && (memory.pressure === 'none' || !memory.isKnownSince(nowMs - SILENCE_MS))) return lateGrant();
    if (mayBeStaged) return tooLargeForFullStore();
    if (memory.addressSpace.isShort) return this.refuseForAddressSpace();
    return this.refuse(
      bytes,
      isFull ? 'and no memory can be reclaimed' : 'and not enough memory was reclaimed in time',
    );
  }

  /**
   * Returns whether a write must keep waiting, based on its previously computed cost. The key is not looked up again:
   * if it lies in a remote segment, its records would be decoded repeatedly, in the very memory that the write waits
   * for.
   */
  keepsWaiting(cost: WriteCost, { sinceMs, timeoutMs, nowMs, firstWaitAtMs = sinceMs }: WaitTimes): boolean {
    if (this.hasSpaceFor(cost, nowMs - firstWaitAtMs)) return false;
    this.ask(cost, firstWaitAtMs, nowMs);
    return (
      !this.isFull(cost, sinceMs, firstWaitAtMs, nowMs) && !this.hasWaitedTooLong(cost.bytes, sinceMs, timeoutMs, nowMs)
    );
  }

  /** Returns whether a write of this cost may grow the data at once, as those of the fast path must. */
  tryAdmitFast(bytes: number): boolean {
    if (!this.hasSpaceFor({ bytes, grows: true }, 0)) return false;
    this.fullAtBytes = Infinity;
    return true;
  }

  /** A write that is about to be refused asks only for fresh reports, since its grant would tie up the slack. */
  private ask({ bytes, grows }: WriteCost, firstWaitAtMs: number, nowMs: number): void {
    const { memory, store } = this.deps.primary;
    const hasStayedFull = memory.pressure === 'full' && this.lastNotFullAtMs < firstWaitAtMs;
    memory.ask(grows && hasStayedFull && store.limiter.policy === 'noeviction' ? 1 : bytes, nowMs);
    this.deps.onWaiting();
  }

  /** Values are compressed on trial only if their growth might get the write refused. */
  private costOf(request: KeyWrite, wallMs: number): WriteCost {
    const { memory, store } = this.deps.primary;
    const cost = costOfWrite(store, request, wallMs);
    if (!cost.grows || memory.pressure === 'none') return cost;
    if (memory.pressure === 'relieving' && this.canRestoreSlack(cost.bytes)) return cost;
    const measured = costOfWrite(store, request, wallMs, this.measure);
    if (measured.lengthens !== false) return measured;
    const fits = this.grownBytesAfter(measured) <= OVERWRITE_RESERVE_SHARE * memory.consumerReserveBytes;
    return fits ? { ...measured, grows: false } : measured;
  }

  private readonly measure: MeasureSet = (set) => {
    const { value, key } = set;
    const { store } = this.deps.primary;
    // A new key grows the data at any size.
    if (store.lookUp(key, store.clockMs) !== 'hit') return value.length;
    const blockBytes = blockBytesOf(store.partition.table.layout.fragmentAboveBytes);
    const sample = value.length > LIMITS.largeValueBytes ? sampleOf(value, blockBytes) : value;
    const stored = this.deps.compress({ ...set, value: sample });
    if (stored.type !== 'set' || stored.isCompressed !== true) return value.length;
    return Math.ceil((carriedBytesOf(stored) * value.length) / sample.length);
  };

  /** Growth that fits the reserve for consumers is admitted like a write that does not grow. */
  private afterReserve(request: KeyWrite, cost: WriteCost): WriteCost {
    if (!mayUseReserve(request)) return cost;
    const fits = this.grownBytesAfter(cost) <= this.deps.primary.memory.consumerReserveBytes;
    return fits ? { bytes: cost.bytes, grows: false } : cost;
  }

  /** Returns how much of the reserve is in use after a write. It is measured, because estimates would drift (I177 c). */
  private grownBytesAfter({ growthBytes = 0 }: WriteCost): number {
    return Math.max(0, this.deps.primary.store.partition.table.liveBytes - this.fullAtBytes) + growthBytes;
  }

  private hasSpaceFor({ bytes, grows }: WriteCost, waitedMs: number): boolean {
    const { memory } = this.deps.primary;
    if (bytes === 0) return true;
    if (bytes > memory.allowanceBytes) return false;
    const { pressure } = memory;
    if (!grows || pressure === 'none') return true;
    return (
      pressure === 'relieving' && (waitedMs >= EVICTION_LAG_MS || memory.isSlackLent) && this.canRestoreSlack(bytes)
    );
  }

  /** Whether this partition can evict `bytes` plus its share of the slack, which is twice the reserve for consumers. */
  private canRestoreSlack(bytes: number): boolean {
    const { memory, store } = this.deps.primary;
    const { policy } = store.limiter;
    if (policy === 'noeviction') return false;
    return policy === 'lru' || store.values.expiringBytes >= bytes + 2 * memory.consumerReserveBytes;
  }

  private isFull({ grows }: WriteCost, sinceMs: number, firstWaitAtMs: number, nowMs: number): boolean {
    const { memory } = this.deps.primary;
    // A member also reports that it is full once the primaries that should clean for it are slow.
    if (memory.pressure !== 'full' || memory.hasDeferredBytes) {
      this.lastNotFullAtMs = nowMs;
      this.confirmedFullAtMs = DISTANT_PAST_MS;
      return false;
    }
    // A confirmation holds for the writes that were waiting. Their retry may outlast the reports, if it runs a long
    // script or decodes records, and would then never end.
    if (memory.isKnownSince(nowMs - REPORT_AGE_MS)) this.confirmedFullAtMs = nowMs;
    // A write that does not grow lacks only a larger grant, which a full member still gives when it is asked. Reports
    // from before the write, however fresh, say nothing about that.
    const settledAtMs = (grows ? Math.min(this.lastNotFullAtMs, sinceMs) : firstWaitAtMs) + SETTLING_MS;
    return this.confirmedFullAtMs >= Math.max(settledAtMs, firstWaitAtMs);
  }

  private hasWaitedTooLong(bytes: number, sinceMs: number, timeoutMs: number, nowMs: number): boolean {
    const { memory } = this.deps.primary;
    const waitedMs = nowMs - sinceMs;
    const isLate = waitedMs >= MAX_WAIT_MS + bytes / FREED_BYTES_PER_MS && !memory.hasDeferredBytes;
    return (isLate || waitedMs >= timeoutMs * MAX_WAIT_SHARE) && memory.isKnownSince(DISTANT_PAST_MS);
  }

  private refuse(bytes: number, reason: string, other = this.remedy): DcacheError {
    this.deps.onRefused();
    return new DcacheError(
      'STORE_FULL',
      `a node that would hold the value has no free memory under its --max-memory, or under a lower limit that its disk sets, for the ${bytes} bytes that ` +
        `it may need, ${reason}: raise the limit (dcache cluster config maxmemory SIZE), or ${other}`,
    );
  }

  private refuseForAddressSpace(): DcacheError {
    const { addressBytes } = this.deps.primary.store.partition.table.layout;
    this.deps.onRefused();
    return new DcacheError(
      'STORE_FULL',
      `the partition of this key has filled its address space of ${formatBytes(addressBytes)}, which --max-memory ` +
        `does not raise: spread the data over more hash tags, or ${this.remedy}`,
    );
  }

  private get remedy(): string {
    const { policy } = this.deps.primary.store.limiter;
    return policy === 'noeviction' ? 'delete keys, or choose an eviction policy' : 'delete keys';
  }
}

function mayUseReserve(request: KeyWrite): boolean {
  return request.type === 'transaction' && request.mayUseReserve === true;
}

/** Returns evenly spaced blocks of a value. */
function sampleOf(value: Uint8Array, blockBytes: number): Uint8Array {
  const stride = Math.floor(value.length / SAMPLED_BLOCKS);
  return concatBytes(
    Array.from({ length: SAMPLED_BLOCKS }, (_, i) => value.subarray(i * stride, i * stride + blockBytes)),
  );
}

function noSpaceForBulkSet(): DcacheError {
  return new DcacheError('STORE_FULL', 'a node that would hold these values has no free memory under its --max-memory');
}

function lateGrant(): DcacheError {
  return new DcacheError(
    'OVERLOADED',
    'a node that would hold the value is slow or does not respond (see dcache cluster status); the write was not ' +
      'applied, retry shortly',
  );
}

function lateCleaning(): DcacheError {
  return new DcacheError(
    'OVERLOADED',
    'the memory for this write is still being freed by cleaning; the write was not applied, retry shortly',
  );
}
