/** Tests I130 as a property: the real planners drive random clusters, and model-cluster.ts checks every step. */
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { forecastAddition, forecastRemoval } from '../../../../src/service/reports/status/layout-change.js';
import { type LayoutSummary, layoutSummaryOf } from '../../../../src/service/reports/status/layout.js';
import { runs } from '../../../support/effort.js';
import { seedsOf } from '../../../support/seeds.js';
import { GIB, LARGE_DISK, type Machine, MIB, ModelCluster } from './model-cluster.js';

const CLUSTERS = { 'in memory': runs(160), 'on disk': runs(96) };
const EVENTS = 10;
const MAX_NODES = 16;
const CODES = [
  { k: 1, m: 0 },
  { k: 2, m: 0 },
  { k: 2, m: 1 },
  { k: 2, m: 1 },
  { k: 3, m: 1 },
  { k: 3, m: 2 },
  { k: 3, m: 2 },
  { k: 4, m: 2 },
  { k: 4, m: 3 },
];
const LIMITS = [[Infinity], [GIB], [256 * MIB, GIB], [GIB, 2 * GIB, 8 * GIB], [512 * MIB, 4 * GIB, Infinity]];
const FILLS = [0, 0.3, 0.6, 0.9, 1];
const INDEX_SHARES = [0, 0.03, 0.3];
const DISKS = [LARGE_DISK, LARGE_DISK, { ...LARGE_DISK, maxBytes: GIB / 4 }, { ...LARGE_DISK, maxBytes: 0 }];

function machineSource(prng: Prng, parityDisk: Machine['parityDisk']): () => Machine {
  const zones = prng.pick(['a', 'ab', 'abc', 'abc', 'abc', 'abcd', 'abcdefgh']).split('');
  const [limits, workers] = [prng.pick(LIMITS), prng.pick([[1], [1], [1, 2], [1, 1, 3]])];
  return () => ({
    zone: prng.pick(zones),
    limitBytes: prng.pick(limits),
    workers: prng.pick(workers),
    parityDisk,
  });
}

function expectSummary(summary: LayoutSummary | undefined, cluster: ModelCluster, what: string): void {
  const { tolerance, capacityBytes } = cluster;
  const { nodesMayFail, zonesMayFail = tolerance.zones, capacityBytes: stated } = summary ?? {};
  expect([nodesMayFail, zonesMayFail], what).toEqual([Math.max(0, tolerance.nodes), tolerance.zones]);
  // The two round differently.
  expect(stated ?? Infinity, what).toBeCloseTo(capacityBytes, -1);
}

/** An empty cluster does not show how large its indexes will be. */
function fill(cluster: ModelCluster, prng: Prng): ModelCluster {
  return cluster.fill(prng.pick(FILLS.filter((share) => share > 0 || cluster.indexShare === 0)));
}

function runEvent(cluster: ModelCluster, prng: Prng, someMachine: () => Machine): void {
  const { machines, map } = cluster;
  const { nodeId: machine, isUp, workers = 1 } = prng.pick(machines);
  // A forecast does not know when a missing node returns.
  const isWhole =
    machines.every((each) => each.isUp) && map.groups.every(({ holders, inSync }) => inSync.length === holders.length);
  const mayFail = cluster.tolerance.machines > 0;
  const event = prng.pick(['add', 'add', 'add', 'remove', 'fail', 'fail', 'lose disk', 'write']);
  if (event === 'write') fill(cluster, prng);
  else if (event === 'add' && cluster.nodes.size < MAX_NODES) {
    const added = { ...someMachine(), ...(isWhole && { workers: machines[0]?.workers ?? 1 }) };
    const stated = { zone: added.zone, limitBytes: added.limitBytes * (added.workers ?? 1) };
    const forecast = isWhole ? forecastAddition(cluster.report(), cluster.nextName, stated) : undefined;
    cluster.add(added);
    cluster.settle();
    if (isWhole) expectSummary(forecast?.after, cluster, 'the forecast of an addition');
  } else if (event === 'remove' && (mayFail || !isUp) && cluster.nodes.size > workers) {
    const forecast = isWhole ? forecastRemoval(cluster.report(), cluster.workersOf(machine)) : undefined;
    cluster.remove(machine);
    if (isWhole) expectSummary(forecast?.after, cluster, 'the forecast of a removal');
  } else if (!isUp) cluster.setUp(machine, true);
  else if (event === 'fail' && mayFail) cluster.setUp(machine, false);
  else if (event === 'lose disk' && mayFail) cluster.loseDisk(machine);
  cluster.settle();
  if (cluster.machines.every((each) => each.isUp))
    expectSummary(layoutSummaryOf(cluster.report()), cluster, 'the status');
}

test.each(['in memory', 'on disk'] as const)(
  'with parity %s, no step lowers a tolerance or evicts, all steps end, and the forecasts come true',
  (where) => {
    const total = { votes: 0, moves: 0, replacements: 0 };
    for (const seed of seedsOf(CLUSTERS[where])) {
      const prng = new Prng(seed);
      const [disk, indexShare] = where === 'on disk' ? [prng.pick(DISKS), prng.pick(INDEX_SHARES)] : [undefined, 0];
      const [code, someMachine] = [prng.pick(CODES), machineSource(prng, disk)];
      const founders = Array.from({ length: code.k + code.m + prng.below(3) }, someMachine);
      try {
        const cluster = new ModelCluster(code, founders, prng.pick([1, 2, 4]));
        cluster.indexShare = indexShare;
        fill(cluster, prng).settle();
        for (let i = 0; i < EVENTS; i++) runEvent(cluster, prng, someMachine);
        for (const kind of ['votes', 'moves', 'replacements'] as const) total[kind] += cluster.steps[kind];
      } catch (cause) {
        throw new Error(`the cluster of seed ${seed} failed`, { cause });
      }
    }
    for (const count of Object.values(total)) expect(count).toBeGreaterThan(CLUSTERS[where]);
  },
);
