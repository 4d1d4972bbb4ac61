/**
 * Runs three ecc nodes on one main thread, and prints as JSON what each kind of request costs them together.
 *
 *     node --max-opt=0 --sampling-heap-profiler-suppress-randomness request-costs.mjs DATA-FOLDER [DIST-FOLDER]
 *
 * The counts do not depend on the machine: only the interpreter runs, timers wait during a request, and each figure is
 * the minimum over several requests, which leaves out the remaining background work.
 */
import { createHook } from 'node:async_hooks';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { encode, startCluster } from './costs-cluster.mjs';

const WARM_UP = 60;
const SAMPLES = 12;
const PIPELINE_DEPTH = 40;
const SCRIPT = "return redis.call('INCR', KEYS[1])";

const [folder, distFolder = join(import.meta.dirname, '../../dist')] = process.argv.slice(2);
const dist = pathToFileURL(distFolder).href;

/** The timers that have fired during the current measurement, if there is one. */
let heldTimers;
for (const name of ['setTimeout', 'setInterval']) {
  const schedule = globalThis[name];
  globalThis[name] = (task, delayMs, ...args) => {
    const run = () => task(...args);
    return schedule(() => (heldTimers === undefined ? run() : heldTimers.push(run)), delayMs);
  };
}

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });

// The work queue takes one callback per budget, which would count for any request that the profiler slows down enough.
const { clientWork } = await import(`${dist}/base/scheduling/scheduler.js`);
clientWork.hasTime = clientWork.hasTime.bind(clientWork, 0);

// The boot clock is read once in ten milliseconds, which is also shorter than a profiled request.
const { LeaseClock } = await import(`${dist}/base/scheduling/lease-clock.js`);
LeaseClock.prototype.compareClocks = function () {
  this.bootDueMs = Infinity;
  this.wallAheadMs = this.clocks.wallMs() - this.clocks.monotonicMs();
  return this.clocks.monotonicMs() + this.gainedMs;
};

/** Sends a request, or a pipeline of them, and resolves with the replies. Those of a pipeline must all be OK. */
function ask(socket, { text, count }, onSent, onReply) {
  return new Promise((resolve) => {
    let replies = '';
    const onData = (data) => {
      if ((replies += data).length < count * '+OK\r\n'.length && count > 1) return;
      onReply?.();
      socket.off('data', onData);
      resolve(replies);
    };
    socket.on('data', onData).write(text, onSent);
  });
}

/** Sends a request, and counts the asynchronous resources that are created until its reply. */
async function countResources(socket, sent) {
  const counts = { promises: 0, tasks: 0 };
  const hook = createHook({ init: (_, type) => counts[type === 'PROMISE' ? 'promises' : 'tasks']++ });
  const [enable, disable] = [() => hook.enable(), () => hook.disable()];
  await ask(socket, sent, enable, disable);
  return counts;
}

function ownBytes({ callFrame, selfSize, children }, isCalledByOwn = false) {
  // The interpreter boxes those of its sums that overflow, which depends on the cluster's random seed.
  if (callFrame.functionName === 'halfSipHash13') return 0;
  const isOwn = isCalledByOwn || callFrame.url.startsWith(dist);
  return children.reduce((sum, child) => sum + ownBytes(child, isOwn), isOwn ? selfSize : 0);
}

async function measure(socket, sent) {
  heldTimers = [];
  // This request takes the work that the timers have left.
  await ask(socket, sent);
  const resources = await countResources(socket, sent);
  await session.post('Profiler.takePreciseCoverage');
  await session.post('HeapProfiler.startSampling', {
    samplingInterval: 8,
    includeObjectsCollectedByMajorGC: true,
    includeObjectsCollectedByMinorGC: true,
  });
  const reply = await ask(socket, sent);
  const { profile } = await session.post('HeapProfiler.stopSampling');
  const { result } = await session.post('Profiler.takePreciseCoverage');
  for (const run of heldTimers) run();
  heldTimers = undefined;
  if (/^-/m.test(reply)) throw new Error(reply);
  const callsOf = (file, name) =>
    result
      .filter(({ url }) => url.startsWith(`${dist}/${file}`))
      .flatMap(({ functions }) => functions.filter(({ functionName }) => functionName === (name ?? functionName)))
      .reduce((sum, { ranges }) => sum + ranges[0].count, 0);
  return {
    calls: callsOf(''),
    bytes: ownBytes(profile.head),
    ...resources,
    frames: callsOf('net/link/frame.js', 'sealFrame'),
    messages: callsOf('actors/ecc/transactions/messages.js', 'requestWith'),
    requestFrames: callsOf('net/protocols/forwarding/kv-frames.js', 'requestsIn'),
    encodings: callsOf('redis/program/program.js', 'encodeProgram'),
  };
}

const { socket, tags } = await startCluster(folder, dist);

const keys = 'one two three four five six seven eight nine ten'.split(' ');
const requests = [
  ...Object.entries(tags).flatMap(([where, tag]) => [
    [where, 'SET', `${tag}s`, 'v'.repeat(100)],
    [where, 'GET', `${tag}s`],
    [where, 'EVAL', SCRIPT, '1', `${tag}n`],
  ]),
  ['ten-key', 'MSET', ...keys.flatMap((key) => [key, 'v'.repeat(100)])],
  ['ten-key', 'MGET', ...keys],
  ['ten-key', 'DEL', ...keys],
].map(([kind, ...words]) => [`${kind} ${words[0]}`, { text: encode(words), count: 1 }]);
// Longer pipelines would fill a segment in every sample.
for (const [where, tag] of Object.entries(tags)) {
  const sets = Array.from({ length: PIPELINE_DEPTH }, (_, i) => encode(['SET', `${tag}${i}`, 'v'.repeat(10)]));
  requests.push([`${where} pipelined SET`, { text: sets.join(''), count: PIPELINE_DEPTH }]);
}
const costs = {};
for (const [kind, sent] of requests) {
  const least = (costs[kind] = {});
  for (let i = 0; i < WARM_UP; i++) await ask(socket, sent);
  for (let i = 0; i < SAMPLES; i++) {
    for (const [name, count] of Object.entries(await measure(socket, sent)))
      least[name] = Math.min(least[name] ?? Infinity, count / sent.count);
  }
}
process.stdout.write(JSON.stringify(costs), () => process.exit(0));
