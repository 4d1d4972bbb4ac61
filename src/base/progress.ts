/**
 * Publishes that the main thread is alive, for the control thread's watchdog (actors/control/main-watchdog.ts, I88). The
 * marking thread never reads the counters, so pure modules may mark their progress too.
 */

/** Two counters that wrap around. Only their changes matter. */
export type Liveness = Int32Array;
export const [TIMER, PROGRESS] = [0, 1];

let counters: Liveness | undefined;

/** Returns this thread's counters, which are in shared memory. */
export function sharedLiveness(): Liveness {
  return (counters ??= new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT)));
}

/** Call it for each unit of work of which one step may have many. The write is not atomic, which would cost more. */
export function markProgress(): void {
  if (counters !== undefined) counters[PROGRESS]!++;
}
