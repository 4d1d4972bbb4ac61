/** `npm run mutate -- --draw N` measures how many drawn mutations random runs catch (test/simulator/mutants/drawn/). */
import { prepare } from './prepare.mjs';
import { bundle } from './tooling/bundle.mjs';
import { runAttached, runMain } from './tooling/run.mjs';

await runMain(async (args) => {
  await prepare();
  const program = await bundle('test/simulator/mutants/drawn/main.ts', 'dist/simulator/mutate.mjs');
  return runAttached([process.execPath, program, ...args]);
});
