/** The program of `npm run release:record`. */
import { existsSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { prepareRelease } from '../../bin/tooling/releases.mjs';
import { runMain, say } from '../../bin/tooling/run.mjs';
import { takePorts } from '../process/default-ports.js';
import { recordedNames, recordNames } from './public-names.js';
import { recordCluster } from './recordings.js';
import { withRelease } from './release-scenario.js';
import { RELEASES } from './releases.js';
import { archiveOf, clustersOf, EXPORTS, STORED_BASE_PORT } from './stored-clusters.js';

await runMain(async () => {
  await takePorts(STORED_BASE_PORT);
  for (const old of RELEASES) {
    if (!recordedNames('release').includes(old.release)) {
      await prepareRelease(old);
      await recordNames(old);
      say(`Recorded the public names of ${old.release}.`);
    }
    for (const cluster of [...clustersOf(old), EXPORTS]) {
      const archive = archiveOf(old, cluster);
      if (existsSync(archive)) continue;
      await withRelease(old, cluster.shape, (scenario) => recordCluster(scenario, old, cluster));
      say(`Recorded ${basename(archive)}, ${Math.ceil(statSync(archive).size / 1_000)} kB.`);
    }
  }
  say('Every release in test/releases.json is recorded.');
});
