/**
 * `npm run bench -- degraded` fills a cluster, kills m nodes one after another, and starts them again, under a closed
 * loop of 48 Redis clients that verify every value. It prints one line per phase. The network figure is that of the
 * loopback interface, so it needs Linux and a quiet machine or a network namespace. Options:
 *
 *   --code=3,2       k and m; the cluster has k + m nodes
 *   --mib=256        --max-memory of each node
 *   --fill=0.75      the share of the limit that is loaded; above 1 the nodes evict with lru
 *   --writes=0.1     the share of SETs
 *   --zipf=0         the exponent of the key popularity, below 1; 0 is uniform
 *   --rate=0         requests per second; 0 is as many as the cluster serves
 *   --warm-up=10     seconds before the first phase; a full cache needs a minute to reach its steady state
 *   --seconds=10     the length of a phase
 *   --down=M         the number of nodes to kill
 *   --phases=2       the phases after each kill and after the resync; `--down=1 --seconds=60 --phases=30` is a soak test
 *   --rolling        restarts every node gracefully instead
 *   --prof=FOLDER    CPU profiles of the nodes that are not killed
 */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isRedundant } from '../support/process-cluster.js';
import { PhaseLoad, VALUE_BYTES } from './degraded/phase-load.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { parseFlags } from './shared/command-line.js';

const FAILOVER_MS = 3_000;
const MAX_RESYNC_SECONDS = 900;

const flags = parseFlags({
  code: '3,2',
  mib: '256',
  fill: '0.75',
  writes: '0.1',
  zipf: '0',
  rate: '0',
  'warm-up': '10',
  seconds: '10',
  phases: '2',
  down: undefined,
  rolling: false,
  prof: undefined,
});
const [k = 3, m = 2] = flags.code.split(',').map(Number);
const fill = Number(flags.fill);
const keys = Math.floor(((k + m) * Number(flags.mib) * 2 ** 20 * fill) / (((VALUE_BYTES + 16) * (k + m)) / k + 90));
const execArgv = flags.prof === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${resolve(flags.prof)}`];
const cluster = await BenchCluster.start(
  { mode: 'ecc', nodes: k + m, code: { k, m }, execArgv },
  { 'max-memory': `${flags.mib}mb`, eviction: fill > 1 ? 'lru' : 'noeviction' },
);
const load = new PhaseLoad(cluster, {
  keys,
  writes: Number(flags.writes),
  zipf: Number(flags.zipf),
  rate: Number(flags.rate),
});
const onePhase = (): Promise<void> => sleep(1_000 * Number(flags.seconds));

async function resync(ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => cluster.start(id)));
  for (let seconds = 0; seconds < MAX_RESYNC_SECONDS; seconds++) {
    await sleep(1_000);
    const report = await cluster.status(ids[0] ?? '');
    if (report !== undefined && isRedundant(report)) return;
  }
  throw new Error(`the resync of ${ids.join(' and ')} did not finish`);
}

try {
  const victims = flags.rolling ? [] : cluster.founders.slice(-Number(flags.down ?? m)).reverse();
  load.connectExcept(victims);
  await load.fill();
  await load.run(sleep(1_000 * Number(flags['warm-up'])));
  await load.measure('healthy', onePhase);
  for (const [i, id] of victims.entries()) {
    await cluster.node(id).kill();
    await sleep(FAILOVER_MS);
    for (let phase = 1; phase <= Number(flags.phases); phase++) await load.measure(`${i + 1} down #${phase}`, onePhase);
  }
  if (!flags.rolling) await load.measure('resync', () => resync(victims));
  for (const id of flags.rolling ? cluster.founders : []) {
    load.connectExcept([id]);
    await load.measure(`restart ${id}`, async () => {
      cluster.node(id).signal('SIGTERM');
      await cluster.node(id).exited;
      await resync([id]);
    });
  }
  for (let phase = 1; phase <= Number(flags.phases); phase++) await load.measure(`whole again #${phase}`, onePhase);
} finally {
  await cluster.stop(flags.prof === undefined ? 'SIGKILL' : 'SIGTERM');
}
