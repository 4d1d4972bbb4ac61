/**
 * Preloaded into a node (NODE_OPTIONS): appends a line to the file that TURNS names for each turn of its main event loop that took more than a few
 * milliseconds of processor time, with when it ended and how long it was. Linux tells that for each thread, so it does not depend on what else the machine does.
 */
const { appendFileSync, openSync, readSync } = require('node:fs');
const { setInterval } = require('node:timers');
const { isMainThread } = require('node:worker_threads');

const LEAST_MS = 10;

if (isMainThread && process.env.TURNS !== undefined && process.argv.includes('start')) {
  const statistics = openSync('/proc/thread-self/schedstat', 'r');
  const line = Buffer.alloc(64);
  const processorMs = () => {
    const length = readSync(statistics, line, 0, line.length, 0);
    return Number(line.toString('latin1', 0, length).split(' ', 1)[0]) / 1e6;
  };
  let beforeMs = processorMs();
  // A timer runs once a turn at most.
  setInterval(() => {
    const nowMs = processorMs();
    const turnMs = nowMs - beforeMs;
    if (turnMs >= LEAST_MS) appendFileSync(process.env.TURNS, `${Date.now()} ${turnMs.toFixed(1)}\n`);
    beforeMs = nowMs;
  }, 1).unref();
}
