/** Directs slow and flapping nodes (docs/internals/slow-nodes.md). */
import { DcacheError } from '../../../src/base/errors.js';
import { type HealthRecord, isSuspect } from '../../../src/core/cluster/health/node-health.js';
import { atLeader } from '../administrator.js';
import { delayed, GRAY_FAULTS, type GrayFault, stalled } from '../gray-faults.js';
import type { SimNode } from '../node.js';
import type { Parameters } from '../scenario/parameters.js';
import { FAULT_FREE_RAFT, faultFreeEcc, withJournals } from './calm-parameters.js';
import { A, B, C, type Director, processOf, type Scenario, setOf, type Steps } from './director.js';

const DISTANT = GRAY_FAULTS['is 50 ms away'];
/** Longer than the detection takes. */
const DETECTION_MS = 7_000;
const PROBATION_MS = 10_000;
/** After this time without requests, nodes probe at the low rate. */
const IDLE_MS = 13_000;

function scenario(steps: Steps, parameters: Parameters = faultFreeEcc()): Scenario {
  const run: Steps = (sim) => {
    sim.world.discovery.stopFailovers();
    return steps(sim);
  };
  return [{ ...parameters, detectsSlowNodes: true, safetyMs: 120_000 }, run];
}

function isOut(sim: Director, { host }: SimNode): boolean {
  return sim.ecc.map.groups.every(
    ({ inSync, joining }) => ![...inSync, ...joining].some(({ nodeId }) => nodeId === host),
  );
}

function suspect(sim: Director, { host }: SimNode): HealthRecord | undefined {
  return sim.world.health.records.find((record) => record.nodeId === host && isSuspect(record));
}

function bystander(sim: Director, sick: SimNode): SimNode {
  return sim.node(sim.world.nodes.find((node) => node !== sick && node !== sim.leader)?.host);
}

async function expectStableMap(sim: Director, claim: string, ms: number): Promise<void> {
  const { groups } = sim.ecc.map;
  await sim.pass(ms);
  sim.expect(claim, JSON.stringify(sim.ecc.map.groups) === JSON.stringify(groups));
}

/** Writes to every group, and returns how long that took. */
async function writeMs(sim: Director, node: SimNode): Promise<number> {
  const startMs = sim.world.time.nowMs;
  const replies = await Promise.all(Array.from({ length: 12 }, (_, i) => sim.ask(node, setOf(`gray:${i}`, 'x'))));
  sim.expect(
    'clients of other nodes get no error',
    replies.filter((reply) => reply instanceof DcacheError),
    [],
  );
  return sim.world.time.nowMs - startMs;
}

/** Injects the fault during writes, and returns its remedy once the node is out. */
async function exclude(sim: Director, sick: SimNode, fault: GrayFault = DISTANT): Promise<() => void> {
  const entry = bystander(sim, sick);
  const heal = fault(sim.world, sick);
  const isExcluded = async (): Promise<boolean> => {
    const [ms] = await Promise.all([writeMs(sim, entry), sim.transact([A], [B, C], entry)]);
    return ms < 20 && isOut(sim, sick) && suspect(sim, sick)?.decision === 'excluded';
  };
  await sim.until('a sick node is out, and writes are fast again', isExcluded, 300);
  return heal;
}

function configure(sim: Director, name: string, value: string): Promise<void> {
  return atLeader(sim.world, async (control) => {
    await control.changeRegistry({ revision: 0, changeId: name, entries: [[`config:${name}`, value]] });
  });
}

function isExcludedUntilHealed(fault: GrayFault, cause: string): Steps {
  return async (sim) => {
    const sick = sim.follower;
    const heal = await exclude(sim, sick, fault);
    sim.expect('the cause is named', suspect(sim, sick)?.cause, cause);
    await expectStableMap(sim, 'I93: a sick node stays out', PROBATION_MS + 3_000);
    heal();
    await expectStableMap(sim, 'I93: the good rounds have no gap', PROBATION_MS / 2);
    await sim.untilHealthy();
  };
}

/** Small probes pass the fault. */
function failsPaddedProbes(fault: GrayFault): Steps {
  return async (sim) => {
    const sick = sim.follower;
    await exclude(sim, sick);
    fault(sim.world, sick);
    await expectStableMap(sim, 'I93: probes are as large as real traffic', PROBATION_MS + 3_000);
  };
}

function staysIn(decision: string, prepare?: (sim: Director) => unknown): Steps {
  return async (sim) => {
    const sick = sim.follower;
    await prepare?.(sim);
    DISTANT(sim.world, sick);
    await expectStableMap(sim, 'I92: the slow node is not removed', DETECTION_MS);
    sim.expect('the reason is named', suspect(sim, sick)?.decision ?? 'no suspect', decision);
  };
}

function returnsAtOnce(act: (sim: Director, sick: SimNode) => unknown): Steps {
  return async (sim) => {
    const sick = sim.follower;
    await exclude(sim, sick);
    await act(sim, sick);
    await sim.pass(1_000);
    sim.expect('I92: the node is taken back at once', !isOut(sim, sick));
    await sim.pass(3_000);
    sim.expect('I92: the node stays', !isOut(sim, sick));
  };
}

const CAUSES = [
  ['is 50 ms away', 'network'],
  ['loses packets', 'network'],
  ['is starved of CPU time', 'cpu'],
  ['has a starved main thread', 'cpu'],
  ['flaps', 'flapping'],
] as const;

export const GRAY_SCENARIOS: Readonly<Record<string, Scenario>> = {
  ...Object.fromEntries(
    CAUSES.map(([name, cause]) => [`a node ${name}`, scenario(isExcludedUntilHealed(GRAY_FAULTS[name], cause))]),
  ),
  'a node has a slow disk': scenario(
    isExcludedUntilHealed(GRAY_FAULTS['has a slow disk'], 'disk'),
    withJournals('always'),
  ),
  'an excluded node has a narrow link': scenario(failsPaddedProbes(GRAY_FAULTS['has a narrow link'])),
  'an excluded node loses large packets': scenario(failsPaddedProbes(GRAY_FAULTS['loses large packets'])),

  'one of three nodes is slow': scenario(staysIn('redundancy'), {
    ...faultFreeEcc({ code: { k: 2, m: 1 } }),
    nodes: 3,
  }),
  'min-replicas-to-write needs a slow node': scenario(
    staysIn('redundancy', (sim) => configure(sim, 'min-replicas-to-write', '2')),
  ),
  'two nodes are slow': scenario(staysIn('other-node', (sim) => DISTANT(sim.world, bystander(sim, sim.follower)))),
  'all nodes are slow': scenario(staysIn('no suspect', ({ world }) => world.nodes.map((node) => DISTANT(world, node)))),

  'another node dies during an exclusion': scenario(returnsAtOnce((sim, sick) => bystander(sim, sick).crash())),
  'exclusion is switched off': scenario(returnsAtOnce((sim) => configure(sim, 'remove-slow-nodes', 'no'))),
  'an operator readmits a slow node': scenario(
    returnsAtOnce((sim, { host }) => atLeader(sim.world, (control) => Promise.resolve(void control.readmit(host)))),
  ),
  'an excluded node restarts': scenario(
    returnsAtOnce((sim, sick) => {
      sim.world.network.degraded.clear();
      sick.crash();
      sick.start();
    }),
  ),

  'one node is busy, and another a few milliseconds away': scenario(async (sim) => {
    const { dataThread } = processOf(sim.follower);
    delayed(() => 4)(sim.world, bystander(sim, sim.follower));
    for (let ms = 0; ms < DETECTION_MS; ms += 400) {
      dataThread.compute(250);
      await sim.pass(400);
      sim.expect('I91: neither node is slow', sim.world.health.records, []);
    }
  }),

  'all nodes wait for a CPU, and one has more work': scenario(async (sim) => {
    const { world, follower } = sim;
    for (const node of world.nodes) stalled(120, 330, ['controlThread'])(world, node);
    GRAY_FAULTS['has a starved main thread'](world, follower);
    await sim.pass(DETECTION_MS);
    sim.expect('I91 e: no node is slow', world.health.records, []);
  }, FAULT_FREE_RAFT),

  'an idle cluster has a busy control thread': scenario(
    async (sim) => {
      const { world, leader } = sim;
      await sim.pass(IDLE_MS);
      // The thread runs too briefly to receive the echo of a probe that it has just sent.
      stalled(89.99, 90, ['controlThread'])(world, leader);
      await sim.pass(2 * DETECTION_MS);
      sim.expect('I91 b: no network is slow', world.health.records, []);
    },
    { ...FAULT_FREE_RAFT, isIdle: true },
  ),

  'a slow node relapses': scenario(async (sim) => {
    const sick = sim.follower;
    for (const probationMs of [PROBATION_MS, 2 * PROBATION_MS]) {
      (await exclude(sim, sick))();
      await expectStableMap(sim, 'I93 a: the probation doubles', probationMs - 2_000);
      await sim.untilHealthy();
    }
  }),

  'a node is paused twice': scenario(async (sim) => {
    const sick = sim.follower;
    await sim.pass(2_000);
    for (const isRelapse of [false, true]) {
      processOf(sick).controlThread.block(2_000);
      await sim.pass(1_000);
      sim.expect('I94: a removal earns no longer timeout', isOut(sim, sick));
      await sim.pass(3_000);
      sim.expect('I93 b: only a relapse delays the return', isOut(sim, sick), isRelapse);
    }
  }),

  'the leader is slow in ecc mode': scenario(async (sim) => {
    const sick = sim.leader;
    await exclude(sim, sick);
    sim.expect('another node leads', sim.leader !== sick);
    await atLeader(sim.world, (control) => Promise.resolve(void control.handOverLeadership()));
    await expectStableMap(sim, 'I93 d: the probation outlasts the leader', 3_000);
  }),

  'the leader is slow in raft mode': scenario(async (sim) => {
    const sick = sim.leader;
    DISTANT(sim.world, sick);
    await sim.pass(DETECTION_MS);
    sim.expect('another node leads', sim.leader !== sick);
    sim.expect('its clients are sent elsewhere', suspect(sim, sick)?.decision, 'excluded');
    sim.expect('writes are fast again', (await writeMs(sim, bystander(sim, sick))) < 20);
  }, FAULT_FREE_RAFT),

  'a node stays slow beyond --replace-after': scenario(
    async (sim) => {
      const sick = sim.follower;
      await exclude(sim, sick);
      const isReplaced = (): boolean =>
        sim.ecc.map.groups.every(({ holders, inSync }) => inSync.length === holders.length);
      await sim.until('other nodes take its positions', () => isReplaced() && isOut(sim, sick));
    },
    { ...faultFreeEcc({ replaceAfterMs: 3_000 }), nodes: 6 },
  ),
};
