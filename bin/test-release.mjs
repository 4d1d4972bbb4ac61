/**
 * `npm run test:release -- [FILE]` tests this build against earlier releases (test/release/). The arguments are passed
 * to vitest.
 */
import { pathToFileURL } from 'node:url';
import { prepare } from './prepare.mjs';
import { listReleases, prepareRelease } from './tooling/releases.mjs';
import { runCaptured, runMain } from './tooling/run.mjs';
import { runVitest } from './tooling/vitest.mjs';

/** @returns {Promise<string | undefined>} why nothing was tried */
export async function releaseTests(args) {
  const { output } = await runCaptured(['git', 'rev-parse', '--is-shallow-repository']);
  if (output.trim() === 'true' && process.env.DCACHE_RELEASES === undefined) {
    return 'not tried: this clone has no history to build earlier releases from (git fetch --unshallow)';
  }
  await prepare();
  await Promise.all(listReleases().map(prepareRelease));
  return runVitest({ config: 'test/release/vitest.config.ts', all: true, command: 'npm run test:release --', args });
}

if (process.argv[1] && import.meta.url === pathToFileURL(process.argv[1]).href) {
  await runMain(async (args) => {
    const reason = await releaseTests(args);
    if (reason !== undefined) process.stderr.write(`${reason}\n`);
  });
}
