/** Submits proposals, read-index requests and the applied index to the control side, with backpressure. */
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { ControlRequests } from '../control/control-options.js';
import type { StateMachine } from './state-machine.js';
import type { Proposal } from './write-path.js';

/** The maximum delay before the applied index is reported to the control side. */
const REPORT_MS = 5;

/**
 * The maximum number of batches that the control side has not taken yet. If it stalls, for example on a slow disk,
 * further requests wait here, where they can time out with the definite outcome that they were not applied.
 */
const MAX_IN_FLIGHT = 32;

export interface ControlSubmitterDeps {
  readonly scheduler: Scheduler;
  readonly stateMachine: StateMachine;
  /** Submits requests to the control side, which calls `onHandled` once it has handled them. */
  submit(requests: ControlRequests, onHandled: () => void): void;
}

export class ControlSubmitter {
  private readonly deps: ControlSubmitterDeps;
  private readonly onSpace: () => void;
  private reportedApplied = 0;
  /** The last entry that has been acknowledged although the store is suspect. */
  private skippedIndex = 0;
  /** Set while a standalone report of the applied index is scheduled. */
  private cancelReport: (() => void) | undefined;
  /** The number of batches that the control side has not taken yet; at most MAX_IN_FLIGHT. */
  private inFlight = 0;

  /** @param onSpace Called when `isFull` ceases to hold. */
  constructor(deps: ControlSubmitterDeps, onSpace: () => void) {
    this.deps = deps;
    this.onSpace = onSpace;
  }

  get isFull(): boolean {
    return this.inFlight >= MAX_IN_FLIGHT;
  }

  /** Submits the requests of one event-loop iteration, which may be none, and reports the applied index. */
  flush(proposals: readonly Proposal[], readIndexId: number | undefined): void {
    if (proposals.length === 0 && readIndexId === undefined) return this.reportAppliedLater();
    const applied = (this.reportedApplied = this.appliedIndex);
    this.submit({ proposals, reads: readIndexId === undefined ? [] : [readIndexId], applied });
  }

  submit(requests: ControlRequests): void {
    this.inFlight++;
    this.deps.submit(requests, () => {
      if (this.inFlight-- === MAX_IN_FLIGHT) this.onSpace();
    });
  }

  /** Reports entries that are not applied. The control side would otherwise stop, and never reach the verdict. */
  acknowledge(index: number): void {
    this.skippedIndex = index;
    this.reportAppliedLater();
  }

  private get appliedIndex(): number {
    return Math.max(this.deps.stateMachine.appliedIndex, this.skippedIndex);
  }

  stop(): void {
    this.cancelReport?.();
  }

  /** Nothing waits for the report, so it piggybacks on the next requests if they come soon. */
  private reportAppliedLater(): void {
    const { scheduler } = this.deps;
    if (this.cancelReport !== undefined || this.appliedIndex === this.reportedApplied) return;
    this.cancelReport = scheduler.after(REPORT_MS, () => {
      this.cancelReport = undefined;
      const applied = this.appliedIndex;
      if (applied === this.reportedApplied || this.isFull) return;
      this.reportedApplied = applied;
      this.submit({ proposals: [], reads: [], applied });
    });
  }
}
