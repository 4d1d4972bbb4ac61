/** The part of `npm test -- --soak` that runs in the checkout. Its argument is a `SoakRun` as JSON. */
import { prepare } from './prepare.mjs';
import { runMain } from './tooling/run.mjs';
import { runJobs } from './tooling/soak.mjs';

await runMain(async ([run]) => {
  await prepare();
  return runJobs(JSON.parse(run));
});
