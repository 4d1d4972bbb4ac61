/** Enforces the limits of one run of a staged program, and measures the work between its pauses. */
import { LIMITS } from '../../base/limits.js';
import type { TransactionOverlay } from '../../core/store/overlay/transaction-overlay.js';
import { LimitExceeded, type Meter } from '../executor/meter.js';
import { MemoryGuard, type MemoryProbe, PROCESS_MEMORY } from './memory-guard.js';
import { workSteps } from './redis-library.js';

export interface StagedLimits {
  /** Limits each of the reads, the writes and the reply. */
  readonly maxBytes: number;
  /** Limits the keys and, separately, the commands of a list. */
  readonly maxItems: number;
  readonly maxMs: number;
  /** A monotonic clock. */
  readonly nowMs: () => number;
  readonly memory: MemoryProbe;
}

export const STAGED_LIMITS: StagedLimits = {
  maxBytes: LIMITS.maxAtomicBytes,
  maxItems: LIMITS.maxAtomicItems,
  maxMs: LIMITS.maxScriptMs,
  nowMs: () => performance.now(),
  memory: PROCESS_MEMORY,
};

/** The work between two pauses in interpreter steps: a few milliseconds. */
export const STEPS_PER_SLICE = 40_000;
/** The cost of a request to the overlay. */
const REQUEST_STEPS = 40;
/** The objects with which the overlay holds a key, and a written field. */
const KEY_BYTES = 1_000;
const FIELD_BYTES = 300;

export class StagedBudget implements Meter {
  readonly refusesLarge = false;
  /** The work of commands since the last pause, in interpreter steps. */
  steps = 0;
  /** What the current command holds besides the overlay. */
  private commandBytes = 0;
  private readonly limits: StagedLimits;
  private readonly overlay: TransactionOverlay;
  private readonly deadlineMs: number;
  private readonly memory: MemoryGuard;

  constructor(limits: StagedLimits, overlay: TransactionOverlay) {
    this.limits = limits;
    this.overlay = overlay;
    this.deadlineMs = limits.nowMs() + limits.maxMs;
    this.memory = new MemoryGuard(limits.memory);
  }

  get isPauseDue(): boolean {
    return this.steps >= STEPS_PER_SLICE;
  }

  /** Estimates the memory of the run. What it has read is usually in its reply, or in a script's variables. */
  get heldBytes(): number {
    const { usage, keyCount } = this.overlay;
    const objectBytes = KEY_BYTES * keyCount + FIELD_BYTES * usage.writtenFields;
    return usage.readBytes + usage.writtenBytes + objectBytes + this.commandBytes;
  }

  onBytes(bytes: number, fields: number): void {
    this.steps += REQUEST_STEPS + workSteps(bytes, fields);
    this.checkUsage();
  }

  onHeld(bytes: number): void {
    this.commandBytes += bytes;
  }

  onCommandEnd(): void {
    this.commandBytes = 0;
    this.onBytes(0, 0);
  }

  onWholeRead(bytes: number): void {
    this.checkBytes('reads', bytes);
    this.checkMemory(bytes);
  }

  onLargeElements(): void {
    this.checkUsage();
  }

  /** Call this before each time slice. */
  beginSlice(): void {
    const { nowMs, maxMs } = this.limits;
    this.steps = 0;
    if (nowMs() > this.deadlineMs)
      throw new LimitExceeded(`the request takes too much time and was stopped after ${maxMs} ms`);
    this.checkMemory(0);
  }

  checkMemory(requestedBytes: number): void {
    if (this.memory.isExhausted(requestedBytes))
      throw new LimitExceeded('the request takes too much memory and was stopped');
  }

  checkBytes(verb: 'reads' | 'writes' | 'returns', bytes: number): void {
    const { maxBytes } = this.limits;
    if (bytes > maxBytes)
      throw new LimitExceeded(`the request ${verb} more than ${maxBytes} bytes, the limit of an atomic unit`);
  }

  checkItems(noun: 'keys' | 'commands', count: number): void {
    const { maxItems } = this.limits;
    if (count > maxItems)
      throw new LimitExceeded(`the request has more than ${maxItems} ${noun}, the limit of an atomic unit`);
  }

  private checkUsage(): void {
    const { usage, keyCount } = this.overlay;
    this.checkBytes('reads', usage.readBytes);
    this.checkBytes('writes', usage.writtenBytes);
    this.checkItems('keys', keyCount);
  }
}
