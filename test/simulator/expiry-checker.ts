/**
 * Checks I2 on the keys with a TTL: an expired value never reappears. Clocks jump in a simulation, so a key's lifetime
 * proves nothing. However, once a client has seen the key as gone, no later read may return an earlier version.
 *
 * After all faults have healed, a key's lifetime is checked too, wherever the clocks were before.
 */

/** Clocks run at no less than half the true rate. */
const MIN_CLOCK_RATE = 0.5;
/** A new leader continues from the last time in the log. */
const ELECTIONS_MS = 3_000;

export class ExpiryChecker {
  private readonly fail: (invariant: string, details: string) => void;
  /** The newest version that any client has seen, by key. */
  private readonly newest = new Map<string, number>();
  /** The newest version that is known to have expired, by key. */
  private readonly expiredVersions = new Map<string, number>();
  private misses = 0;

  constructor(fail: (invariant: string, details: string) => void) {
    this.fail = fail;
  }

  /** The number of reads that found an existing key expired. */
  get expired(): number {
    return this.misses;
  }

  /**
   * Records a write with that TTL at `nowMs`, after all faults have healed. Returns a function that checks the start
   * time of a read that found the key.
   */
  startTtl(key: string, ttlMs: number, nowMs: number): (sentAtMs: number) => void {
    const expiredByMs = nowMs + ttlMs / MIN_CLOCK_RATE + ELECTIONS_MS;
    return (sentAtMs) => {
      if (sentAtMs <= expiredByMs) return;
      this.fail(
        'what has a time to live ends with it',
        `${key} exists ${sentAtMs - nowMs} ms after it was given ${ttlMs}`,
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

  /** Starts a read, and returns a function that takes its result: the version, or 0 if the key was missing. */
  startRead(key: string): (version: number) => void {
    const newest = this.newest.get(key) ?? 0;
    const expiredVersions = this.expiredVersions.get(key) ?? 0;
    return (version) => {
      if (version > 0) {
        this.onSeen(key, version);
        if (version <= expiredVersions)
          this.fail('I2: what has expired stays so', `${key}: version ${version} after ${expiredVersions} was gone`);
        return;
      }
      if (newest > expiredVersions) this.misses++;
      this.expiredVersions.set(key, Math.max(newest, this.expiredVersions.get(key) ?? 0));
    };
  }

  /** Records a version that a write or a read has returned. */
  onSeen(key: string, version: number): void {
    this.newest.set(key, Math.max(version, this.newest.get(key) ?? 0));
  }
}
