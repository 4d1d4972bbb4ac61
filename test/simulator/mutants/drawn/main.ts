/** Implements `npm run mutate`: builds a round of drawn mutations, runs or continues it, and prints its result. */
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { filesUnder, replaceFile, ROOT } from '../../../../bin/tooling/files.mjs';
import { runMain, ToolError } from '../../../../bin/tooling/run.mjs';
import { V8_FLAGS } from '../../../../bin/tooling/v8-flags.mjs';
import { bundleWith } from '../planting.mjs';
import { finishedSeeds, newRound, Round, type RoundState, sampleOf } from './round.js';
import { seedsByCost } from './seeds.js';
import { drawMutations, type Mutation, mutationsOf, sourceWithSwitches } from './sites.js';
import { TrialProcess } from './trial-process.js';

const FOLDERS = ['src/actors/ecc', 'src/core/store', 'src/core/replication'];
const HERE = 'test/simulator/mutants/drawn';
/** Random runs reach more than four sites in five. */
const CANDIDATES_PER_MUTATION = 1.5;
const LIMITS = { silenceMs: 20_000, totalMs: 240_000 };

const USAGE = `npm run mutate -- [flags]

Draws small mutations from the code that random runs reach in ${FOLDERS.join(', ')},
and reports which of them those runs catch. A round keeps its build and its progress in .test-runs/mutations/, so the
same command continues it, whatever has been edited since. Delete its folder to start again.

  --draw N       the seed of the draw, which is required without --only
  --count N      how many mutations (60)
  --seeds N      how many seeds of the simulator each must survive (100)
  --only ID,ID   these mutations instead of drawn ones, in a round of their own
  --minutes M    starts no run after this time; 0 only prints the result so far`;

interface SavedRound {
  readonly mutations: readonly Mutation[];
  readonly state: RoundState;
  elapsedMs: number;
}

async function build(
  program: string,
  choose: (all: readonly Mutation[]) => readonly Mutation[],
): Promise<readonly Mutation[]> {
  const read = (file: string): string => readFileSync(join(ROOT, file), 'utf8');
  const files = FOLDERS.flatMap((folder) => filesUnder(folder));
  const mutations = choose(files.flatMap((file) => mutationsOf(file, read(file))));
  const switches = join(ROOT, HERE, 'switches.ts');
  const planted = mutations.map(
    ({ file }) => [join(ROOT, file), sourceWithSwitches(file, read(file), mutations, switches)] as const,
  );
  await bundleWith(`${HERE}/run-trials.ts`, new Map(planted), program);
  return mutations;
}

function named(all: readonly Mutation[], id: string): Mutation {
  const mutation = all.find((each) => each.id === id);
  if (mutation === undefined) throw new ToolError(`The sources have no mutation ${id}.`, 2);
  return mutation;
}

async function play(round: Round, args: readonly string[], untilMs: number, onStep: () => void): Promise<void> {
  const lane = async (): Promise<void> => {
    const trials = new TrialProcess(args, LIMITS);
    while (performance.now() < untilMs) {
      const [trial, onResult] = round.next() ?? [];
      if (trial === undefined) break;
      onResult?.(await trials.run(trial));
      onStep();
    }
    trials.stop();
  };
  await Promise.all(Array.from({ length: availableParallelism() }, lane));
}

function describeRound({ mutations, state, elapsedMs }: SavedRound): string {
  const sample = sampleOf(state);
  const rows = sample.map((site) => {
    const { id, file, line, description } = mutations[site]!;
    const { caught, survivedRuns } = state.sites[site]!;
    const outcome = caught ? `seed ${caught.seed}: ${caught.how}` : `SURVIVED, and acted in ${survivedRuns} runs`;
    return `${id} ${file}:${line} ${description}\n         ${outcome}`;
  });
  const caught = sample.filter((site) => state.sites[site]?.caught !== undefined).length;
  const unreached = Math.max(-1, ...sample) + 1 - sample.length;
  return [
    ...rows,
    `${caught} of ${sample.length} mutations were caught, and the others have survived ${finishedSeeds(state)} seeds.`,
    `That took ${state.runs} runs and ${(elapsedMs / 60_000).toFixed(1)} minutes. No run reached ${unreached} others.`,
  ].join('\n');
}

function numberOf(flag: string, text: string | undefined): number {
  if (!/^\d+(\.\d+)?$/.test(text ?? '')) throw new ToolError(`--${flag} takes a number.\n\n${USAGE}`, 2);
  return Number(text);
}

await runMain(async (args: string[]) => {
  const text = { type: 'string' } as const;
  const options = {
    draw: text,
    count: text,
    seeds: text,
    only: text,
    minutes: text,
    help: { type: 'boolean' },
  } as const;
  const { values } = parseArgs({ args, options });
  if (values.help === true) return console.log(USAGE);
  const ids = values.only?.split(',');
  const draw = ids === undefined ? numberOf('draw', values.draw) : 0;
  const count = ids?.length ?? numberOf('count', values.count ?? '60');
  const seeds = numberOf('seeds', values.seeds ?? '100');
  const minutes = values.minutes === undefined ? Infinity : numberOf('minutes', values.minutes);

  const folder = join(
    ROOT,
    '.test-runs/mutations',
    ids === undefined ? `draw-${draw}-${count}-${seeds}` : `only-${ids[0]}-${count}-${seeds}`,
  );
  const [program, file] = [join(folder, 'run-trials.mjs'), join(folder, 'round.json')];
  const start = async (): Promise<SavedRound> => {
    mkdirSync(folder, { recursive: true });
    const mutations = await build(
      program,
      (all) => ids?.map((id) => named(all, id)) ?? drawMutations(all, draw, Math.ceil(CANDIDATES_PER_MUTATION * count)),
    );
    return { mutations, state: newRound(mutations.length, count, seedsByCost(seeds)), elapsedMs: 0 };
  };
  const saved = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as SavedRound) : await start();
  const startedMs = performance.now() - saved.elapsedMs;
  const save = (): void => {
    saved.elapsedMs = performance.now() - startedMs;
    replaceFile(file, JSON.stringify(saved));
  };
  const nodeArgs = [...V8_FLAGS, program, `${saved.mutations.length}`];
  await play(new Round(saved.state), nodeArgs, performance.now() + minutes * 60_000, save);
  save();
  console.log(describeRound(saved));
  const failed = Object.entries(saved.state.controls).filter(([, failure]) => failure !== null);
  if (failed.length > 0)
    throw new ToolError(failed.map(([seed, how]) => `Seed ${seed} fails without a mutation: ${how}`).join('\n'));
});
