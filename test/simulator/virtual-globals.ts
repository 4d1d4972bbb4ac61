/**
 * Puts this thread's clocks, timers, work queues and random numbers under the control of a run. The actors get theirs
 * injected, but the Redis port and the Pub/Sub links use the global ones. A run never yields to the event loop, so no
 * other code sees the replacements.
 *
 * These timers belong to no simulated thread. They keep running in a process that is paused or dead, whose requests and
 * socket writes still have to pass its main thread.
 */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { Prng } from '../../src/base/prng.js';
import { FlushPolicy, flushPolicy } from '../../src/base/scheduling/flush-policy.js';
import { backgroundWork, clientWork, eventLoopScheduler } from '../../src/base/scheduling/scheduler.js';
import { realScheduler } from '../../src/platform/system/real-timers.js';
import { trueWallMs } from './clock.js';
import { SimThread } from './thread.js';
import type { VirtualTime } from './virtual-time.js';

class VirtualTimer {
  private cancelTask: () => void;
  private readonly schedule: () => () => void;

  constructor(schedule: () => () => void) {
    this.schedule = schedule;
    this.cancelTask = schedule();
  }

  cancel(): void {
    this.cancelTask();
  }

  refresh(): this {
    this.cancelTask();
    this.cancelTask = this.schedule();
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** Returns the function that restores the originals. */
export function useVirtualGlobals(time: VirtualTime, seed: number, onDefect: (error: unknown) => void): () => void {
  const thread = new SimThread(time, { clockRate: 1, onDefect });
  const prng = new Prng(seed ^ 0x610ba1);
  const restorers: (() => void)[] = [];
  const replace = (target: object, members: Readonly<Record<string, unknown>>): void => {
    for (const [name, value] of Object.entries(members)) {
      const original = Object.getOwnPropertyDescriptor(target, name);
      Object.defineProperty(target, name, { value, configurable: true, writable: true, enumerable: true });
      restorers.push(() =>
        original ? Object.defineProperty(target, name, original) : Reflect.deleteProperty(target, name),
      );
    }
  };
  const methodsOf = <Source extends object>(source: Source, ...names: readonly (keyof Source & string)[]) =>
    Object.fromEntries(names.map((name) => [name, (source[name] as () => unknown).bind(source)]));
  const timer = (task: (...args: unknown[]) => void, delayMs = 0, ...args: unknown[]): VirtualTimer =>
    new VirtualTimer(() => thread.after(delayMs, () => task(...args)));
  const { clearTimeout: clearRealTimeout } = globalThis;
  const clear = (handle: VirtualTimer | NodeJS.Timeout | undefined): void =>
    handle instanceof VirtualTimer ? handle.cancel() : clearRealTimeout(handle);
  const pause = (delayMs: number, value?: unknown): Promise<unknown> =>
    new Promise((resolve) => thread.after(delayMs, () => resolve(value)));
  const randomBytes = (length: number): Buffer => Buffer.from(Array.from({ length }, () => prng.below(256)));

  replace(globalThis, {
    setTimeout: timer,
    clearTimeout: clear,
    setImmediate: (task: () => void, ...args: unknown[]) => timer(task, 0, ...args),
    clearImmediate: clear,
  });
  replace(timers, { setTimeout: pause, setImmediate: (value?: unknown) => pause(0, value) });
  replace(Date, { now: () => trueWallMs(time) });
  replace(performance, { now: () => time.nowMs });
  replace(Math, { random: () => prng.uint32() / 2 ** 32 });
  replace(crypto, {
    randomBytes,
    randomUUID: () => randomBytes(16).toString('hex'),
    randomInt: (bound: number) => prng.uint32() % bound,
  });
  replace(clientWork, methodsOf(thread.work, 'hasTime', 'enqueue', 'nextIteration'));
  replace(backgroundWork, methodsOf(thread.background, 'add', 'onClientWork'));
  replace(flushPolicy, methodsOf(new FlushPolicy((task) => thread.nextIteration(task)), 'add', 'read', 'onSlowFlush'));
  replace(eventLoopScheduler, methodsOf(thread, 'soon', 'nextIteration', 'after', 'nowMs'));
  replace(realScheduler, methodsOf(thread, 'soon', 'nextIteration', 'whenBatched', 'after', 'nowMs'));
  syncBuiltinESMExports();
  return () => {
    for (const restore of restorers.splice(0).reverse()) restore();
    syncBuiltinESMExports();
  };
}
