/**
 * `npm run bench -- reshape` changes the erasure code of ten nodes to RS(8,2) and back, while clients that check every
 * reply send as much as they can. It reports what they see, and the resident memory at each stage. Options:
 *
 *   --mib=1024           the size of the values, which are stored uncompressed
 *   --value=1024         the size of one value in bytes
 *   --nodes=10
 *   --from=3+2 --to=8+2  the codes
 *   --persist=stop       the flag of the nodes
 *   --json               one JSON object instead of tables
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { plainTable } from '../../src/cli/tables/tables.js';
import type { Code } from '../../src/core/cluster/code-layout.js';
import { processResidentBytes } from '../../src/platform/system/resident-memory.js';
import { CheckedLoad } from '../support/checked-load.js';
import type { PhaseStats } from './growth/steady-load.js';
import { phasesTable } from './growth/tables.js';
import { withPeak } from './resident/measured-cluster.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE, refuse, print, parseFlags } from './shared/command-line.js';

const CLIENTS = 32;
const WARM_UP_MS = 5_000;
const STEADY_MS = 8_000;
/** An idle node shrinks its heaps within this time. */
const IDLE_MS = 20_000;
const MIB = 2 ** 20;

const flags = parseFlags({
  mib: '1024',
  value: '1024',
  nodes: '10',
  from: '3+2',
  to: '8+2',
  persist: 'stop',
  json: false,
});

interface Stage {
  readonly name: string;
  /** The totals of all nodes, at the end of the stage and at its peak. */
  readonly storeMib: number;
  readonly residentMib: number;
  readonly peakMib: number;
}

function codeOf(text: string): Code {
  const [, k, m] = /^(\d+)\+(\d+)$/.exec(text) ?? [];
  if (k !== undefined && m !== undefined) return { k: Number(k), m: Number(m) };
  return refuse(`a code has data and parity positions like 3+2, not "${text}"`);
}

async function stage(cluster: BenchCluster, name: string, work: () => Promise<unknown>): Promise<Stage> {
  print(name);
  const [, peakBytes] = await withPeak(() => cluster.pids, work);
  const { nodes } = await cluster.untilServing();
  const totalMib = (sizes: readonly number[]): number => Math.round(sizes.reduce((a, b) => a + b) / MIB);
  const residentMib = totalMib(cluster.pids.map((pid) => processResidentBytes(pid) ?? 0));
  return { name, storeMib: totalMib(nodes.map(({ bytes }) => bytes)), residentMib, peakMib: totalMib([peakBytes]) };
}

async function reshape(cluster: BenchCluster, { k, m }: Code): Promise<void> {
  const args = ['cluster', 'reshape', '--k', `${k}`, '--m', `${m}`, '--yes', '--endpoints', cluster.endpoints.join()];
  const command = cluster.spawn('reshape', args);
  const progress = setInterval(() => print(command.tail.trimEnd().split('\n').at(-1) ?? ''), STEADY_MS);
  const { exitCode } = await command.exited;
  clearInterval(progress);
  if (exitCode !== 0) throw new Error(command.tail);
}

const [from, to] = [codeOf(flags.from), codeOf(flags.to)];
const valueBytes = Number(flags.value);
const load = new CheckedLoad({
  keys: Math.floor((Number(flags.mib) * MIB) / valueBytes),
  valueBytes,
  clients: CLIENTS,
});
const shape = { mode: 'ecc', nodes: Number(flags.nodes), code: from } as const;
const cluster = await BenchCluster.start(shape, { persist: flags.persist, compression: 'off' });
const stages: Stage[] = [];
let phases: readonly PhaseStats[];
try {
  const nodes = [...cluster.plans.values()];
  const nameOf = ({ k, m }: Code): string => `RS(${k},${m})`;
  const measure = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    load.enter(name);
    stages.push(await stage(cluster, name, work));
  };
  stages.push(await stage(cluster, 'loaded', () => load.fill(nodes)));
  load.start(nodes, 'warm-up');
  await sleep(WARM_UP_MS);
  await measure(nameOf(from), () => sleep(STEADY_MS));
  for (const code of [to, from]) {
    await measure(`to ${nameOf(code)}`, () => reshape(cluster, code));
    await measure(nameOf(code), () => sleep(STEADY_MS));
  }
  phases = (await load.stop()).slice(1);
  await load.checkAll(nodes);
  stages.push(await stage(cluster, 'idle', () => sleep(IDLE_MS)));
} catch (error) {
  for (const id of cluster.founders) print(cluster.node(id).tail);
  throw error;
} finally {
  await cluster.stop();
}

const { violations } = load;
if (flags.json) {
  process.stdout.write(`${JSON.stringify({ machine: MACHINE, stages, phases, violations }, null, 2)}\n`);
} else {
  const rateOf = (i: number): number | string => {
    const phase = phases[i - 1];
    return phase === undefined ? '' : Math.round(phase.requests / phase.seconds);
  };
  const rows = stages.map(({ name, storeMib, residentMib, peakMib }, i) => [
    name,
    storeMib,
    residentMib,
    peakMib,
    rateOf(i),
  ]);
  const waits = [...load.longestMs].map(([name, ms]) => [name, Math.round(ms)]);
  const longest = plainTable(['', 'longest ms'], waits);
  const memory = plainTable(['', 'store MiB', 'resident MiB', 'peak MiB', 'requests/s'], rows);
  process.stdout.write(`\n${memory}\n\n${phasesTable(phases)}\n\n${longest}\n\n${violations.length} wrong replies\n`);
}
for (const violation of violations.slice(0, 10)) print(violation);
if (violations.length > 0) process.exitCode = 1;
