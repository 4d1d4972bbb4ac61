/** Lets positions move and be replaced in a cache that evicts (docs/internals/placement.md, I130). */
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import type { MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { atLeader, reportDefect } from '../administrator.js';
import { readmit } from '../readmission.js';
import type { Parameters } from '../scenario/parameters.js';
import { ECC, faultFreeEcc } from './calm-parameters.js';
import { type Director, type Scenario, setOf } from './director.js';

const CODE = { k: 2, m: 1 };
const REPLACE_AFTER_MS = 1_000;
const MIN_BYTES = minMemoryLimitBytes({ ...CODE, layout: ECC.layout });
const LARGE: MemoryRules = { maxBytes: 2 * MIN_BYTES, policy: 'lru' };
/** The link timeout is below the delay of a probe. */
const SHORT_LINK_TIMEOUT = {
  ...ECC.timings,
  heartbeatMs: 40,
  leaseMs: 120,
  heartbeatTimeoutMs: 133,
  linkTimeoutMs: 150,
};
const VALUE = 'x'.repeat(3_000);

function fourNodes(fourth: MemoryRules): Parameters {
  const base = faultFreeEcc({ code: CODE, replaceAfterMs: REPLACE_AFTER_MS });
  return { ...base, nodes: 4, memoryRules: [LARGE], memoryRulesOf: { n4: fourth } };
}

const evictions = (sim: Director): number => sim.world.mode.counts()['values evicted'] ?? 0;
const positionsOf = (sim: Director, host: string): number =>
  sim.ecc.map.groups.filter(({ holders }) => holders.some((holder) => holder === host)).length;

/** Returns the number of evictions once they have begun and ended. */
async function fillUp(sim: Director): Promise<number> {
  for (let batch = 0; evictions(sim) === 0; batch++)
    await Promise.all(Array.from({ length: 20 }, (_, i) => sim.ask(sim.leader, setOf(`${batch}:${i}`, VALUE))));
  // Idle compaction follows, and may evict a few values for its moves.
  await sim.pass(13_000);
  return evictions(sim);
}

/** @param slowdown How many times slower the disks of the followers are. */
function removalWithShortLinkTimeout(nodes: number, slowdown: number): Scenario {
  const steps = async (sim: Director): Promise<void> => {
    const { world } = sim;
    const node = sim.node('n4');
    await sim.moveLeadershipFrom(node);
    for (const each of world.nodes) if (each !== sim.leader && each !== node) each.disk.slowDown(slowdown);
    node.hasBeenRemoved = true;
    atLeader(world, (control) => control.removeNode(node.host)).catch((error: unknown) => reportDefect(world, error));
    await sim.until('the positions move', () => positionsOf(sim, node.host) === 0);
    sim.expect(
      'no move is given up',
      sim.ecc.commands.filter(({ type }) => type === 'stop-joining'),
      [],
    );
    for (const { disk } of world.nodes) disk.recover();
    await readmit(world, node);
  };
  return [{ ...faultFreeEcc({ code: CODE, timings: SHORT_LINK_TIMEOUT }), nodes }, steps];
}

export const GROWTH_SCENARIOS: Record<string, Scenario> = {
  'a smaller node joins a full cache': [
    fourNodes({ ...LARGE, maxBytes: MIN_BYTES }),
    async (sim) => {
      const small = sim.node('n4');
      await sim.moveLeadershipFrom(small);
      small.crash();
      await sim.until('the others take its positions', () => positionsOf(sim, 'n4') === 0);
      await sim.pass(1_000);
      const before = await fillUp(sim);
      small.start();
      await sim.pass(4_000);
      sim.expect('I130: a move evicts nothing', evictions(sim), before);
    },
  ],

  'a small node joins a large one and small ones': [
    {
      ...faultFreeEcc({ code: CODE, replaceAfterMs: REPLACE_AFTER_MS, groupsPerNode: 4 }),
      nodes: 6,
      memoryRules: [{ ...LARGE, maxBytes: 4 * MIN_BYTES }],
      memoryRulesOf: { n1: { ...LARGE, maxBytes: 10 * MIN_BYTES } },
    },
    async (sim) => {
      const small = sim.node('n6');
      await sim.moveLeadershipFrom(small);
      small.crash();
      await sim.until('the others take its positions', () => positionsOf(sim, 'n6') === 0);
      await sim.pass(1_000);
      small.start();
      await sim.pass(8_000);
      const counts = ['n2', 'n3', 'n4', 'n5', 'n6'].map((host) => positionsOf(sim, host));
      sim.expect('I19: equal nodes have equal shares', Math.max(...counts) - Math.min(...counts) <= 2);
      sim.expect('I19: a larger node has a larger share', positionsOf(sim, 'n1') >= 1.8 * Math.max(...counts));
    },
  ],

  // The first Append of a move then arrives before the map.
  'positions move to nodes that apply the map late': removalWithShortLinkTimeout(4, 40),
  'positions move to nodes that have no link to their primaries yet': removalWithShortLinkTimeout(8, 1),

  'a node of a full cache stays down': [
    fourNodes(LARGE),
    async (sim) => {
      const node = sim.node('n4');
      await sim.moveLeadershipFrom(node);
      const before = await fillUp(sim);
      node.crash();
      await sim.pass(3 * REPLACE_AFTER_MS);
      sim.expect('I130: a replacement evicts nothing', evictions(sim), before);
      node.hasBeenRemoved = true;
      await atLeader(sim.world, (control) => control.removeNode(node.host));
      await sim.until('the others evict for the positions of a removed node', () => positionsOf(sim, 'n4') === 0);
      await sim.until('the groups are complete', () => sim.ecc.map.groups.every(({ inSync }) => inSync.length === 3));
      await atLeader(sim.world, (control) => control.expectNode(node.host));
      node.loseDisk();
      node.start();
    },
  ],
};
