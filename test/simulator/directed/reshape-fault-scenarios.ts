/** Injects each kind of failure at each step of a migration (docs/internals/reshaping.md). */
import { targetOf } from '../../../src/core/cluster/reshape/reshape.js';
import type { SimNode } from '../node.js';
import type { Parameters } from '../scenario/parameters.js';
import { type Director, processOf, type Scenario } from './director.js';
import {
  begin,
  during,
  expectContents,
  FIRST,
  isAtStage,
  isSwitchProposed,
  LAST,
  load,
  MOVES,
  narrowCluster,
  narrowWithJournals,
  phaseOf,
  STAYS,
  switchesOf,
  untilReshaped,
} from './reshape-steps.js';

const DOWN_MS = 100;
/** Longer than a lease, so that the node is removed. */
const PAUSE_MS = 700;

function hasImported(sim: Director): boolean {
  const id = targetOf(sim.ecc.map)?.id ?? -1;
  return sim.ecc.incarnations.some((proc) => (proc.state(id, 0)?.appliedIndex ?? 0) > 0);
}

/** The primary of the divided partition subtracts the moved keys when it applies the switch (I75). */
function hasSubtracted(sim: Director): boolean {
  return switchesOf(sim.plane(sim.primary(STAYS)).proc) > 0;
}

function isSubtractionCommitted(sim: Director): boolean {
  return hasSubtracted(sim) && sim.plane(sim.primary(STAYS)).proc.replicas.get(1)?.primary(1)?.isAhead === false;
}

const STEPS: Record<string, (sim: Director) => boolean> = {
  'during the copy': hasImported,
  'while batches settle': (sim) => phaseOf(sim) === 'settling',
  'while a fence closes': (sim) => isAtStage(sim, 'closing'),
  'while a fence drains': (sim) => isAtStage(sim, 'draining'),
  'while the moved keys are noted': (sim) => isAtStage(sim, 'noting'),
  'behind a complete fence': (sim) => isAtStage(sim, 'fenced'),
  'once the switch is proposed': isSwitchProposed,
  'once one node has applied the switch': (sim) => sim.ecc.incarnations.some((proc) => switchesOf(proc) > 0),
  'before the subtraction of moved keys commits': hasSubtracted,
  'after the subtraction of moved keys': isSubtractionCommitted,
  'at the end of a reshape': (sim) => sim.ecc.map.reshape === undefined && switchesOf(sim.ecc) > 0,
};

/** It takes effect at once, and resolves when it has ended. */
type Failure = (sim: Director) => Promise<void>;

const crashOf =
  (victim: (sim: Director) => SimNode): Failure =>
  async (sim) => {
    const node = victim(sim);
    node.crash();
    await sim.pass(DOWN_MS);
    node.start();
  };

const pauseSource: Failure = async (sim) => {
  const proc = processOf(sim.primary(STAYS));
  proc.dataThread.pause();
  proc.controlThread.pause();
  await sim.pass(PAUSE_MS);
  proc.resume();
};

const stopAll: Failure = async (sim) => {
  await sim.stopAll();
  sim.startAll();
};

const cutPower: Failure = async (sim) => {
  sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
  await sim.pass(DOWN_MS);
  sim.startAll();
};

/** The first target has the nodes in their order, and the last node is in none of its sources. */
const FAILURES: Record<string, readonly [Parameters, Failure]> = {
  'a source crashes': [narrowCluster(), crashOf((sim) => sim.primary(STAYS))],
  'a target crashes': [narrowCluster(), crashOf((sim) => sim.primary(FIRST))],
  'a parity holder crashes': [narrowCluster(), crashOf((sim) => sim.node(sim.world.nodes.at(-1)?.host))],
  'the leader crashes': [narrowCluster(), crashOf((sim) => sim.leader)],
  'a source is paused': [narrowCluster(), pauseSource],
  'all nodes stop': [narrowCluster(), stopAll],
  'power fails with always': [narrowWithJournals('always'), cutPower],
  'power fails with everysec': [narrowWithJournals('everysec'), cutPower],
};

async function failAt(
  sim: Director,
  step: string,
  isReached: (sim: Director) => boolean,
  failure: Failure,
): Promise<void> {
  const values = await load(sim, 20);
  // With `everysec`, the values become durable meanwhile.
  await sim.pass(150);
  const batch = step === 'while batches settle' ? sim.hold(['stage']) : undefined;
  if (batch !== undefined) void sim.stage(`set ${FIRST}batch 1`, `set ${MOVES}batch 1`);
  let ended = Promise.resolve();
  const reached = sim.when(
    `the migration is ${step}`,
    () => isReached(sim),
    () => void (ended = failure(sim)),
  );
  void begin(sim);
  const write = (): Promise<boolean> =>
    Promise.race([sim.transact([], [MOVES, STAYS, LAST]), reached.then(() => true)]);
  await during(sim, reached, write, 10);
  await batch?.release();
  await ended;
  await untilReshaped(sim);
  await sim.untilHealthy();
  await expectContents(sim, values);
}

export const RESHAPE_FAULT_SCENARIOS: Record<string, Scenario> = Object.fromEntries(
  Object.entries(FAILURES).flatMap(([name, [parameters, failure]]) =>
    Object.entries(STEPS).map(([step, isReached]): [string, Scenario] => [
      `${name} ${step}`,
      [parameters, (sim) => failAt(sim, step, isReached, failure)],
    ]),
  ),
);
