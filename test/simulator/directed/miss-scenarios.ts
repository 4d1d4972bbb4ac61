/** Stores a computed value after its miss has been invalidated (I14). */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { ALWAYS } from '../../../src/protocol/requests.js';
import { FAULT_FREE_RAFT } from './calm-parameters.js';
import { A, type Director, type Scenario, setOf } from './director.js';

const key = fromLatin1(A);

async function noteMiss(sim: Director): Promise<string> {
  const reply = await sim.ask(sim.primary(A), { type: 'get', key, notesMiss: true });
  assert('miss' in reply && reply.miss !== undefined, 'the miss has a name');
  return reply.miss;
}

async function invalidate(sim: Director): Promise<void> {
  await sim.ask(sim.primary(A), { type: 'delete', key, condition: ALWAYS });
}

async function expectRefused(sim: Director, miss: string): Promise<void> {
  await sim.ask(sim.primary(A), { ...setOf(A, 'stale'), condition: { type: 'absent', miss } });
  sim.expect('I14: a computed value follows no newer write', await sim.exec(`get ${A}`), [null]);
}

export const MISS_SCENARIOS: Record<string, Scenario> = {
  'a miss is used after a delete': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const miss = await noteMiss(sim);
      await invalidate(sim);
      await expectRefused(sim, miss);
    },
  ],

  'a miss of an earlier primary is used after a delete': async (sim) => {
    const miss = await noteMiss(sim);
    await sim.exec(`del ${A}`);
    await sim.failOver(A);
    await noteMiss(sim);
    await expectRefused(sim, miss);
  },

  'a miss is used after its leader has missed a delete, and leads again': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const { leader } = sim;
      const miss = await noteMiss(sim);
      await sim.moveLeadershipFrom(leader);
      await invalidate(sim);
      await sim.until('the first leader leads again', async () => {
        await sim.moveLeadershipFrom(sim.leader);
        return sim.leader === leader;
      });
      await expectRefused(sim, miss);
    },
  ],
};
