/**
 * Runs the concurrent clients in their own thread, so that they do not wait for the client whose work is measured.
 * Messages start and stop it.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { Redis } from 'ioredis';

const clients = workerData.map(({ host, port }) => {
  const client = new Redis(port, host, { maxRetriesPerRequest: 0 });
  client.on('error', () => undefined); // The requests report their own failures.
  return client;
});
let round = { longestMs: 0, failed: 0, isOver: true };

/** Sets and gets a key every few milliseconds. */
async function ask(redis, number, round) {
  for (let i = 0; !round.isOver; i++) {
    const key = `other:${number}:${i % 100}`;
    const beganMs = performance.now();
    await (i % 2 === 0 ? redis.set(key, 'v') : redis.get(key)).catch(() => round.failed++);
    round.longestMs = Math.max(round.longestMs, performance.now() - beganMs);
    round.requests++;
    if (round.pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, round.pauseMs));
  }
}

let work = Promise.resolve();
parentPort.on('message', async (what) => {
  if (what !== 'end') {
    round = { ...what, beganMs: performance.now(), requests: 0, longestMs: 0, failed: 0, isOver: false };
    work = Promise.all(clients.map((redis, number) => ask(redis, number, round)));
  } else {
    round.isOver = true;
    await work;
    const perSecond = Math.round((1000 * round.requests) / (performance.now() - round.beganMs));
    parentPort.postMessage({ longestMs: Math.round(round.longestMs), failed: round.failed, perSecond });
  }
});
