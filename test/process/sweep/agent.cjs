/**
 * Preloaded into an instrumented node (instrument.ts). It counts calls, or makes one throw, as the test orders over a
 * socket (agents.ts). A *site* is a function together with the place of its call.
 */
const { subscribe } = require('node:diagnostics_channel');
const { createServer } = require('node:net');
const { createInterface } = require('node:readline');
const { isMainThread } = require('node:worker_threads');

class PlantedBug extends Error {
  name = 'PlantedBug';
}

const emptyReport = () => ({ calls: {}, stack: undefined, errors: [] });
let report = emptyReport();

/** These callers do periodic work, which is on no command's path. */
const BACKGROUND = /listOnTimeout|ControlEvents\.maybePublish|ShardStore\.onEvents/;

/** These drive a whole log or store, so an error in them has the scope `node`, unless a nearer boundary contains it. */
const DRIVERS = /ShardStore\.serve|LocalGroup\.step|Router\.flush|DataSide\.|RaftPlane\.onEvents/;
const BOUNDARIES =
  /ErrorBoundary\.|Router\.route|Request\.end|ReplySlot\.end|ScriptPath\.(runAsBatch|unlessLocked)|StateMachine\./;

/** Returns undefined within background work. */
function siteOf(name) {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = Infinity;
  const { stack } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  if (BACKGROUND.test(stack)) return undefined;
  // The stack begins with the message, this function, the hook, and the swept function.
  const [own, ...callers] = stack.split('\n').slice(3);
  const nearest = callers.find((frame) => DRIVERS.test(frame) || BOUNDARIES.test(frame)) ?? '';
  const place = callers[0]?.trim().replace(/^at |file:\S*\//g, '');
  return `${name} < ${place}${DRIVERS.test(own + nearest) ? ' in a driver' : ''}`;
}

function count(name) {
  const site = siteOf(name);
  if (site !== undefined) report.calls[site] = (report.calls[site] ?? 0) + 1;
}

function thrower({ site, skips }) {
  return (name) => {
    if (!site.startsWith(`${name} <`) || siteOf(name) !== site || skips-- > 0) return;
    globalThis.onSweptCall = undefined;
    const bug = new PlantedBug('a planted bug');
    report.stack = bug.stack;
    throw bug;
  };
}

/** Each order other than `continue` is answered with what has happened since the one before. */
function serve(socket) {
  socket.unref().on('error', () => socket.destroy());
  createInterface({ input: socket }).on('line', (line) => {
    const order = JSON.parse(line);
    if (order.type === 'continue') return void socket.write('{}\n');
    globalThis.onSweptCall = { count, throw: thrower(order), rest: undefined }[order.type];
    socket.write(`${JSON.stringify(report)}\n`);
    report = emptyReport();
  });
}

if (isMainThread) {
  subscribe('dcache:internal-error', ({ error, scope }) =>
    report.errors.push({ scope, isPlanted: error instanceof PlantedBug, stack: error?.stack ?? String(error) }),
  );
  createServer(serve).listen(`agent-${process.pid}`).unref();
}
