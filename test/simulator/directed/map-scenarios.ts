/** Directs the changes of the map that can discard data: stale commands, cold starts, removals and planned reshapes. */
import { asDcacheError } from '../../../src/base/errors.js';
import { encodeMapCommand } from '../../../src/core/cluster/map/map-codec.js';
import { atLeader, type Step } from '../administrator.js';
import type { SimNode } from '../node.js';
import { faultFreeEcc } from './calm-parameters.js';
import { A, type Director, processOf, type Scenario } from './director.js';
import { expectValues, fillAll, get, groupOf, holder, P, pauseUntilRemoved, Q, set } from './retained-steps.js';

const OLD = ['old', 'old', 'old'];
const WITH_SIXTH_NODE = { ...faultFreeEcc({ joiners: { count: 1, as: 'nodes' }, replaceAfterMs: 3_000 }), nodes: 6 };

/** Returns the code of the leader's error, or "done". */
function outcomeOf(sim: Director, step: Step): Promise<string> {
  return atLeader(sim.world, step).then(
    () => 'done',
    (error: unknown) => asDcacheError(error).code,
  );
}

/** Commits every earlier command again, as if its proposal had been delayed until now. */
async function repeatCommands(sim: Director): Promise<void> {
  const { commands, mapIndex } = sim.ecc;
  const count = commands.length;
  const proposals = commands.map((command) => ({ ticket: 0, data: encodeMapCommand(command) }));
  const { control, controlThread } = processOf(sim.leader);
  controlThread.post(() => control.submit({ proposals, reads: [], applied: 0 }));
  await sim.until('the commands commit', () => sim.ecc.mapIndex >= mapIndex + count);
  sim.expect('I3: a command that was planned from an earlier map has no effect', commands.slice(count), []);
}

async function untilMovesEnd(sim: Director): Promise<void> {
  for (let count = -1; count < sim.ecc.commands.length; await sim.pass(500)) count = sim.ecc.commands.length;
  await sim.untilHealthy();
}

function aFollower(sim: Director, ...except: readonly SimNode[]): SimNode {
  return sim.node(sim.world.nodes.find((node) => node !== sim.leader && !except.includes(node))?.host);
}

export const MAP_SCENARIOS: Record<string, Scenario> = {
  'earlier map commands are committed again': [
    WITH_SIXTH_NODE,
    async (sim) => {
      await untilMovesEnd(sim);
      await fillAll(sim);
      await sim.moveLeadershipFrom(holder(sim, 0));
      // The node returns with the incarnation that the removal names.
      (await pauseUntilRemoved(sim, 0))();
      await untilMovesEnd(sim);
      await sim.stopAll();
      sim.startAll();
      await untilMovesEnd(sim);
      const replaced = aFollower(sim);
      replaced.crash();
      await sim.until('it is replaced', () =>
        sim.ecc.map.groups.every(({ holders }) => !holders.includes(replaced.host as never)),
      );
      replaced.start();
      await sim.pass(1_000);
      await untilMovesEnd(sim);
      await repeatCommands(sim);
      await sim.moveLeadershipFrom(holder(sim, 0));
      (await pauseUntilRemoved(sim, 0))();
      await untilMovesEnd(sim);
      await repeatCommands(sim);
      await expectValues(sim, 'no value is lost', OLD);
    },
  ],

  'all nodes crash without files': [
    faultFreeEcc({ loss: 'person' }),
    async (sim) => {
      await fillAll(sim);
      const before = await set(sim, A, 'lost');
      for (const node of sim.world.nodes) node.crash();
      sim.startAll();
      await sim.untilHealthy();
      sim.expect(
        'the groups start empty, and report that',
        [await get(sim, A), groupOf(sim).lossGeneration],
        [null, 1],
      );
      sim.expect('no version is given twice', (await set(sim, A, 'new')) > before);
      await repeatCommands(sim);
      sim.expect('a later write stays', await get(sim, A), 'new');
    },
  ],

  'all nodes crash while one with a copy is paused': [
    faultFreeEcc({ loss: 'person' }),
    async (sim) => {
      await fillAll(sim);
      const survivor = processOf(holder(sim, 0));
      for (const thread of [survivor.controlThread, survivor.dataThread]) thread.pause();
      for (const node of sim.world.nodes) if (node.proc !== survivor) node.crash();
      sim.startAll();
      await sim.pass(4_000);
      sim.expect('no cold start discards a copy that may return', groupOf(sim).lossGeneration, 0);
      survivor.resume();
      sim.ecc.onLossInjected();
      await sim.pass(3_000);
      await sim.untilHealthy();
      sim.expect('its partition survives the declared loss', await get(sim, A), 'old');
    },
  ],

  'an operator removes a node that its groups need': async (sim) => {
    await fillAll(sim);
    await sim.moveLeadershipFrom(holder(sim, P));
    await sim.moveLeadershipFrom(holder(sim, Q));
    const first = aFollower(sim);
    const down = [first, aFollower(sim, first)];
    for (const node of down) node.crash();
    await sim.until('k nodes remain', () => sim.ecc.map.groups.every(({ inSync }) => inSync.length === 3));
    const { host } = aFollower(sim, ...down);
    sim.expect(
      'the removal is refused',
      await outcomeOf(sim, (control) => control.removeNode(host)),
      'NOT_ENOUGH_NODES',
    );
    await expectValues(sim, 'the groups keep serving', OLD);
    sim.startAll();
  },

  'a removal is interrupted by a failure and by a new leader': [
    WITH_SIXTH_NODE,
    async (sim) => {
      await untilMovesEnd(sim);
      await fillAll(sim);
      const leaving = aFollower(sim);
      const held = (): number =>
        sim.ecc.map.groups.filter(({ holders }) => holders.some((id) => id === leaving.host)).length;
      const before = held();
      leaving.hasBeenRemoved = true;
      const removal = outcomeOf(sim, (control) => control.removeNode(leaving.host));
      await sim.when('a position has moved', () => held() < before);
      sim.expect('the node still has positions', held() > 0);
      await sim.moveLeadershipFrom(sim.leader);
      sim.expect('the removal ends with its leader', await removal, 'NO_LEADER');
      sim.expect('the node is still a member', processOf(sim.leader).view?.members.length, 6);
      await sim.failOver(A);
      await expectValues(sim, 'no value is lost', OLD);
      sim.startAll();
    },
  ],

  'an operator plans a reshape': async (sim) => {
    await fillAll(sim);
    const request = { k: 2, m: 1, cancel: false, dryRun: false, minReplicas: 0 };
    const reshape = (): Promise<string> => outcomeOf(sim, async (control) => void (await control.reshape(request)));
    aFollower(sim).crash();
    await sim.pass(1_000);
    sim.expect('a reshape needs all nodes', await reshape(), 'NOT_ENOUGH_NODES');
    sim.startAll();
    await sim.untilHealthy();
    sim.expect('the plan is carried out', await reshape(), 'done');
    await sim.until('the reshape ends', () => sim.ecc.map.reshape === undefined);
    await sim.untilHealthy();
    await repeatCommands(sim);
    await sim.failOver(A);
    await expectValues(sim, 'the new code tolerates a failure', OLD);
    sim.startAll();
  },
};
