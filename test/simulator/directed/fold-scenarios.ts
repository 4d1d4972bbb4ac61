/** Reads parity shards whose changes are with a worker (docs/internals/replication.md, I111). */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { faultFreeEcc } from './calm-parameters.js';
import { A, B, C, FILLER, fillerKeys, type Scenario } from './director.js';

export const FOLD_SCENARIOS: Record<string, Scenario> = {
  'a primary fails while workers fold its segments': [
    faultFreeEcc({ defersFolds: true }),
    async (sim) => {
      const [slow, dying] = [sim.plane(sim.parityHolder(0)), sim.plane(sim.parityHolder(1))];
      await sim.fill(B);
      const { startedBatches } = slow.foldWorker;
      slow.foldWorker.state = dying.foldWorker.state = 'held';
      await sim.fill(A);
      sim.expect('a batch is with the worker', slow.foldWorker.startedBatches > startedBatches);
      dying.foldWorker.state = 'dead';
      await sim.until('I111 f: the main thread takes over', () => dying.proc.memory?.foldBytes === 0);
      await sim.failOver(A);
      for (const key of fillerKeys(A)) {
        const reply = await sim.ask(sim.primary(A), { type: 'get', key: fromLatin1(key) });
        const value = 'type' in reply && reply.type === 'get' ? reply.value : null;
        sim.expect('I111 b: a degraded read finds the value', value && toLatin1(value), FILLER);
      }
      // The shards get new changes, which the worker's result lacks.
      await sim.fill(C);
      slow.foldWorker.state = 'running';
      await sim.until('the backlog drains', () => slow.proc.memory?.foldBytes === 0);
      await sim.pass(500);
    },
  ],
};
