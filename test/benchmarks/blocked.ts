/**
 * `npm run bench -- blocked` measures jobs per second through one list, with eight workers in BLPOP at all three nodes.
 *
 *   --mode=ecc --seconds=3     per workload
 *   --program=PATH             bin/dcache of another build
 */
import { runLanes } from '../../src/bench/measure/load.js';
import { startDcache } from './redis/systems.js';
import { parseFlags } from './shared/command-line.js';

const WORKERS = 8;

const values = parseFlags({ mode: 'ecc', seconds: '3', program: undefined });
const system = await startDcache(values.mode === 'raft' ? 'raft' : 'ecc', undefined, values.program);

async function jobsPerSecond(producerCount: number, workerCount: number): Promise<number> {
  const [producers, workers] = [system.cluster.connectRedis(producerCount), system.cluster.connectRedis(workerCount)];
  const startMs = performance.now();
  let jobs = 0;
  const working = workers.map(async (worker) => {
    while ((await worker.blpop('jobs', 0))?.[1] === 'job');
  });
  const until = (): boolean => performance.now() - startMs >= 1000 * Number(values.seconds);
  await runLanes({ lanes: producerCount, until }, (lane) => producers[lane]!.rpush('jobs', 'job').then(() => jobs++));
  await producers[0]?.rpush('jobs', ...Array<string>(WORKERS).fill('stop'));
  await Promise.all(working);
  const seconds = (performance.now() - startMs) / 1000;
  await producers[0]?.del('jobs');
  for (const client of [...producers, ...workers]) client.disconnect();
  return Math.round(jobs / seconds);
}

try {
  // This warms the nodes up.
  await jobsPerSecond(4, WORKERS);
  console.log(`1 producer, no workers: ${await jobsPerSecond(1, 0)}`);
  console.log(`1 producer: ${await jobsPerSecond(1, WORKERS)}`);
  console.log(`8 producers: ${await jobsPerSecond(8, WORKERS)}`);
} finally {
  await system.stop();
}
