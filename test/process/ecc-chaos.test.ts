/**
 * Injects overlapping failures of all kinds, within what the erasure code tolerates, and checks what clients observed
 * meanwhile.
 */
import { expect } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { seedOf } from '../support/seeds.js';
import { eccScenario, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';
import { Contention } from './load/contention.js';
import { Load } from './load/load.js';

/** The seed of the failures and their nodes. */
const SEED = seedOf(1);
const ROUNDS = Number(process.env['DCACHE_CHAOS_ROUNDS'] ?? 3);

/** How far the cluster has got with the first failure when the second one happens. */
const STAGES = ['unnoticed', 'unreachable', 'failover begun', 'failover complete'] as const;

eccScenario(
  'two nodes at a time fail in every way, again and again, and no acknowledged value is lost',
  async (scenario) => {
    const prng = new Prng(SEED);
    await scenario.startAll();
    await untilRedundant(scenario);
    const entries = Array.from({ length: 6_000 }, (_, i) => [`kept ${i}`, `${i} `.repeat(200)] as const);
    await setAll(scenario, scenario.client(), entries);
    const load = new Load(scenario.client(), scenario.client());
    const contention = new Contention(SEED, scenario.client(), scenario.client());
    for (let round = 0; round < ROUNDS; round++) {
      const victims = pickTwo(scenario, prng);
      const [first = '', second = ''] = victims;
      const observer = scenario.founders.find((id) => !victims.includes(id)) ?? '';
      await load.untilWritten(prng.pick([0, 10, 100, 200]));
      const failures = [fail(scenario, first, prng)];
      await untilStage(scenario, observer, first, prng.pick(STAGES));
      failures.push(fail(scenario, second, prng));
      await load.untilWritten(200);
      for (const id of victims) scenario.node(id).signal('SIGCONT');
      await Promise.all(failures);
      for (const id of victims) await heal(scenario, id);
      await untilRedundant(scenario, observer);
    }
    await contention.settle();
    expect(
      await readAll(
        scenario,
        scenario.client(),
        entries.map(([key]) => key),
      ),
    ).toEqual(entries.map(([, value]) => value));
    await load.settle(scenario.client());
    expect(load.acknowledged).toBeGreaterThan(200 * ROUNDS);
  },
);

function pickTwo(scenario: Scenario, prng: Prng): string[] {
  const left = [...scenario.founders];
  return [0, 1].flatMap(() => left.splice(prng.below(left.length), 1));
}

/** Waits until `observer` reports that the failover from `failed` has reached at least this stage. */
async function untilStage(
  scenario: Scenario,
  observer: string,
  failed: string,
  stage: (typeof STAGES)[number],
): Promise<void> {
  if (stage === 'unnoticed') return;
  await scenario.until(`${failed}: ${stage}`, async () => {
    const report = await scenario.status(observer);
    if (stage === 'unreachable') return report?.nodes.some(({ nodeId, up }) => nodeId === failed && !up);
    const positions = report?.map?.groups.flatMap((group) => group.positions);
    return stage === 'failover begun'
      ? positions?.some(({ holder, state }) => holder === failed && state !== 'in-sync')
      : positions?.every(({ primary }) => primary !== failed);
  });
}

/**
 * Kills, pauses or stops a node. Resolves when the process has exited, or immediately if it was paused. A stopping node
 * serves until it has handed over, so its status does not show that it is about to exit.
 */
function fail(scenario: Scenario, id: string, prng: Prng): Promise<unknown> {
  const node = scenario.node(id);
  if (prng.chance(1, 3)) {
    node.signal('SIGSTOP');
    return Promise.resolve();
  }
  node.signal(prng.chance(1, 4) ? 'SIGTERM' : 'SIGKILL');
  return node.exited;
}

async function heal(scenario: Scenario, id: string): Promise<void> {
  if (!scenario.node(id).running) await scenario.start(id);
  await scenario.until(`${id} serves`, async () => {
    const report = await scenario.status(id);
    return report?.nodes.find(({ nodeId }) => nodeId === id)?.notServing === '';
  });
}
