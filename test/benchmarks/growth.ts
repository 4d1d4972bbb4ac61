/**
 * `npm run bench -- growth` grows an ecc mode cluster of real processes from five nodes to ten, while a client sends a
 * fifth of their maximum request rate. It reports what the client sees before, during and after the rebalancing, how
 * long that takes, and what each node holds afterwards. Options:
 *
 *   --keys=100000        the number of 1 KiB values that are written first
 *   --rate=500           a fixed rate in ops/s, instead of a fifth of the measured maximum
 *   --code=2+1           the erasure code; the default is 3+2
 *   --capacity           measures instead how much five nodes accept, and how much ten do after growing
 *   --cap=1024           the memory limit of a node in MiB; the default allows the usual number of groups
 *   --json               one JSON object instead of tables
 */
import { freemem } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { DcacheConnection } from '../../src/bench/run/cache-connection.js';
import { workloadNamed } from '../../src/bench/workload/workloads.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { measureCapacity } from './growth/capacity.js';
import { growBy, type Growth } from './growth/grow.js';
import { fillWith, SteadyLoad, type PhaseStats } from './growth/steady-load.js';
import { capacityTable, nodesTable, phasesTable } from './growth/tables.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE, refuse, print, parseFlags } from './shared/command-line.js';

const NODES = 5;
const ADDED = 5;
/** The memory limit in MiB below which a new cluster has fewer groups than by default (cluster/map/map-planner.ts). */
const DEFAULT_LIMIT_MIB: Readonly<Record<string, number>> = { '3+2': 1440, '2+1': 608 };
/** The benchmark uses only this share of the free memory, so that other processes keep running. */
const MAX_MEMORY_FRACTION = 0.5;

const CLIENTS = 64;
const WARM_UP_MS = 3_000;
const CAPACITY_MS = 8_000;
const QUIET_MS = 15_000;
const LOAD_FRACTION = 1 / 5;
const TIMEOUT_MS = 5_000;

const flags = parseFlags({
  keys: '100000',
  rate: undefined,
  code: '3+2',
  capacity: false,
  cap: undefined,
  json: false,
});

function numberOf(flag: 'keys' | 'rate' | 'cap', text: string): number {
  const value = Number(text);
  return value > 0 ? value : refuse(`--${flag} takes a number above 0; got "${text}"`);
}

function shapeOf(code: string): ClusterShape {
  const [, k, m] =
    /^(\d)\+(\d)$/.exec(code) ?? refuse(`--code takes data and parity positions like 3+2, not "${code}"`);
  return { mode: 'ecc', nodes: NODES, code: { k: Number(k), m: Number(m) } };
}

async function underLoad(
  shape: ClusterShape,
): Promise<{ readonly rate: number; readonly phases: readonly PhaseStats[]; readonly growth: Growth }> {
  const workload = { ...workloadNamed('ycsb-a'), keys: numberOf('keys', flags.keys) };
  const cluster = await BenchCluster.start(shape);
  const connection = new DcacheConnection(cluster.endpoints, TIMEOUT_MS);
  try {
    print(`${NODES} nodes get ${workload.keys} entries`);
    await fillWith(connection, workload);
    const load = new SteadyLoad(connection, workload);
    await load.capacity(CLIENTS, WARM_UP_MS);
    const rate =
      flags.rate === undefined
        ? Math.round(LOAD_FRACTION * (await load.capacity(CLIENTS, CAPACITY_MS)))
        : numberOf('rate', flags.rate);
    print(`${rate} ops/s from now on`);
    load.start(rate, 'before');
    await pause(QUIET_MS);
    print(`${ADDED} nodes are added`);
    load.enter('nodes start');
    const growth = await growBy(cluster, ADDED, () => load.enter('rebalancing'));
    load.enter('after');
    await pause(QUIET_MS);
    return { rate, phases: await load.stop(), growth };
  } finally {
    await connection.close();
    await cluster.stop();
  }
}

const shape = shapeOf(flags.code);

if (flags.capacity) {
  const defaultMib = DEFAULT_LIMIT_MIB[flags.code] ?? refuse(`--cap is required with --code=${flags.code}`);
  const limitMib = flags.cap === undefined ? defaultMib : numberOf('cap', flags.cap);
  const needed = (NODES + ADDED) * limitMib;
  const allowed = (MAX_MEMORY_FRACTION * freemem()) / 2 ** 20;
  if (needed > allowed) {
    refuse(
      `${NODES + ADDED} nodes of ${limitMib} MiB are more than half of the free memory: choose a smaller --cap, or --code=2+1`,
    );
  }
  const ackedBytes = await measureCapacity({ shape, limitMib, added: ADDED });
  process.stdout.write(
    flags.json ? `${JSON.stringify({ machine: MACHINE, limitMib, ackedBytes }, null, 2)}\n` : capacityTable(ackedBytes),
  );
} else {
  const { rate, phases, growth } = await underLoad(shape);
  if (flags.json) process.stdout.write(`${JSON.stringify({ machine: MACHINE, rate, phases, growth }, null, 2)}\n`);
  else {
    process.stdout.write(`\n${rate} ops/s, half of them sets\n\n${phasesTable(phases)}\n\n`);
    process.stdout.write(
      `${growth.moves} positions moved in ${growth.movingSeconds.toFixed(1)} s\n\n${nodesTable(growth.report)}\n`,
    );
  }
}
