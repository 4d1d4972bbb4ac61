/**
 * `npm test` runs the build and the static checks, two at a time, and then the tests. It stops at the first failure,
 * and its last lines report what failed and how to rerun only that.
 *
 *     npm test                              the short run, for every change
 *     npm test -- --gate                    what CI runs: the essential long tests too
 *     npm test -- --soak MINUTES            new simulator seeds and the files that are due, in a checkout of HEAD
 *     npm test -- --soak MINUTES --commit C    the same for another commit
 *     npm test -- --soak MINUTES --no-seeds    only the files that are due
 *     npm test -- --seed N                  shifts the seeds, as a soak run does
 *     npm test -- --all [--shard I/N]       every file and seed, or one of N parts of about equal duration
 *     npm test -- --all --record            also updates test/durations.json
 *     npm test -- --only lint,types         some steps
 *     npm test -- --only tests test/core/raft    some tests, with all their seeds; further arguments go to Vitest
 */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { lintProto } from './generate/grpc.mjs';
import { requireSupportedNode } from './node-version.mjs';
import { COMPILER, ensureBuild } from './tooling/build.mjs';
import { changedFiles } from './tooling/changed-files.mjs';
import { ensureDependencies } from './tooling/dependencies.mjs';
import { ROOT, replaceFile } from './tooling/files.mjs';
import { ToolError, installedTool, runCaptured, runMain, say } from './tooling/run.mjs';
import { soak } from './tooling/soak.mjs';
import { parseTestOptions } from './tooling/test-options.mjs';
import { isReleaseTest, planGate, planShard, recordDurations } from './tooling/test-plan.mjs';
import { listTests, summarize } from './tooling/test-report.mjs';
import { VitestRuns } from './tooling/vitest.mjs';

/** A check that is silent when it passes and shows what its tool printed when it does not. */
async function check(...tool) {
  const { exitCode, output } = await runCaptured(installedTool(...tool));
  if (exitCode !== 0) throw new ToolError(output.trim());
}

let building;
/** Builds once, for the first step that needs it. */
const build = () => (building ??= ensureBuild());

/** Tools select files by extension, and bin/dcache has none, so they are given a copy. */
function copyOfProgram() {
  const copy = 'node_modules/.cache/bin-dcache.cjs';
  cpSync(join(ROOT, 'bin/dcache'), join(ROOT, copy));
  return copy;
}

/**
 * Runs a tool on all files, or on those that differ from origin/main. A change to the tool's configuration selects all
 * files.
 * @param forCopy The flag that lets the tool read node_modules.
 * @returns {Promise<string>} A description of the checked files.
 */
async function checkFiles(all, { tool, settings, takes, forCopy }) {
  const changed = all ? undefined : await changedFiles();
  const isAll = changed === undefined || changed.includes(settings);
  if (isAll || changed.includes('bin/dcache')) await check(...tool, forCopy, copyOfProgram());
  const files = isAll ? ['.'] : changed.filter((file) => takes.test(file));
  if (files.length > 0) await check(...tool, '--no-error-on-unmatched-pattern', ...files);
  return isAll ? 'all files' : `${files.length} files that differ from origin/main; --gate checks all`;
}

/** The slow steps come first, so that the two lanes finish together. Each step may return a remark. */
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
    for (const project of ['test', 'src/web']) {
      await check(COMPILER, '-p', `${project}/tsconfig.json`, '--pretty', 'false');
    }
  },
  generated: async () => {
    await build();
    const { exitCode, output } = await runCaptured([process.execPath, 'bin/generate.mjs', '--check']);
    if (exitCode !== 0) throw new ToolError(output.trim());
    return /^skipped .*/m.exec(output)?.[0];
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
    // The test runner has printed its own failures already.
    const again = name === 'build' ? 'npm run build' : `npm test -- --only ${name}`;
    const advice = name in STATIC_STEPS ? `\n\nFailed: ${name}. To run only this again: ${again}` : '';
    throw new ToolError(`${error.message}${advice}`, error.exitCode);
  }
  say(`  ✓ ${name.padEnd(14)}${seconds(startedAt)}${remark === undefined ? '' : `   ${remark}`}`);
}

/** Runs steps concurrently. After a failure no further step starts, and the running ones are awaited. */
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

await runMain(async (args) => {
  const options = parseTestOptions(args, ALL_STEPS);
  const { run, seed, shard, soakMinutes, steps, vitestArgs } = options;
  const startedAt = performance.now();
  requireSupportedNode();
  await ensureDependencies();
  if (soakMinutes !== undefined) return soak(soakMinutes, options.commit, options.hasSeeds);
  // Without a list, Vitest chooses the files.
  const files = shard.count > 1 ? planShard(shard) : run === 'gate' ? planGate() : undefined;
  if (shard.count > 1) say(`Shard ${shard.index} of ${shard.count}.`);

  // The static checks belong to the last shard, because the first has the longest file.
  const isChosen = ([name]) => name === 'build' || (steps.includes(name) && shard.index === shard.count);
  const checks = Object.entries(STATIC_STEPS).filter(isChosen);
  await runInLanes(checks.map(([name, step]) => [name, () => step(run !== 'short')]));

  const vitest = new VitestRuns({ run: vitestArgs.length > 0 ? 'all' : run, seed });
  const [tests, releases] = [false, true].map((kind) => files?.filter((file) => isReleaseTest(file) === kind));
  try {
    if (steps.includes('tests') && tests?.length !== 0) {
      await runStep('tests', () => vitest.runTests(tests ?? vitestArgs));
    }
    if (steps.includes('releases') && releases?.length !== 0) {
      await runStep('releases', () => vitest.runReleaseTests(releases ?? vitestArgs));
    }
  } finally {
    if (run === 'gate') replaceFile('.test-runs/gate.tsv', listTests(vitest.results));
    if (vitest.results.length > 0) say(`\n${summarize(vitest.results)}`);
  }
  if (options.record) recordDurations(Object.fromEntries(vitest.results.map((each) => [each.file, each.seconds])));
  say(`\nAll is well.${seconds(startedAt)}`);
});
