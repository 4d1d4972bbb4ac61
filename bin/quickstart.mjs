/**
 * `npm run quickstart` goes from a fresh clone to a running local cluster in the default mode. Further arguments are
 * passed to `dcache cluster start`.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { prepare } from './prepare.mjs';
import { ROOT } from './tooling/files.mjs';
import { runAttached, runMain, say } from './tooling/run.mjs';

const PARENT_POLL_MS = 500;

/** npm passes a signal only to the shell that runs this program, and some shells die without passing it on. */
function stopWithParent() {
  const parent = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    process.kill(process.pid, 'SIGTERM');
  }, PARENT_POLL_MS).unref();
}

await runMain(async (args) => {
  if (process.env.npm_lifecycle_event === 'quickstart') stopWithParent();
  if (!existsSync(join(ROOT, 'bundle'))) say('Installing and building, which takes a few minutes the first time.');
  await prepare();
  const program = join(ROOT, 'bin/dcache');
  const exitCode = await runAttached([process.execPath, program, 'cluster', 'start', ...args]);
  if (exitCode === 0) say(`\nTo see in a minute what a cluster withstands: ${program} demo`);
  return exitCode;
});
