/**
 * Runs three ecc nodes on one main thread, and prints as JSON what each kind of request costs them together.
 *
 *     node --max-opt=0 --sampling-heap-profiler-suppress-randomness request-costs.mjs DATA-FOLDER [DIST-FOLDER]
 *
 * The counts do not depend on the machine: only the interpreter runs, timers wait during a request, and each figure is
 * the minimum over several requests, which leaves out the remaining background work.
 */
import { createHook } from 'node:async_hooks';
import { once } from 'node:events';
import { Session } from 'node:inspector/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

const WARM_UP = 60;
const SAMPLES = 12;
const SCRIPT = "return redis.call('INCR', KEYS[1])";
/** A loaded machine must not cause a failover. */
const PATIENT = {
  tickMs: 250,
  hangMs: 120_000,
  heartbeatMs: 500,
  leaseMs: 20_000,
  heartbeatTimeoutMs: 30_000,
  linkTimeoutMs: 60_000,
};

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

/** Returns the Redis and Redis Cluster ports of the first node. */
async function startNodes() {
  const { startNode } = await import(`${dist}/node/start-node.js`);
  const { freePorts } = await import(`${dist}/bench/cluster/free-ports.js`);
  const listeners = ['redisListen', 'redisClusterListen', 'listen', 'controlListen', 'dataListen'];
  const ports = await freePorts(3 * listeners.length);
  const nodes = ['n1', 'n2', 'n3'].map((id, i) => ({
    id,
    dataDir: join(folder, id),
    ...Object.fromEntries(listeners.map((name, j) => [name, `127.0.0.1:${ports[i * listeners.length + j]}`])),
  }));
  const peers = nodes.map(({ id, controlListen }) => `${id}=${controlListen}`);
  const common = { peers, httpListen: 'off', sentinelListen: 'off', compression: 'off', logLevel: 'error', ...PATIENT };
  const listener = { onView() {}, onObstacle() {}, onFailure: console.error };
  await Promise.all(nodes.map((node) => startNode({ ...node, ...common }, listener, 'dcache')));
  return ports;
}

const encode = (words) => `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;

async function ask(socket, ...words) {
  socket.write(encode(words));
  return String(await once(socket, 'data'));
}

/** Sends a request, and counts the asynchronous resources that are created until its reply. */
function countResources(socket, words) {
  const counts = { promises: 0, tasks: 0 };
  const hook = createHook({ init: (_, type) => counts[type === 'PROMISE' ? 'promises' : 'tasks']++ });
  return new Promise((resolve) => {
    socket.once('data', () => {
      hook.disable();
      resolve(counts);
    });
    socket.write(encode(words), () => hook.enable());
  });
}

function ownBytes({ callFrame, selfSize, children }, isCalledByOwn = false) {
  const isOwn = isCalledByOwn || callFrame.url.startsWith(dist);
  return children.reduce((sum, child) => sum + ownBytes(child, isOwn), isOwn ? selfSize : 0);
}

async function measure(socket, words) {
  heldTimers = [];
  // This request takes the work that the timers have left.
  await ask(socket, ...words);
  const resources = await countResources(socket, words);
  await session.post('Profiler.takePreciseCoverage');
  await session.post('HeapProfiler.startSampling', {
    samplingInterval: 8,
    includeObjectsCollectedByMajorGC: true,
    includeObjectsCollectedByMinorGC: true,
  });
  const reply = await ask(socket, ...words);
  const { profile } = await session.post('HeapProfiler.stopSampling');
  const { result } = await session.post('Profiler.takePreciseCoverage');
  for (const run of heldTimers) run();
  heldTimers = undefined;
  if (reply.startsWith('-')) throw new Error(reply);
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

const [socket, clusterSocket] = (await startNodes())
  .slice(0, 2)
  .map((port) => connect({ port, host: '127.0.0.1', noDelay: true }));
// This command needs the newest cluster version.
while ((await ask(socket, 'HTTL', 'key', 'FIELDS', '1', 'field')).startsWith('-')) await sleep(50);
const tags = {};
for (let i = 0; tags.local === undefined || tags.forwarded === undefined; i++)
  tags[(await ask(clusterSocket, 'GET', `{${i}}`)).startsWith('-MOVED') ? 'forwarded' : 'local'] ??= `{${i}}`;

const keys = 'one two three four five six seven eight nine ten'.split(' ');
const requests = [
  ...Object.entries(tags).flatMap(([where, tag]) => [
    [where, 'SET', `${tag}s`, 'v'.repeat(100)],
    [where, 'GET', `${tag}s`],
    [where, 'EVAL', SCRIPT, '1', `${tag}n`],
  ]),
  ['ten-key', 'MSET', ...keys.flatMap((key) => [key, 'v'.repeat(100)])],
  ['ten-key', 'MGET', ...keys],
];
const costs = {};
for (const [kind, ...words] of requests) {
  const least = (costs[`${kind} ${words[0]}`] = {});
  for (let i = 0; i < WARM_UP; i++) await ask(socket, ...words);
  for (let i = 0; i < SAMPLES; i++) {
    for (const [name, count] of Object.entries(await measure(socket, words)))
      least[name] = Math.min(least[name] ?? Infinity, count);
  }
}
process.stdout.write(JSON.stringify(costs), () => process.exit(0));
