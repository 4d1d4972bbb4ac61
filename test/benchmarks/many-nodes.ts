/**
 * `npm run bench -- many-nodes` measures the Raft leader's work, in virtual time, in clusters too large for one
 * machine: while idle, after a third of the nodes fail, when they return, and while one node in ten is added. Options:
 *
 *   --nodes=12,30,99,300       one cluster after the other
 *   --groups=4000              per cluster; the default gives 40 positions per node
 */
import type { NodeId } from '../../src/base/ids.js';
import { SimulatedCluster, type Work } from './many-nodes/simulated-cluster.js';
import { parseFlags } from './shared/command-line.js';

const CODE = { k: 3, m: 2 };
const POSITIONS = 40;
const TIMEOUT_MS = 600_000;

const flags = parseFlags({ nodes: '12,30,99,300', groups: undefined });

function groupsOver(nodes: number, count: number): readonly (readonly NodeId[])[] {
  const nodeId = (number: number): NodeId => `n${String(number % nodes).padStart(4, '0')}` as NodeId;
  // Each pass uses another stride, so that the groups of a node have different members, with as few as possible from
  // one third of the nodes.
  const strides = Array.from({ length: Math.floor((nodes - 1) / (CODE.k + CODE.m - 1)) }, (_, i) => i + 1);
  const spreading = strides.filter((stride) => stride % 3 > 0);
  return Array.from({ length: count }, (_, group) => {
    const stride = spreading[Math.floor(group / nodes) % spreading.length] ?? 1;
    return Array.from({ length: CODE.k + CODE.m }, (_, position) => nodeId(group + position * stride));
  });
}

const reported = ({ busyMs, heartbeats, commands }: Work): string =>
  `${busyMs.toFixed(1)} ms a second for ${heartbeats.toFixed(0)} heartbeats and ${commands.toFixed(0)} commands`;
const seconds = (ms: number | undefined): string =>
  ms === undefined ? 'not in ten minutes' : `${(ms / 1000).toFixed(1)} s`;

process.once('SIGINT', () => process.exit());
for (const nodes of flags.nodes.split(',').map(Number)) {
  const count = flags.groups === undefined ? (POSITIONS * nodes) / (CODE.k + CODE.m) : Number(flags.groups);
  const cluster = new SimulatedCluster(CODE, nodes, groupsOver(nodes, count));
  const print = (what: string): void => void process.stdout.write(`  ${what}\n`);
  process.stdout.write(`${nodes} nodes, ${count} groups, a map of ${(cluster.mapBytes / 1024).toFixed(0)} KiB\n`);
  cluster.run(2_000);
  print(`nothing happens: ${reported(cluster.run(2_000))}`);
  cluster.kill((number) => number % 3 === 0);
  print(`a third is lost: ${reported(cluster.run(3_000))}`);
  cluster.start();
  const recovered = cluster.runUntil(() => cluster.unfinished === 0, TIMEOUT_MS);
  print(`it is back, and in sync after ${seconds(recovered.tookMs)}: ${reported(recovered.work)}`);
  // Zones of unequal size could not share the positions evenly.
  cluster.add(3 * Math.ceil(nodes / 30));
  const isBalanced = (): boolean =>
    cluster.unfinished === 0 && cluster.positionRange[0] - cluster.positionRange[1] <= 2;
  const grown = cluster.runUntil(isBalanced, TIMEOUT_MS);
  print(`one in ten is added, and has its share after ${seconds(grown.tookMs)}: ${reported(grown.work)}`);
}
