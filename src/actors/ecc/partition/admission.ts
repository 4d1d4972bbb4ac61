/**
 * Lets writes of one partition through while all members have room for what they cost; otherwise they wait while memory is being
 * made free, and are refused when none will be: before anything has changed (docs/internals/storage.md).
 *
 * A refusal rests on what every member has told since a moment ago, and on nothing older: a write that finds old news asks. A member
 * that has not told anything yet is no reason to say that memory is full: the write waits for it as for an acknowledgement.
 */
import { DcacheError } from '../../../base/errors.js';
import type { KeyWrite } from '../../../store/requests.js';
import { costOfWrite, type WriteCost } from '../../../store/write-cost.js';
import type { LedPartition } from '../replica.js';

/** News of a member's memory are believed for so long. */
const NEWS_MS = 50;
/**
 * Where memory was being made free a moment ago, a write waits so long though a member says that it is full: what others clean, after deletes
 * for instance, frees parity there as well.
 */
const SETTLING_MS = 400;
/** A write waits for memory at most so long, though some may still be coming: others take it. */
const PATIENCE_MS = 3_000;
/** And longer for a large value, by what a busy cluster makes free: else much would have been evicted for nothing. */
const FREED_BYTES_A_MS = 2 * 1024;
/** Nor longer than this part of the time that it has: whoever sent it is to hear why. */
const PATIENCE_SHARE = 0.7;
const EVER_MS = Number.MIN_SAFE_INTEGER;

export interface AdmissionDeps {
  readonly primary: LedPartition;
  /** The most that a write may ever cost at this node. */
  readonly largestWriteBytes: () => number;
  /** A write was refused. */
  onRefused(): void;
  /** Something has to be asked of other members, or made free here. */
  onWaiting(): void;
}

export class Admission {
  private readonly deps: AdmissionDeps;
  /** When a write last had to wait while no member was full. */
  private hopefulAtMs = EVER_MS;
  /** The net growth that consumers have caused since other writes were last allowed to grow. A new primary starts from 0. */
  private reserveUsedBytes = 0;

  constructor(deps: AdmissionDeps) {
    this.deps = deps;
  }

  /**
   * Whether the write may be decided now, is refused with the error, or has to wait with the cost that is returned.
   * @param sinceMs since when it has been waiting, and has `timeoutMs` to be answered.
   */
  admit(
    request: KeyWrite,
    wallMs: number,
    sinceMs: number,
    timeoutMs: number,
    nowMs: number,
  ): 'now' | WriteCost | DcacheError {
    const { primary } = this.deps;
    const { memory } = primary;
    if (memory.allowanceBytes === Infinity && memory.pressure === 'none') return 'now';
    if (memory.pressure === 'none') this.reserveUsedBytes = 0;
    const cost = this.afterReserve(request, costOfWrite(primary.store, request, wallMs));
    const { bytes } = cost;
    if (this.hasSpaceFor(cost)) return 'now';
    if (bytes > this.deps.largestWriteBytes()) {
      return this.refuse(bytes, 'which is more than the limit allows for one value', 'split it over several keys');
    }
    memory.ask(bytes, nowMs);
    this.deps.onWaiting();
    if (this.isFull(sinceMs, nowMs)) return this.refuse(bytes, 'and no memory can be reclaimed');
    if (this.isImpatient(bytes, sinceMs, timeoutMs, nowMs))
      return this.refuse(bytes, 'and not enough memory was reclaimed in time');
    return cost;
  }

  /**
   * Whether a write has to wait on, by what it would have cost before. It is not looked up for that: where its key lies in a segment that
   * is elsewhere, that would be rebuilt again and again, in the very memory that it waits for.
   */
  waitsOn(cost: WriteCost, sinceMs: number, timeoutMs: number, nowMs: number): boolean {
    if (this.hasSpaceFor(cost)) return false;
    this.deps.primary.memory.ask(cost.bytes, nowMs);
    this.deps.onWaiting();
    return !this.isFull(sinceMs, nowMs) && !this.isImpatient(cost.bytes, sinceMs, timeoutMs, nowMs);
  }

  /** A write that may use the reserve has changed the live bytes of the partition by so much. */
  onConsumerWrite(growthBytes: number): void {
    if (this.deps.primary.memory.pressure === 'none') return;
    this.reserveUsedBytes = Math.max(0, this.reserveUsedBytes + growthBytes);
  }

  /** Growth that fits the reserve for consumers is admitted like a write that does not grow. */
  private afterReserve(request: KeyWrite, cost: WriteCost): WriteCost {
    if (request.type !== 'transaction' || request.mayUseReserve !== true) return cost;
    const { consumerReserveBytes } = this.deps.primary.memory;
    const fits = this.reserveUsedBytes + (cost.growthBytes ?? 0) <= consumerReserveBytes;
    return fits ? { bytes: cost.bytes, grows: false } : cost;
  }

  private hasSpaceFor({ bytes, grows }: WriteCost): boolean {
    const { allowanceBytes, pressure } = this.deps.primary.memory;
    return bytes === 0 || (bytes <= allowanceBytes && (!grows || pressure === 'none'));
  }

  private isFull(sinceMs: number, nowMs: number): boolean {
    const { memory } = this.deps.primary;
    if (memory.pressure !== 'full') {
      this.hopefulAtMs = nowMs;
      return false;
    }
    const isSettled = nowMs - Math.min(this.hopefulAtMs, sinceMs) >= SETTLING_MS;
    return isSettled && memory.isKnownSince(nowMs - NEWS_MS);
  }

  private isImpatient(bytes: number, sinceMs: number, timeoutMs: number, nowMs: number): boolean {
    const patienceMs = Math.min(PATIENCE_MS + bytes / FREED_BYTES_A_MS, timeoutMs * PATIENCE_SHARE);
    return nowMs - sinceMs >= patienceMs && this.deps.primary.memory.isKnownSince(EVER_MS);
  }

  private refuse(bytes: number, why: string, other = this.wayOut): DcacheError {
    this.deps.onRefused();
    return new DcacheError(
      'STORE_FULL',
      `a node that would hold the value has no free memory under its --max-memory for the ${bytes} bytes that ` +
        `it may need, ${why}: raise --max-memory on all nodes, or ${other}`,
    );
  }

  private get wayOut(): string {
    const { policy } = this.deps.primary.store.cap;
    return policy === 'noeviction' ? 'delete keys, or choose an eviction policy' : 'delete keys';
  }
}
