/** Directs the choice of voters among machines and zones (docs/internals/raft.md, I49). */
import { DcacheError } from '../../../src/base/errors.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { locationOf } from '../ecc/sim-locations.js';
import type { EccParameters } from '../scenario/ecc-parameters.js';
import type { Parameters } from '../scenario/parameters.js';
import { faultFreeEcc } from './calm-parameters.js';
import { type Director, type Scenario, setOf } from './director.js';

const REPLACE_AFTER_MS = 2_000;
const KEYS = Array.from({ length: 40 }, (_, i) => `machine:${i}`);

function cluster(nodes: number, changes: Partial<EccParameters>): Parameters {
  return { ...faultFreeEcc({ code: { k: 2, m: 1 }, replaceAfterMs: REPLACE_AFTER_MS, ...changes }), nodes };
}

function voters({ world }: Director): readonly string[] {
  const view = world.leader()?.proc?.view;
  return view?.members.filter(({ raftId }) => view.voters.includes(raftId)).map(({ nodeId }) => nodeId) ?? [];
}

async function loseMachine(sim: Director): Promise<void> {
  const machineOf = (host: string): string => locationOf(host, sim.world.parameters).machine;
  const isSpread = (): boolean => sim.ecc.map.groups.every(({ holders }) => new Set(holders.map(machineOf)).size === 3);
  sim.expect('the groups are created with all workers', sim.ecc.map.groups.length, 9);
  sim.expect('a group has one holder per machine', isSpread());
  for (const key of KEYS) await sim.ask(sim.leader, setOf(key, key));

  const lost = sim.leader.host;
  for (const node of sim.world.nodes) if (machineOf(node.host) === lost) node.crash();
  await sim.until('I49: the other machines elect a leader', () => sim.world.leader() !== undefined);
  await sim.pass(2 * REPLACE_AFTER_MS);
  sim.expect('I49: no worker takes the vote of a silent machine', voters(sim), ['n1', 'n2', 'n3']);
  for (const key of KEYS) {
    const reply = await sim.ask(sim.leader, { type: 'get', key: fromLatin1(key) });
    sim.expect('no key is lost', !(reply instanceof DcacheError) && 'value' in reply && reply.value !== null);
  }
  sim.startAll();
  await sim.until('the holders spread over the machines again', isSpread);
}

/** The zones are n1 n4 n7, n2 n5 n8, and n3 n6. While n8 votes for n3, they have three, three and one votes. */
async function returnToZone(sim: Director): Promise<void> {
  sim.world.nodes[2]?.crash();
  await sim.until('I16: a learner replaces an unresponsive voter', () => voters(sim).includes('n8'));
  sim.startAll();
  await sim.until('I49: the votes spread over the zones again', () => voters(sim).includes('n3'));
  await sim.pass(500);
  const settled = voters(sim);
  sim.expect('I49: an exchange keeps the number of voters', settled.length, 7);
  await sim.pass(REPLACE_AFTER_MS);
  sim.expect('I49: exchanges end', voters(sim), settled);
}

/** The first zone has n1 and n4, so it would have half of four votes. */
async function loseLargestZone(sim: Director): Promise<void> {
  await sim.pass(REPLACE_AFTER_MS);
  sim.expect('I130: no zone has half of the votes', voters(sim).length, 3);
  await sim.untilHealthy();
  for (const key of KEYS) await sim.ask(sim.leader, setOf(key, key));
  for (const host of ['n1', 'n4']) sim.node(host).crash();
  await sim.until('the other zones elect a leader', () => sim.world.leader() !== undefined);
  await sim.pass(1_500);
  for (const key of KEYS) {
    const reply = await sim.ask(sim.leader, { type: 'get', key: fromLatin1(key) });
    sim.expect(
      'the other zones serve every key',
      !(reply instanceof DcacheError) && 'value' in reply && reply.value !== null,
    );
  }
  sim.startAll();
}

export const VOTER_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'a machine fails with all its workers': [cluster(9, { joiners: { count: 6, as: 'workers' } }), loseMachine],
  'a node joins one of three zones, which then fails': [
    cluster(4, { zones: 3, joiners: { count: 1, as: 'nodes' } }),
    loseLargestZone,
  ],
  'one of three zones has half of the founders, and fails': [cluster(4, { zones: 3 }), loseLargestZone],
  'a node returns to a zone with few voters': [
    cluster(8, { zones: 3, joiners: { count: 1, as: 'nodes' } }),
    returnToZone,
  ],
};
