/** Repeats a long read-only job on demand, in time slices, and with a bounded share of the CPU time. */
import type { Paced } from '../../base/paced.js';
import { clientWork } from '../../base/scheduling/scheduler.js';
import { inSlices } from '../../base/scheduling/slices.js';

const REST_MS = 4;
/** After a pass, the next one waits for this multiple of its CPU time. */
const PAUSE_FACTOR = 50;

export class BackgroundPass {
  private readonly begin: () => Paced<void>;
  private readonly onFailed: (error: unknown) => void;
  /** Infinity while a pass is running. */
  private nextAtMs = 0;
  private isStopped = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(begin: () => Paced<void>, onFailed: (error: unknown) => void) {
    this.begin = begin;
    this.onFailed = onFailed;
  }

  /** Starts a pass if one is due, and runs its first slice. */
  maybeStart(): void {
    if (this.isStopped || performance.now() < this.nextAtMs) return;
    this.nextAtMs = Infinity;
    let spentMs = -performance.now();
    const rest = async (): Promise<void> => {
      spentMs += performance.now();
      await new Promise((resolve) => (this.timer = setTimeout(resolve, REST_MS).unref()));
      spentMs -= performance.now();
    };
    const policy = {
      get isDue(): boolean {
        return !clientWork.hasTime();
      },
      pause: rest,
    };
    void inSlices(this.begin(), policy)
      .catch(this.onFailed)
      .then(() => (this.nextAtMs = performance.now() + PAUSE_FACTOR * (spentMs + performance.now())));
  }

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
  }
}
