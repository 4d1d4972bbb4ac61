/** Changes the primary of keys that are in use, and then fills the cache (docs/internals/eviction.md, I100 c). */
import type { Parameters } from '../scenario/parameters.js';
import { FAULT_FREE_RAFT, faultFreeEcc } from './calm-parameters.js';
import { A, type Director, type Scenario, setOf, type Steps } from './director.js';
import { LIMITS } from './eviction-scenarios.js';
import { begin, NARROW, narrowCluster, untilReshaped } from './reshape-steps.js';

const VALUE = 'x'.repeat(400);
const FILLER = 'x'.repeat(12_000);
const keysOf = (name: string): readonly string[] => Array.from({ length: 20 }, (_, i) => `${A}${name}${i}`);
const HOT = keysOf('hot');

async function countPresent(sim: Director, keys: readonly string[]): Promise<number> {
  const replies = await Promise.all(keys.map((key) => sim.ask(sim.leader, { type: 'inspect', key: Buffer.from(key) })));
  return replies.filter((reply) => 'found' in reply && reply.found).length;
}

async function write(sim: Director, keys: readonly string[], value: string): Promise<void> {
  const replies = await Promise.all(keys.map((key) => sim.ask(sim.leader, setOf(key, value))));
  sim.expect('no write is refused', replies.filter((reply) => reply instanceof Error).map(String), []);
}

/** The cold keys are younger than the hot ones, so only their use can keep those. */
async function evictColdKeys(sim: Director): Promise<void> {
  const name = `filler ${sim.world.time.nowMs}`;
  const cold = keysOf(name).slice(0, 3);
  await write(sim, cold, FILLER);
  for (let round = 0; (await countPresent(sim, cold)) > 1; round++)
    await write(sim, keysOf(`${name} ${round} `).slice(0, 5), FILLER);
}

function keepsUse(base: Parameters, change: Steps, afterwards?: Steps, eccBytes = LIMITS.ecc): Scenario {
  return [
    { ...base, memoryRules: [{ maxBytes: base.mode === 'raft' ? LIMITS.raft : eccBytes, policy: 'lru' }] },
    async (sim) => {
      await write(sim, HOT, VALUE);
      for (const key of HOT) await sim.ask(sim.leader, { type: 'get', key: Buffer.from(key) });
      await change(sim);
      await evictColdKeys(sim);
      sim.expect('I100 c: the keys in use stay', await countPresent(sim, HOT), HOT.length);
      await afterwards?.(sim);
      await sim.ask(sim.leader, { type: 'flush' });
    },
  ];
}

async function restartPrimary(sim: Director): Promise<void> {
  const node = sim.primary(A);
  await new Promise<void>((resolve) => node.proc?.leave(resolve));
  await sim.pass(500);
  await new Promise<void>((resolve) => node.stop(resolve));
  // The write outdates the image of the node, which therefore resyncs.
  await write(sim, [`${A}meanwhile`], VALUE);
  node.start();
  await sim.untilHealthy();
}

async function restartAll(sim: Director): Promise<void> {
  await sim.stopAll();
  sim.startAll();
  await sim.untilHealthy();
}

/** The hot keys have exchanged their counts for places in protected segments by now. */
async function keepsProtection(sim: Director): Promise<void> {
  const countProtected = (): number =>
    [...(sim.plane(sim.primary(A)).proc.state(0, 0)?.store.table.all() ?? [])].filter(
      ({ isProtected, serial }) => isProtected && serial <= opened,
    ).length;
  await sim.pass(1_000);
  const opened = sim.plane(sim.primary(A)).proc.state(0, 0)?.store.table.opened ?? 0;
  const before = countProtected();
  await restartAll(sim);
  // Compaction may have moved some of them since.
  sim.expect('I100 c: protected segments stay protected', countProtected() > before / 2);
}

export const KEY_USE_SCENARIOS: Record<string, Scenario> = {
  'the primary of hot keys restarts': keepsUse(faultFreeEcc(), restartPrimary),
  'the leader that has served hot keys restarts': keepsUse(FAULT_FREE_RAFT, restartPrimary),
  'a cluster with protected keys restarts': keepsUse(faultFreeEcc(), restartAll, keepsProtection),
  'hot keys are reshaped': keepsUse(
    narrowCluster(),
    async (sim) => {
      await begin(sim, NARROW, 3);
      await untilReshaped(sim);
    },
    undefined,
    4 * 1024 ** 2,
  ),
};
