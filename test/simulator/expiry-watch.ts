/**
 * Checks I2 on the keys with a TTL: an expired value never reappears. Clocks jump in a simulation, so a key's lifetime
 * proves nothing. However, once a client has seen the key as gone, no later read may return an earlier version.
 *
 * After all faults have healed, a key's lifetime is checked too, wherever the clocks were before.
 */

/** Clocks run at half the pace of the world at least. */
const SLOWEST_PACE = 0.5;
/** A new leader goes on from the last time in the log. */
const ELECTIONS_MS = 3_000;

export class ExpiryWatch {
  private readonly fail: (invariant: string, details: string) => void;
  /** By key, the newest version that somebody has seen. */
  private readonly newest = new Map<string, number>();
  /** By key, the newest version of which it is known that it is gone. */
  private readonly gone = new Map<string, number>();
  private misses = 0;

  constructor(fail: (invariant: string, details: string) => void) {
    this.fail = fail;
  }

  /** Reads that found a key gone that had been there. */
  get expired(): number {
    return this.misses;
  }

  /**
   * A key was written with that time to live at `nowMs`, and nothing goes wrong any more. Returns what takes the time at which a read was
   * asked that has found it.
   */
  startLife(key: string, ttlMs: number, nowMs: number): (askedMs: number) => void {
    const overMs = nowMs + ttlMs / SLOWEST_PACE + ELECTIONS_MS;
    return (askedMs) => {
      if (askedMs <= overMs) return;
      this.fail(
        'what has a time to live ends with it',
        `${key} is there ${askedMs - nowMs} ms after it was given ${ttlMs}`,
      );
    };
  }

  /**
   * I34: with correct clocks, a key has the TTL that its absolute time implies, and reports that time.
   * @param errorMs the difference between the reported and the expected time. @param sinceMs since the clocks were corrected
   */
  onAbsoluteTime(what: string, errorMs: number, sinceMs: number): void {
    // The bound covers the tolerance of the log clock, a failover, and clocks that drift.
    if (Math.abs(errorMs) <= ELECTIONS_MS + sinceMs) return;
    this.fail('I34: absolute times follow the corrected clock', `${what} is off by ${errorMs} ms`);
  }

  /** A read begins. Returns what takes its answer: 0 when the key was missing, or the version of its value. */
  startRead(key: string): (version: number) => void {
    const newest = this.newest.get(key) ?? 0;
    const gone = this.gone.get(key) ?? 0;
    return (version) => {
      if (version > 0) {
        this.onSeen(key, version);
        if (version <= gone)
          this.fail('I2: what has expired stays so', `${key}: version ${version} after ${gone} was gone`);
        return;
      }
      if (newest > gone) this.misses++;
      this.gone.set(key, Math.max(newest, this.gone.get(key) ?? 0));
    };
  }

  /** A write is done, or a read has found this. */
  onSeen(key: string, version: number): void {
    this.newest.set(key, Math.max(version, this.newest.get(key) ?? 0));
  }
}
