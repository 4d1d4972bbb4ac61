/** Charges the receiver of large values for the deleted data that they keep while it is stalled (I120 e). */
import type { Claim, WorkingMemory } from '../../../service/working-memory.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { isExcessive } from '../../../protocol/pinned-values.js';
import type { OutgoingValues } from './value-pieces.js';

const CHECK_MS = 1_000;

export interface StalledValuesDeps {
  readonly values: OutgoingValues;
  readonly memory: WorkingMemory;
  readonly scheduler: Pick<Scheduler, 'after'>;
  /** Must drop the value, and fail its request. */
  readonly onRefused: (id: number, error: DcacheError) => void;
}

export class StalledValues {
  private readonly deps: StalledValuesDeps;
  private readonly claim: Claim;
  private cancelCheck: (() => void) | undefined;

  constructor(deps: StalledValuesDeps) {
    this.deps = deps;
    this.claim = deps.memory.open('parked', this);
  }

  /** Call it after each announcement. */
  watch(): void {
    if (this.cancelCheck !== undefined) return;
    const { values, scheduler } = this.deps;
    const dueBytes = values.takenBytes + CHECK_MS * LIMITS.minClientBytesPerMs;
    this.cancelCheck = scheduler.after(CHECK_MS, () => {
      this.stop();
      if (values.takenBytes < dueBytes) this.charge();
      if (values.count > 0) this.watch();
    });
  }

  stop(): void {
    this.cancelCheck?.();
    this.cancelCheck = undefined;
    this.deps.memory.release(this.claim);
  }

  /** A value that keeps much more than its size is refused, and so are those beyond the budget of stalled clients. */
  private charge(): void {
    const { values, memory, onRefused } = this.deps;
    let total = 0;
    for (const [id, value] of values.unsent()) {
      const bytes = value.segments?.freedBytes() ?? 0;
      if (bytes === 0) continue;
      // A sole claim always fits, so the total needs a bound of its own.
      const isBounded = total === 0 || total + bytes <= LIMITS.clientBufferBytes;
      if (!isExcessive(bytes, value) && isBounded && memory.tryGrow(this.claim, total + bytes)) total += bytes;
      else
        onRefused(
          id,
          new DcacheError('OVERLOADED', 'the value was read too slowly, and its memory is needed; try again'),
        );
    }
  }
}
