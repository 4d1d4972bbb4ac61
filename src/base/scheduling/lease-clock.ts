/**
 * The clock by which the holder of a lease judges it (docs/internals/clocks.md, I170). The monotonic clock stands still
 * while a machine is suspended, and the wall clock may be set back, so neither is enough. *Lease time* is monotonic time
 * plus everything that the wall clock or the boot clock has gained on it. It never goes back.
 *
 * Each thread has its own instance. Threads exchange monotonic times, and convert them with `at`.
 */

export interface MachineClocks {
  readonly monotonicMs: () => number;
  readonly wallMs: () => number;
  /** The time since the boot, including suspends, or NaN if the system has no such clock. */
  readonly bootMs: () => number;
}

/** Smaller differences are the rounding of these clocks. They add up until they exceed the tolerance. */
const WALL_TOLERANCE_MS = 2;
const BOOT_TOLERANCE_MS = 20;
/**
 * Reading the boot clock takes microseconds, so it is skipped for this long while the wall clock shows nothing.
 * Suspending and resuming take longer than that on the monotonic clock.
 */
const BOOT_PERIOD_MS = 10;
/** Clocks that were read further apart than this are read again, because a preemption would look like a gain. */
const MAX_READING_MS = 1;
const MAX_READINGS = 3;
const MAX_GAINS = 256;

export class LeaseClock {
  private readonly clocks: MachineClocks;
  /** How far each clock was ahead of the monotonic one when it last moved by more than its tolerance. */
  private wallAheadMs: number;
  private bootAheadMs = NaN;
  private bootDueMs = -Infinity;
  private gainedMs = 0;
  /** The recent values of `gainedMs`, oldest first, each with the monotonic time at which it was found. */
  private readonly gains: { readonly atMs: number; readonly gainedMs: number }[] = [];

  constructor(clocks: MachineClocks) {
    this.clocks = clocks;
    this.wallAheadMs = clocks.wallMs() - clocks.monotonicMs();
  }

  nowMs(): number {
    const monotonicMs = this.clocks.monotonicMs();
    const isSteady = Math.abs(this.clocks.wallMs() - monotonicMs - this.wallAheadMs) <= WALL_TOLERANCE_MS;
    return isSteady && monotonicMs < this.bootDueMs ? monotonicMs + this.gainedMs : this.compareClocks();
  }

  /**
   * Returns the lease time of a past moment, or an earlier one. A gain that was found later may have happened later,
   * so it counts against whatever began at that moment.
   */
  at(monotonicMs: number): number {
    return monotonicMs + (this.gains.findLast(({ atMs }) => atMs < monotonicMs)?.gainedMs ?? 0);
  }

  private compareClocks(): number {
    const { atMs, wallAheadMs, bootAheadMs } = this.readClocks();
    const [wallGainMs, bootGainMs] = [wallAheadMs - this.wallAheadMs, bootAheadMs - this.bootAheadMs];
    if (Math.abs(wallGainMs) > WALL_TOLERANCE_MS) this.wallAheadMs = wallAheadMs;
    if (Number.isNaN(this.bootAheadMs) || Math.abs(bootGainMs) > BOOT_TOLERANCE_MS) this.bootAheadMs = bootAheadMs;
    this.bootDueMs = atMs + BOOT_PERIOD_MS;
    const gainMs = Math.max(
      wallGainMs > WALL_TOLERANCE_MS ? wallGainMs : 0,
      bootGainMs > BOOT_TOLERANCE_MS ? bootGainMs : 0,
    );
    if (gainMs > 0) {
      this.gainedMs += gainMs;
      if (this.gains.push({ atMs, gainedMs: this.gainedMs }) > MAX_GAINS) this.gains.shift();
    }
    return atMs + this.gainedMs;
  }

  private readClocks(): { readonly atMs: number; readonly wallAheadMs: number; readonly bootAheadMs: number } {
    const { clocks } = this;
    for (let readings = 1; ; readings++) {
      const [beganMs, bootMs, wallMs] = [clocks.monotonicMs(), clocks.bootMs(), clocks.wallMs()];
      const atMs = clocks.monotonicMs();
      if (atMs - beganMs <= MAX_READING_MS || readings === MAX_READINGS)
        return { atMs, wallAheadMs: wallMs - atMs, bootAheadMs: bootMs - atMs };
    }
  }
}

/** Captured, because the fake timers of a test framework replace it. */
const RealDate = Date;

let readBootMs = (): number => NaN;

/** Sets the boot clock of this thread, which only the platform can read (platform/system/boot-clock.ts). */
export function setBootClock(read: () => number): void {
  readBootMs = read;
}

/** Returns a lease clock on this machine's clocks. */
export function machineLeaseClock(monotonicMs: () => number): LeaseClock {
  return new LeaseClock({ monotonicMs, wallMs: () => RealDate.now(), bootMs: () => readBootMs() });
}
