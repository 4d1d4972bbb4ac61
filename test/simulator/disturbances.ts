/**
 * Records the events that may legitimately remove or undo acknowledged writes: evictions, declared losses, rollbacks to
 * a journal, and flushes. A workload excuses a missing value only if such an event has concerned its keys, so that it
 * can run beside all of them, and stays strict everywhere else.
 */

/** Returns whether a key with this prefix may have been disturbed since the function was created. */
export type WasDisturbed = (prefix?: string) => boolean;

export class Disturbances {
  /** The evicted keys in Latin-1, in order. */
  private readonly evicted: string[] = [];
  private begun = 0;
  private ended = 0;

  onEvicted(key: string): void {
    this.evicted.push(key);
  }

  /** Any key may be disturbed from now until the returned function is called, which must happen at most once. */
  begin(): () => void {
    this.begun++;
    return () => void this.ended++;
  }

  fromNow(): WasDisturbed {
    const { ended, evicted } = this;
    const first = evicted.length;
    // A key of another database begins with its marker.
    return (prefix = '') => this.begun > ended || evicted.findLastIndex((key) => key.includes(prefix)) >= first;
  }
}
