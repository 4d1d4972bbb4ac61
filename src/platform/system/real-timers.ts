/**
 * Captures the timers and the clock at load time. Test frameworks replace them with fakes that stand still until a test
 * advances them, and a client that used those would neither send requests nor time out.
 */
import { machineLeaseClock } from '../../base/scheduling/lease-clock.js';
import { backgroundWork, clientWork, type Scheduler } from '../../base/scheduling/scheduler.js';

export const { setTimeout, clearTimeout, setImmediate, queueMicrotask } = globalThis;

const { performance } = globalThis;

/** Returns the time of a monotonic clock, in ms. */
export const nowMs = (): number => performance.now();

export const realScheduler: Scheduler = {
  work: clientWork,
  background: backgroundWork,
  soon: (task) => queueMicrotask(task),
  nextIteration: (task) => void setImmediate(task),
  // An application issues its requests when promises settle, after the read that answered the previous ones.
  whenBatched: (task) => void setImmediate(task),
  after: (delayMs, task) => {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
  nowMs,
  leaseClock: machineLeaseClock(nowMs),
};
