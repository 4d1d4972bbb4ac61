/**
 * `npm run release:record` runs each release in test/releases.json whose public names or data directories are missing
 * from test/release/stored/, and adds them.
 */
import { prepare } from './prepare.mjs';
import { bundle } from './tooling/bundle.mjs';
import { ToolError, runAttached, runMain } from './tooling/run.mjs';

await runMain(async (args) => {
  if (args.length > 0)
    throw new ToolError('This command takes no arguments. Add the release to test/releases.json.', 2);
  await prepare();
  const program = await bundle('test/release/record.ts', 'dist/release/record.mjs');
  return runAttached([process.execPath, '--enable-source-maps', program]);
});
