/**
 * `npm run nemesis -- [--minutes M] [--mode MODE] [--nodes N] [--seed S]` injects faults into real processes
 * (test/nemesis/).
 */
import { prepare } from './prepare.mjs';
import { bundle } from './tooling/bundle.mjs';
import { ToolError, runAttached, runCaptured, runMain } from './tooling/run.mjs';

/** Creates a network namespace in which an unprivileged user has all capabilities. */
const OWN_NETWORK = ['unshare', '--net', '--map-root-user'];

/** Returns whether the program must run in its own network namespace. The program itself validates the arguments. */
const asksForNamespaces = (args) => /--network[ =]namespaces( |$)/.test(args.join(' '));

async function wrapperFor(args) {
  if (!asksForNamespaces(args)) return [];
  const { exitCode, output } = await runCaptured([...OWN_NETWORK, 'ip', 'link', 'add', 'probe', 'type', 'bridge']);
  if (exitCode === 0) return OWN_NETWORK;
  throw new ToolError(
    `--network namespaces takes Linux with ip, unshare and the right to use them: ${output.trim()}`,
    2,
  );
}

await runMain(async (args) => {
  await prepare();
  const program = await bundle('test/nemesis/main.ts', 'dist/nemesis/nemesis.mjs');
  return runAttached([...(await wrapperFor(args)), process.execPath, '--enable-source-maps', program, ...args]);
});
