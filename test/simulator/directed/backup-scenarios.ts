/** Forces writes and failures between the steps of a capture (docs/internals/backup.md). */
import { Prng } from '../../../src/base/prng.js';
import type { CaptureRequest } from '../../../src/service/capture-messages.js';
import { stringsIn } from '../../support/memory-spool.js';
import { takeBackup } from '../take-backup.js';
import { A, B, type Director, FILLER, fillerKeys, type Scenario } from './director.js';

interface Backup {
  readonly moment: string;
  readonly values: Readonly<Record<string, string>>;
}

/** @param before Delays a step on its way to the primary of B. */
export async function backUp(sim: Director, before?: (request: CaptureRequest) => Promise<void>): Promise<Backup> {
  const capture = await takeBackup(sim.world, new Prng(1), async (host, request) => {
    if (host === sim.primary(B).host) await before?.(request);
  });
  return { moment: capture.moment, values: stringsIn(capture) };
}

const FILLED = Object.fromEntries(fillerKeys(B).map((key) => [key, FILLER]));

export const BACKUP_SCENARIOS: Record<string, Scenario> = {
  'a backup meets an intent': async (sim) => {
    const outcome = sim.hold(['commit', 'query']);
    await sim.exec(`set ${A} 1`, `set ${B} 1`);
    const backup = backUp(sim);
    await sim.pass();
    await outcome.release();
    sim.expect('I47: a backup has whole transactions', await backup, {
      moment: 'cluster',
      values: { [A]: '1', [B]: '1' },
    });
  },

  'a backup meets batches that follow each other': async (sim) => {
    const keys = [A, B].flatMap((key) => Array.from({ length: 20 }, (_, i) => `${key}${i}`));
    const state = { isDone: false };
    const work = async (): Promise<void> => {
      while (!state.isDone) await sim.stage(...keys.map((key) => `incr ${key}`));
    };
    const writer = work();
    await sim.pass();
    const values = Object.values((await backUp(sim)).values);
    state.isDone = true;
    await writer;
    sim.expect(
      'I50: a backup has whole batches',
      values,
      keys.map(() => values[0] ?? 'a value'),
    );
  },

  'writes arrive between two cuts': async (sim) => {
    const backup = await backUp(sim, async ({ step }) => {
      if (step !== 'cut') return;
      await sim.pass();
      void sim.exec(`incr ${A}`).then(() => sim.exec(`incr ${B}`));
      await sim.pass();
    });
    sim.expect('I47: a backup is one moment', backup, { moment: 'cluster', values: {} });
  },

  'every pause ends before the last cut': async (sim) => {
    const { moment, values } = await backUp(sim, async ({ step, pauseMs }) => {
      if (step !== 'cut') return;
      await sim.pass(pauseMs + 50);
      void sim.exec(`incr ${A}`, `incr ${B}`);
      await sim.exec(`incr ${A}other`);
      await sim.pass();
    });
    sim.expect('I47: a backup states its moment', moment, 'partition');
    sim.expect('I47: a backup has whole transactions', [values[A], values[B]], ['2', '2']);
  },

  'an uncommitted write is cut and then lost': async (sim) => {
    await sim.fill(B);
    sim.stallReplication(B);
    void sim.exec(`set ${B} 1`);
    await sim.pass();
    const backup = backUp(sim);
    await sim.pass();
    await sim.failOver(B);
    sim.expect('I47: a backup has the committed state', (await backup).values, FILLED);
  },

  'cut segments are released before they are read': async (sim) => {
    await sim.fill(B);
    const { values } = await backUp(sim, async ({ step }) => {
      if (step !== 'read') return;
      await sim.ask(sim.primary(B), { type: 'flush' });
      await sim.pass(1_000);
    });
    sim.expect('I47: a cut outlives its segments', values, FILLED);
  },

  'a collector dies while writes are paused': async (sim) => {
    void backUp(sim, ({ step }) => (step === 'cut' ? new Promise(() => undefined) : Promise.resolve()));
    await sim.pass();
    await sim.write(A);
    await sim.write(A, B);
  },
};
