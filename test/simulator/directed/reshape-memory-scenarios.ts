/** Reshapes clusters that are at their memory limit (docs/internals/reshaping.md). */
import { DcacheError } from '../../../src/base/errors.js';
import type { Parameters } from '../scenario/parameters.js';
import { type Director, type Scenario, setOf } from './director.js';
import {
  answerTo,
  begin,
  count,
  expectContents,
  expectEntries,
  expectShape,
  FIRST,
  isSwitchProposed,
  load,
  NARROW,
  narrowCluster,
  scan,
  switchesOf,
  untilReshaped,
  WIDE,
} from './reshape-steps.js';
import { configure } from './setting-scenarios.js';

const LIMIT_BYTES = 4 * 1024 * 1024;
const VALUE = 'x'.repeat(12_000);

function limited(policy: 'lru' | 'noeviction'): Parameters {
  return { ...narrowCluster(), memoryRules: [{ maxBytes: LIMIT_BYTES, policy }] };
}

/** Fills the slots of the first migration until a write is refused, and returns all values. */
async function fill(sim: Director): Promise<Record<string, string>> {
  const values = await load(sim);
  for (let i = 0; ; i++) {
    const key = `data${FIRST}${i}`;
    if ((await sim.ask(sim.leader, setOf(key, VALUE))) instanceof DcacheError) return values;
    values[key] = VALUE;
  }
}

export const RESHAPE_MEMORY_SCENARIOS: Record<string, Scenario> = {
  'a full cache is reshaped': [
    limited('lru'),
    async (sim) => {
      // A burst would borrow slack (I213), for which the node would still evict when the reshape begins.
      for (let i = 0; count(sim, 'values evicted') === 0; i++) await sim.ask(sim.leader, setOf(`${i}`, VALUE));
      await sim.pass(500);
      const evicted = count(sim, 'values evicted');
      // A group must be small to fit into the slack of so little memory.
      await begin(sim, NARROW, 100);
      // After the switch, the additional group needs a reserve of its own.
      await sim.when('the switch is proposed', () => isSwitchProposed(sim));
      sim.expect('I59: a migration evicts nothing', count(sim, 'values evicted'), evicted);
      await answerTo(sim, { type: 'flush' });
      await sim.ecc.reshapes.cancel();
      await untilReshaped(sim);
    },
  ],

  'a migration begins while the reserve exceeds the memory limit': [
    limited('noeviction'),
    async (sim) => {
      const values = await load(sim);
      const memories = sim.ecc.incarnations.flatMap(({ memory }) => memory ?? []);
      for (const memory of memories)
        Object.defineProperty(memory, 'largestWriteBytes', { value: -1, configurable: true });
      await begin(sim);
      await sim.until('a migration begins', () => sim.ecc.map.reshape?.migration !== undefined);
      await sim.pass();
      for (const memory of memories) Reflect.deleteProperty(memory, 'largestWriteBytes');
      await configure(sim, 0, 4 * LIMIT_BYTES, 'noeviction');
      await untilReshaped(sim);
      await expectContents(sim, values);
    },
  ],

  'a reshape waits for memory across a failover': [
    limited('noeviction'),
    async (sim) => {
      const values = await fill(sim);
      await begin(sim);
      await sim.pass(2_000);
      sim.expect(
        'a migration that does not fit waits',
        [switchesOf(sim.ecc), count(sim, 'migrations aborted')],
        [0, 0],
      );
      (await sim.failOver(FIRST)).start();
      // A degraded read holds its whole page, and a hundred values would be a third of this limit.
      expectEntries(sim, await scan(sim, 10), values);
      await configure(sim, 0, 4 * LIMIT_BYTES, 'noeviction');
      await untilReshaped(sim);
      expectShape(sim, WIDE, 3);
      await expectContents(sim, values);
    },
  ],
};
