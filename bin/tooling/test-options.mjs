/** Parses the arguments of `npm test`. Those that it does not know go to Vitest. */
import { ToolError } from './run.mjs';

/**
 * @typedef {object} TestOptions
 * @property {'short' | 'gate' | 'all'} run
 * @property {number | undefined} soakMinutes
 * @property {string} commit the revision that a soak run checks out
 * @property {boolean} hasSeeds whether a soak run includes the simulator's random runs
 * @property {number} seed is added to the fixed seeds
 * @property {{ index: number, count: number }} shard of the full run
 * @property {boolean} record whether to update test/durations.json
 * @property {string[]} steps
 * @property {string[]} vitestArgs
 */

/** The sum with a fixed seed must fit into the 31 bits that fast-check uses. */
export const MAX_SEED = 1_000_000_000;

const usageError = (/** @type {string} */ message) => new ToolError(message, 2);

/** @param {readonly string[]} args @param {readonly string[]} allSteps @returns {TestOptions} */
export function parseTestOptions(args, allSteps) {
  const rest = args.flatMap((arg) => /^(--(?:only|seed|shard|soak|commit))=(.*)$/.exec(arg)?.slice(1) ?? [arg]);
  const take = (name, length) => (rest.includes(name) ? rest.splice(rest.indexOf(name), length) : undefined);
  const [gate, all, record] = ['--gate', '--all', '--record'].map((name) => take(name, 1) !== undefined);
  const [only, seed, shard, soak, commit] = ['--only', '--seed', '--shard', '--soak', '--commit'].map((name) =>
    take(name, 2)?.slice(1).join(),
  );

  if (gate && all) throw usageError('--gate is a part of --all. Give only one of them.');
  const hasSeeds = take('--no-seeds', 1) === undefined;
  if (soak !== undefined && (gate || all || (only ?? seed) !== undefined || rest.length > 0)) {
    throw usageError(
      '--soak chooses its own tests and seeds, and takes no other argument than --commit and --no-seeds.',
    );
  }
  if (commit !== undefined && soak === undefined) throw usageError('--commit needs --soak.');
  if (!hasSeeds && soak === undefined) throw usageError('--no-seeds needs --soak.');
  if (commit === '') throw usageError('--commit takes a revision, such as a hash or a tag.');
  if (shard !== undefined && !all) throw usageError('--shard needs --all.');
  if (record && !all) throw usageError('--record needs --all, because other runs shorten some files.');
  if ((gate || shard !== undefined) && rest.length > 0) {
    throw usageError(`--gate and --shard choose their own tests. Run \`npm test -- --only tests ${rest.join(' ')}\`.`);
  }

  const steps = only?.split(',') ?? allSteps.filter((name) => gate || all || name !== 'releases');
  const unknown = steps.find((name) => !allSteps.includes(name));
  if (unknown !== undefined) {
    throw usageError(`--only takes steps separated by commas: ${allSteps.join(', ')}. "${unknown}" is not a step.`);
  }
  return {
    run: all ? 'all' : gate ? 'gate' : 'short',
    soakMinutes: soak === undefined ? undefined : parseMinutes(soak),
    commit: commit ?? 'HEAD',
    hasSeeds,
    seed: parseSeed(seed ?? '0'),
    shard: parseShard(shard ?? '1/1'),
    record,
    steps,
    vitestArgs: rest,
  };
}

/** @param {string} text */
function parseMinutes(text) {
  if (/^\d+(\.\d+)?$/.test(text) && Number(text) > 0) return Number(text);
  throw usageError(`--soak takes a number of minutes, such as 15, not "${text}".`);
}

/** @param {string} text */
function parseSeed(text) {
  if (/^\d+$/.test(text) && Number(text) <= MAX_SEED) return Number(text);
  throw usageError(`--seed takes an integer from 0 to ${MAX_SEED}, not "${text}".`);
}

/** @param {string} text */
function parseShard(text) {
  const [, index, count] = (/^([1-9]\d?)\/([1-9]\d?)$/.exec(text) ?? []).map(Number);
  if (index <= count) return { index, count };
  throw usageError(`--shard takes a part and the number of parts (at most 99), such as 2/6, not "${text}".`);
}
