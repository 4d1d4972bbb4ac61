/** Runs a closed loop that continues after failures, and records the longest time that a lane had no reply. */
import { setTimeout as pause } from 'node:timers/promises';
import { asDcacheError } from '../../../src/base/errors.js';
import { runLanes } from '../../../src/bench/measure/load.js';

/** A lane pauses for this long after an immediate refusal. */
const PAUSE_MS = 5;

export class BackgroundLoad {
  /** Requests that failed, as code and outcome. */
  readonly failures: string[] = [];
  answered = 0;
  private readonly finished: Promise<void>;
  private readonly answeredAtMs: number[];
  private stopped = false;
  private maxWaitMs = 0;

  constructor(lanes: number, send: (lane: number, sent: number) => Promise<unknown>) {
    this.answeredAtMs = new Array<number>(lanes).fill(performance.now());
    this.finished = runLanes({ lanes, until: () => this.stopped }, async (lane, sent) => {
      try {
        await send(lane, sent);
        this.answered++;
        this.endWait(lane);
      } catch (error) {
        const { code, outcome } = asDcacheError(error);
        if (code === 'INTERNAL') throw error;
        this.failures.push(`${code} (${outcome})`);
        await pause(PAUSE_MS);
      }
    });
  }

  /** Returns the longest wait for a reply since the last call, including those of the requests in flight. */
  takeMaxWaitMs(): number {
    for (const lane of this.answeredAtMs.keys()) this.endWait(lane);
    const { maxWaitMs } = this;
    this.maxWaitMs = 0;
    return maxWaitMs;
  }

  stop(): Promise<void> {
    this.stopped = true;
    return this.finished;
  }

  private endWait(lane: number): void {
    const nowMs = performance.now();
    this.maxWaitMs = Math.max(this.maxWaitMs, nowMs - (this.answeredAtMs[lane] ?? nowMs));
    this.answeredAtMs[lane] = nowMs;
  }
}
