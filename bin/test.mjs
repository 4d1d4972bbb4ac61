/**
 * `npm test` runs the build and the static checks, two at a time, and then the tests. It stops at the first failure,
 * and its last lines report what failed and how to rerun only that.
 *
 *     npm test                                  what has to hold at every change, in less than five minutes on two processors
 *     npm test -- --all                         every file, seed and scene, and this build beside earlier releases: what CI runs
 *     npm test -- --only lint,types             some steps
 *     npm test -- --only tests test/raft        some tests, with all their seeds; what follows goes to vitest
 */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { lintProto } from './generate/grpc.mjs';
import { requireSupportedNode } from './node-version.mjs';
import { releaseTests } from './test-release.mjs';
import { COMPILER, ensureBuild } from './tooling/build.mjs';
import { changedFiles } from './tooling/changed-files.mjs';
import { ensureDependencies } from './tooling/dependencies.mjs';
import { ROOT } from './tooling/files.mjs';
import { ToolError, installedTool, runCaptured, runMain, say } from './tooling/run.mjs';
import { runTests } from './tooling/vitest.mjs';

/** A check that is silent when it passes and shows what its tool printed when it does not. */
async function check(...tool) {
  const { exitCode, output } = await runCaptured(installedTool(...tool));
  if (exitCode !== 0) throw new ToolError(output.trim());
}

let building;
/** Once, whoever needs it first. */
const build = () => (building ??= ensureBuild());

/** Tools go by the ending of a name, and bin/dcache has none: they are shown a copy. */
function copyOfProgram() {
  const copy = 'node_modules/.cache/bin-dcache.cjs';
  cpSync(join(ROOT, 'bin/dcache'), join(ROOT, copy));
  return copy;
}

/**
 * Runs a tool over the files that it has to look at: all, or what differs from origin/main. A change of the tool's own settings is one of every file.
 * @param forCopy the flag that lets it look into node_modules
 * @returns {Promise<string>} what it has looked at
 */
async function checkFiles(all, { tool, settings, takes, forCopy }) {
  const changed = all ? undefined : await changedFiles();
  const isAll = changed === undefined || changed.includes(settings);
  if (isAll || changed.includes('bin/dcache')) await check(...tool, forCopy, copyOfProgram());
  const files = isAll ? ['.'] : changed.filter((file) => takes.test(file));
  if (files.length > 0) await check(...tool, '--no-error-on-unmatched-pattern', ...files);
  return isAll ? 'all files' : `${files.length} files that differ from origin/main; --all looks at the others`;
}

/** The slow ones come first so that the two lanes end together. Each may return what there is to say of it. */
const STATIC_STEPS = {
  build,
  lint: (all) =>
    checkFiles(all, {
      tool: ['oxlint/bin/oxlint', '--deny-warnings'],
      settings: '.oxlintrc.json',
      forCopy: '--no-ignore',
      takes: /\.([cm]?js|ts)$/,
    }),
  types: async () => {
    for (const project of ['test', 'src/page']) {
      await check(COMPILER, '-p', `${project}/tsconfig.json`, '--pretty', 'false');
    }
  },
  generated: async () => {
    await build();
    const { exitCode, output } = await runCaptured([process.execPath, 'bin/generate.mjs', '--check']);
    if (exitCode !== 0) throw new ToolError(output.trim());
  },
  architecture: () =>
    check('dependency-cruiser/bin/dependency-cruise.mjs', 'src', '--config', '.dependency-cruiser.cjs'),
  format: (all) =>
    checkFiles(all, {
      tool: ['oxfmt/bin/oxfmt', '--check'],
      settings: '.oxfmtrc.json',
      forCopy: '--with-node-modules',
      takes: /./,
    }),
  proto: lintProto,
};
const LANES = 2;
const ALL_STEPS = [...Object.keys(STATIC_STEPS), 'tests', 'releases'];

const seconds = (startedAt) => `${((performance.now() - startedAt) / 1000).toFixed(1).padStart(6)} s`;

/** Runs one step and prints its name and time. */
async function runStep(name, step) {
  const startedAt = performance.now();
  let remark;
  try {
    remark = await step();
  } catch (error) {
    if (!(error instanceof ToolError)) throw error;
    say(`  ✗ ${name.padEnd(14)}${seconds(startedAt)}`);
    // Of tests it stands there already.
    const again = name === 'build' ? 'npm run build' : `npm test -- --only ${name}`;
    const advice = name in STATIC_STEPS ? `\n\nFailed: ${name}. To run only this again: ${again}` : '';
    throw new ToolError(`${error.message}${advice}`, error.exitCode);
  }
  say(`  ✓ ${name.padEnd(14)}${seconds(startedAt)}${remark === undefined ? '' : `   ${remark}`}`);
}

/** Runs steps side by side. A failure keeps further ones from beginning; those under way are waited for. */
async function runInLanes(steps) {
  const waiting = [...steps];
  const failures = [];
  const lane = async () => {
    for (let next = waiting.shift(); next && failures.length === 0; next = waiting.shift()) {
      try {
        await runStep(...next);
      } catch (error) {
        if (!(error instanceof ToolError)) throw error;
        failures.push(error);
      }
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  const [first] = failures;
  if (first) throw new ToolError(failures.map((failure) => `\n${failure.message}`).join('\n'), first.exitCode);
}

function parse(args) {
  const rest = args.filter((arg) => arg !== '--all');
  const all = rest.length < args.length;
  const at = rest.indexOf('--only');
  const usual = ALL_STEPS.filter((name) => all || name !== 'releases');
  if (at === -1) return { all, chosen: usual, vitestArgs: rest };
  const chosen = (rest[at + 1] ?? '').split(',');
  const unknown = chosen.find((name) => !ALL_STEPS.includes(name));
  if (unknown !== undefined) {
    throw new ToolError(`--only takes steps separated by commas: ${ALL_STEPS.join(', ')}. "${unknown}" is none.`, 2);
  }
  return { all, chosen, vitestArgs: [...rest.slice(0, at), ...rest.slice(at + 2)] };
}

await runMain(async (args) => {
  const { all, chosen, vitestArgs } = parse(args);
  const startedAt = performance.now();
  requireSupportedNode();
  await ensureDependencies();
  if (chosen.includes('tests') && vitestArgs.length === 0) {
    say(`Checks, then tests: about ${all ? '70' : '5'} minutes on two processors.`);
  }
  const steps = Object.entries(STATIC_STEPS).filter(([name]) => name === 'build' || chosen.includes(name));
  await runInLanes(steps.map(([name, step]) => [name, () => step(all)]));
  // Whoever names tests wants the whole of them.
  if (chosen.includes('tests')) await runStep('tests', () => runTests(all || vitestArgs.length > 0, vitestArgs));
  if (chosen.includes('releases')) await runStep('releases', () => releaseTests(vitestArgs));
  say(`\nAll is well.${seconds(startedAt)}`);
});
