/** Accounts for the working memory of one staged batch over all its attempts (I68 c). */
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { PendingRequest } from '../data/pending-request.js';
import type { Claim, WorkingMemory } from '../../service/working-memory.js';
import { Conflict } from './key-source.js';

/** The share of the budget that any attempt claims, which also limits how many run at a time. */
const MIN_SHARE = 1 / 16;
/** A program's arguments are copied into the overlay and into pieces. */
const PROGRAM_COPIES = 2;

/** Signals that an attempt must release its locks before it waits for more memory. */
export class MemoryNeeded extends Conflict {}

export class ExecutionClaim {
  private readonly memory: WorkingMemory;
  private readonly claim: Claim;
  /** What the next attempt claims. */
  private wantedBytes: number;

  constructor(memory: WorkingMemory, pending: Pick<PendingRequest, 'bytes' | 'onLockWait'>, scheduler: Scheduler) {
    this.memory = memory;
    this.claim = memory.open('execution', this);
    this.claim.onWaiting = () => pending.onLockWait(scheduler.nowMs());
    this.wantedBytes = Math.max(Math.ceil(MIN_SHARE * memory.limitBytes), PROGRAM_COPIES * pending.bytes);
  }

  /** Call it before an attempt, without any locks. */
  acquire(): Promise<void> {
    return this.memory.untilGrown(this.claim, this.wantedBytes);
  }

  /** @throws MemoryNeeded if the attempt would have to wait for this much. */
  onUsage(bytes: number): void {
    // The reads of an interrupted attempt may arrive after the release.
    if (this.claim.bytes === 0 || this.memory.tryGrow(this.claim, bytes)) return;
    this.wantedBytes = Math.max(this.wantedBytes, 2 * bytes);
    throw new MemoryNeeded();
  }

  release(): void {
    this.memory.release(this.claim);
  }
}
