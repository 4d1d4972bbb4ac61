/**
 * `npm run mutants -- [--mode NAME] [--only NAME,NAME] [--max-seeds N]` injects the bugs
 * of test/simulator/mutants/ one at a time, and runs the simulator until it detects each. It fails if a bug goes
 * undetected, if a mutation no longer applies, or if the unmodified program fails a seed that caught a bug.
 *
 * A bug that names a directed scenario gets one run of it. For the others, the seed that last caught the bug is tried
 * first. A change to the sources can make it miss, which only costs time. `--mode random` ignores the scenarios, and so
 * measures what random runs find unaided.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { ECC_MUTATIONS } from '../test/simulator/mutants/ecc-mutations.mjs';
import { MUTATIONS } from '../test/simulator/mutants/mutations.mjs';
import { bundleWith, editsOf, sourceWithBug } from '../test/simulator/mutants/planting.mjs';
import { ensureDependencies } from './tooling/dependencies.mjs';
import { ROOT } from './tooling/files.mjs';
import { ToolError, runCaptured, runMain } from './tooling/run.mjs';
import { V8_FLAGS } from './tooling/v8-flags.mjs';

const LANES = availableParallelism();
const SEEDS_FILE = join(ROOT, 'test/simulator/mutants/catching-seeds.json');
const catchingSeeds = JSON.parse(readFileSync(SEEDS_FILE, 'utf8'));
const DEFAULT_MAX_SEEDS = 500;
/** The mutations by mode. */
const MODES = {
  directed: [...MUTATIONS, ...ECC_MUTATIONS].filter(({ scenario }) => scenario !== undefined),
  raft: MUTATIONS.filter(({ world, scenario }) => (world ?? scenario) === undefined),
  // Every run has the raft scenario in which deposed leaders get scripts that write nothing.
  scripts: MUTATIONS.filter(({ world }) => world === 'scripts'),
  ecc: ECC_MUTATIONS.filter(({ world, scenario }) => (world ?? scenario) === undefined),
  // One group under random interleavings reaches corners of the protocol that whole clusters seldom do.
  group: ECC_MUTATIONS.filter(({ world }) => world === 'group'),
  memory: ECC_MUTATIONS.filter(({ world }) => world === 'memory'),
  mixed: ECC_MUTATIONS.filter(({ world }) => world === 'mixed'),
  near: ECC_MUTATIONS.filter(({ world }) => world === 'near'),
  transactions: ECC_MUTATIONS.filter(({ world }) => world === 'transactions'),
};
/** Random runs are not expected to catch all of these, so this mode runs only on request. */
const RANDOM = 'random';
MODES[RANDOM] = MODES.directed.filter((mutation) => ECC_MUTATIONS.includes(mutation));
const CONTROL = 'no bug';

/** `mutation` is undefined for the unmodified program. */
async function buildHunt(mutation, outfile) {
  const edits = mutation === undefined ? [] : editsOf(mutation);
  const replaced = new Map();
  for (const edit of edits) {
    const path = join(ROOT, edit.file);
    replaced.set(path, sourceWithBug(mutation.name, edit, replaced.get(path)));
  }
  const used = await bundleWith('test/simulator/mutants/hunt.ts', replaced, outfile);
  if (used.size < replaced.size)
    throw new ToolError(`${mutation.name} does not apply: the simulator does not use a file of it.`);
}

async function hunt(modes, mutation, folder, seeds, lane = 0) {
  const program = join(folder, `${mutation?.name ?? `control-${lane}`}.mjs`);
  await buildHunt(mutation, program);
  const { exitCode, output } = await runCaptured([process.execPath, ...V8_FLAGS, program, seeds.join(), ...modes]);
  if (exitCode !== 0) throw new ToolError(`${mutation?.name ?? CONTROL}: the simulator itself failed.\n${output}`);
  return JSON.parse(output.trim().split('\n').at(-1));
}

async function inLanes(tasks) {
  const waiting = [...tasks];
  const lane = async () => {
    for (let task = waiting.shift(); task; task = waiting.shift()) await task();
  };
  await Promise.all(Array.from({ length: LANES }, lane));
}

/** Hunts the selected bugs of one mode, and returns the names of those that were not detected. */
async function huntAll(mode, chosen, { maxSeeds, folder, record }) {
  const survivors = [];
  const caughtBy = new Set();
  const report = (bug, { caught, seeds, seed, how }) =>
    console.log(
      `${mode.padEnd(13)}${bug.padEnd(44)}${String(seeds).padStart(5)} seeds  ${caught ? `seed ${seed}: ${how}` : '-'}`,
    );
  await inLanes(
    chosen.map((mutation) => async () => {
      const { name, scenario } = mutation;
      const seeds = new Set([catchingSeeds[name] ?? 1]);
      for (let seed = 1; seeds.size < maxSeeds; seed++) seeds.add(seed);
      const outcome = await hunt([scenario ?? mode], mutation, folder, scenario === undefined ? [...seeds] : [1]);
      report(name, outcome);
      if (!outcome.caught) return void survivors.push(name);
      caughtBy.add(outcome.seed);
      if (scenario !== undefined) return;
      catchingSeeds[name] = outcome.seed;
      if (record) writeFileSync(SEEDS_FILE, `${JSON.stringify(catchingSeeds, Object.keys(catchingSeeds).sort(), 2)}\n`);
    }),
  );
  // A failure counts only if the same seed passes without the bug.
  const modes = [...new Set(chosen.map(({ scenario }) => scenario ?? mode))];
  await inLanes(
    Array.from({ length: Math.min(LANES, modes.length * caughtBy.size) }, (_, lane) => async () => {
      // Directed runs have one seed, and the others have one mode.
      const shareOf = (all) => (all.length === 1 ? all : all.filter((_each, i) => i % LANES === lane));
      const outcome = await hunt(shareOf(modes), undefined, folder, shareOf([...caughtBy]), lane);
      report(CONTROL, outcome);
      if (outcome.caught) throw new ToolError(`Seed ${outcome.seed} fails without a planted bug: ${outcome.how}`);
    }),
  );
  return survivors;
}

const USAGE = `npm run mutants -- [flags]

Plants each bug of test/simulator/mutants/ in turn and runs the simulator until it notices.

  --mode NAME       only those of ${Object.keys(MODES).join(', ')}
                    ${RANDOM} leaves the ecc bugs that name a directed scenario to random runs
  --only NAME,NAME  only these; the name of a list, such as plug, stands for all its bugs
  --record          save the seeds that caught them, to be tried first next time
  --max-seeds N     give up after so many (${DEFAULT_MAX_SEEDS})`;

async function bugsNamed(name) {
  const list = join(ROOT, `test/simulator/mutants/${name}-mutations.mjs`);
  if (!existsSync(list)) return [name];
  return Object.values(await import(pathToFileURL(list).href)).flatMap((all) => all.map((bug) => bug.name));
}

function parseFlags(args) {
  try {
    const { values } = parseArgs({
      args,
      options: {
        mode: { type: 'string' },
        only: { type: 'string' },
        record: { type: 'boolean' },
        'max-seeds': { type: 'string' },
        help: { type: 'boolean' },
      },
    });
    return values;
  } catch (error) {
    throw new ToolError(`${error.message}\n\n${USAGE}`, 2);
  }
}

await runMain(async (args) => {
  const values = parseFlags(args);
  if (values.help) {
    process.stdout.write(`${USAGE}\n`);
    return 0;
  }
  if (!/^[1-9][0-9]*$/.test(values['max-seeds'] ?? '1')) {
    throw new ToolError(`--max-seeds takes an integer from 1 up, not "${values['max-seeds']}".`, 2);
  }
  const modes = values.mode === undefined ? Object.keys(MODES).filter((name) => name !== RANDOM) : [values.mode];
  if (modes.some((name) => MODES[name] === undefined)) {
    throw new ToolError(`--mode is ${Object.keys(MODES).join(', ')}, not "${values.mode}".`, 2);
  }
  const maxSeeds = Number(values['max-seeds'] ?? DEFAULT_MAX_SEEDS);
  const names = values.only && (await Promise.all(values.only.split(',').map(bugsNamed))).flat();
  const chosenOf = (name) => MODES[name].filter((mutation) => names?.includes(mutation.name) ?? true);
  const count = modes.reduce((sum, name) => sum + chosenOf(name).length, 0);
  const all = modes.flatMap((name) => MODES[name].map((mutation) => mutation.name));
  const unknown = names?.find((name) => !all.includes(name));
  if (unknown !== undefined) throw new ToolError(`--only takes ${all.join(', ')}, not "${unknown}".`, 2);
  if (count === 0) throw new ToolError(`The mode ${values.mode} has no mutations.`);
  await ensureDependencies();
  const folder = mkdtempSync(join(ROOT, 'node_modules', '.dcache-mutants-'));
  const survivors = [];
  try {
    for (const name of modes) {
      const chosen = chosenOf(name);
      if (chosen.length === 0) continue;
      const options = { maxSeeds, folder, record: values.record };
      const unaided = () => chosen.map((mutation) => ({ ...mutation, scenario: undefined }));
      survivors.push(
        ...(await (name === RANDOM ? huntAll('ecc', unaided(), options) : huntAll(name, chosen, options))),
      );
    }
  } finally {
    rmSync(folder, { recursive: true });
  }
  if (survivors.length > 0) throw new ToolError(`Not noticed: ${survivors.join(', ')}.`);
  console.log(`All ${count} planted bugs were noticed.`);
});
