/** Gives leases the boot clock, which counts suspends and cannot be set (base/scheduling/lease-clock.ts). */
import { uptime } from 'node:os';
import { setBootClock } from '../../base/scheduling/lease-clock.js';

/** Call it on each thread that relies on a lease, before it asks for one. Idempotent. */
export function installBootClock(): void {
  // Elsewhere the uptime is derived from the wall clock, in whole seconds.
  if (process.platform === 'linux') setBootClock(bootMs);
}

function bootMs(): number {
  try {
    return uptime() * 1_000;
  } catch {
    // A sandbox has denied it.
    return NaN;
  }
}
