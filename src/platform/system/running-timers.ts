/** Detects a test framework's fake timers by their effect, so that spies and fakes that advance by themselves pass. */
import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { DcacheError } from '../../base/errors.js';

const PATIENCE_SECONDS = 0.25;
/** Real timers fire within this many further event-loop iterations, however long the process was stalled. */
const LATE_ITERATIONS = 3;

export type NextTick = (task: () => void) => void;

/**
 * Rejects with CONFIG_INVALID if the global timers or the monotonic clock stand still.
 * @param nextTick That of the application, whose clients cannot connect without it. Jest fakes it in another context.
 */
export async function requireRunningTimers(nextTick: NextTick): Promise<void> {
  const stopped = new Set(['setTimeout', 'setInterval', 'setImmediate', 'performance.now', 'nextTick']);
  nextTick(() => stopped.delete('nextTick'));
  const timeout = setTimeout(() => stopped.delete('setTimeout'), 1);
  const interval = setInterval(() => stopped.delete('setInterval'), 1);
  // This one is never cleared: the real clearImmediate stops all immediates if it is given a fake one.
  setImmediate(() => stopped.delete('setImmediate'));
  const startMs = performance.now();
  // Frameworks fake neither the uptime nor the thread pool, each of whose results takes an event-loop iteration.
  const end = process.uptime() + PATIENCE_SECONDS;
  for (let late = 0; stopped.size > 0 && late < LATE_ITERATIONS; late += Number(process.uptime() > end)) {
    await promisify(randomBytes)(1);
    if (performance.now() !== startMs) stopped.delete('performance.now');
  }
  clearTimeout(timeout);
  clearInterval(interval);
  if (stopped.size === 0) return;
  const remedy = stopped.has('nextTick')
    ? "keep process.nextTick real, in Jest with doNotFake: ['nextTick']"
    : 'install them after startNode and the first ping';
  throw new DcacheError(
    'CONFIG_INVALID',
    `a node cannot start under fake timers (${[...stopped].join(', ')}); ${remedy}`,
  );
}
