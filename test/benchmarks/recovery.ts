/**
 * `npm run bench -- recovery` kills and restarts a node of an RS(3,2) cluster of real processes, first while idle and
 * then under a load of sets. It also pauses the node for 5 s under that load, so that it keeps its memory.
 *
 * It reports the time until the cluster is fully redundant; the segment throughput in MB/s for data and parity holders;
 * the bytes sent and kept; the nodes' CPU time; and the
 * sets served meanwhile. Without clients, the rates show how fast a resync can be. With clients, the sets show the
 * capacity that it leaves. Options:
 *
 *   --mib=1024        bytes of values in the cluster
 *   --only=quiet      one of quiet, killed, paused; more than one with commas
 *   --rate=50mb       --recovery-rate of the nodes
 *   --prof=FOLDER     CPU profiles of all nodes
 *   --json            one JSON object instead of tables
 */
import { resolve } from 'node:path';
import { formatBytes } from '../../src/base/amounts.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { fill } from './ecc/entries.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { measureRejoin, type RejoinRow, type Scenario } from './recovery/returns.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE, refuse, print, parseFlags } from './shared/command-line.js';

const flags = parseFlags({ mib: '1024', only: 'quiet,killed,paused', rate: 'off', prof: undefined, json: false });
const SIZE = { keyBytes: 16, valueBytes: 4096 };
const entries = Math.floor((Number(flags.mib) * 1024 * 1024) / SIZE.valueBytes);
if (!(entries > 0)) refuse(`--mib takes a number above 0; got "${flags.mib}"`);
const LANES = 32;
const SCENARIOS: Readonly<Record<string, Scenario>> = {
  quiet: { outage: 'killed', lanes: 0 },
  killed: { outage: 'killed', lanes: LANES },
  paused: { outage: 'paused 5 s', lanes: LANES },
};
const scenarios = flags.only.split(',').map((name) => {
  const scenario = SCENARIOS[name];
  if (scenario !== undefined) return scenario;
  return refuse(`--only takes names of ${Object.keys(SCENARIOS).join(', ')}; got "${name}"`);
});

const execArgv = flags.prof === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${resolve(flags.prof)}`];
const cluster = await BenchCluster.start({ ...eccShape(RS_3_2), execArgv }, { 'recovery-rate': flags.rate });
const client = cluster.connect();
const rows: RejoinRow[] = [];
try {
  await fill(client, SIZE, 0, entries);
  await cluster.untilFullyRedundant(60_000);
  for (const scenario of scenarios) {
    const row = await measureRejoin(cluster, client, SIZE, entries, 'n2', scenario);
    rows.push(row);
    print(
      `${scenario.outage}, ${scenario.lanes} lanes: ${row.seconds.toFixed(1)} s, sent ${formatBytes(row.sentBytes)}, kept ${formatBytes(row.keptBytes)}`,
    );
  }
} finally {
  await cluster.stop(flags.prof === undefined ? 'SIGKILL' : 'SIGTERM');
}

if (flags.json) process.stdout.write(`${JSON.stringify({ machine: MACHINE, rows }, null, 2)}\n`);
else {
  const rate = (value: number | undefined): string => (value === undefined ? '-' : value.toFixed(0));
  const percent = (part: number | undefined): string => (part === undefined ? '-' : `${(100 * part).toFixed(0)}%`);
  const head = [
    'away',
    'lanes of sets',
    'redundant after s',
    'refill s',
    'of that sending s',
    'sent',
    'kept',
    'sending MB/s',
    'data MB/s',
    'parity MB/s',
    'CPU ms/MiB',
  ];
  const cells = rows.map((row) => [
    row.outage,
    String(row.lanes),
    row.seconds.toFixed(1),
    row.resyncSeconds.toFixed(1),
    row.sendingSeconds.toFixed(1),
    formatBytes(row.sentBytes),
    formatBytes(row.keptBytes),
    rate(row.sendingRate),
    rate(row.dataRate),
    rate(row.parityRate),
    row.cpuMsPerMib?.toFixed(1) ?? '-',
    percent(row.throughputRatio),
    percent(row.resyncThroughputRatio),
    `${row.loopDelayMs.toFixed(1)} / ${row.resyncLoopDelayMs.toFixed(1)}`,
  ]);
  process.stdout.write(`${plainTable([...head, 'sets kept', 'refilling', 'loop p99 ms'], cells)}\n`);
}
