/**
 * Timers and the clock as they were when the program was loaded. Test frameworks put others in their place, which stand still until a test moves
 * them: a client that used those would neither send anything nor give anything up.
 */
import type { Scheduler } from '../actors/runtime/scheduler.js';

export const { setTimeout, clearTimeout, setImmediate, queueMicrotask } = globalThis;

const { performance } = globalThis;

/** Of a clock that only goes forwards, in ms. */
export const nowMs = performance.now.bind(performance);

export const realScheduler: Scheduler = {
  soon: (task) => queueMicrotask(task),
  nextIteration: (task) => void setImmediate(task),
  // A program makes its requests when promises settle, behind the read that has answered the last.
  whenGathered: (task) => void setImmediate(task),
  after: (delayMs, task) => {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
  nowMs,
};
