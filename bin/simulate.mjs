/** `npm run simulate -- [--seed S] [--seeds N] [--trace]` runs the simulator (test/simulator/). */
import { prepare } from './prepare.mjs';
import { bundle } from './tooling/bundle.mjs';
import { runAttached, runMain } from './tooling/run.mjs';
import { V8_FLAGS } from './tooling/v8-flags.mjs';

await runMain(async (args) => {
  await prepare();
  const program = await bundle('test/simulator/main.ts', 'dist/simulator/simulate.mjs');
  const recorder = new URL('tooling/record-coverage.mjs', import.meta.url).href;
  return runAttached([process.execPath, ...V8_FLAGS, '--enable-source-maps', '--import', recorder, program, ...args]);
});
