/** Changes a large document in place while primaries fail (docs/internals/storage.md, I121). */
import { A, B, type Director, inBothModes, type Scenario } from './director.js';

const FILLING = Array.from({ length: 16_000 }, (_, i) => i).join('-');

async function expectNumbers(sim: Director, number: number): Promise<void> {
  const [text] = (await sim.exec(`json.get ${A}`)) ?? [];
  sim.expect('I121: splices give the text that the program wrote', text === JSON.stringify([number, FILLING, number]));
}

export const SPLICE_SCENARIOS: Record<string, Scenario> = inBothModes({
  'a document is spliced on every route, and its primary fails': async (sim) => {
    await sim.exec(`json.set ${A} $ [1,"${FILLING}",1]`);
    const update = `json.nummultby ${A} $[0,2] 10`;
    const routes = [
      () => sim.exec(update),
      () => sim.exec(`incr ${B}`, update),
      () => sim.stage(update, `expire ${A} 900`),
    ];
    for (const [i, route] of routes.entries()) {
      await route();
      const failed = await sim.failOver(A);
      await expectNumbers(sim, 10 ** (i + 1));
      failed.start();
      await sim.untilHealthy();
    }
  },
  'a document loses text in many places, and its primary fails': async (sim) => {
    const items = Array.from({ length: 40 }, (_, id) => ({ id, note: FILLING.slice(1_000 * id, 1_000 * id + 4_000) }));
    await sim.exec(`json.set ${A} $ ${JSON.stringify(items)}`);
    await sim.stage(`json.del ${A} $[*].id`);
    await sim.failOver(A);
    const [text] = (await sim.exec(`json.get ${A}`)) ?? [];
    sim.expect('I121: filters give the text that the program wrote', text === JSON.stringify(items, ['note']));
  },
  'a document is read, replaced by a collection and written again': async (sim) => {
    await sim.exec(`json.set ${A} $ [1,"${FILLING}",1]`, `sadd ${A}set a`);
    await sim.exec(`json.type ${A} $[0]`, `rename ${A}set ${A}`, `del ${A}`, `json.set ${A} $ [2,"${FILLING}",2]`);
    await expectNumbers(sim, 2);
  },
});
