/** Parses the arguments of `npm test`. Those that it does not know go to Vitest. */
import { SHARES } from '../../test/suites.mjs';
import { ToolError } from './run.mjs';

/**
 * @typedef {object} TestOptions
 * @property {'short' | 'gate' | 'all'} run
 * @property {number | undefined} share of the gate, unless the commit decides
 * @property {{ index: number, count: number }} shard of the full run
 * @property {boolean} record whether to update test/durations.json
 * @property {string[]} steps
 * @property {string[]} vitestArgs
 */

const usageError = (/** @type {string} */ message) => new ToolError(message, 2);

/** @param {readonly string[]} args @param {readonly string[]} allSteps @returns {TestOptions} */
export function parseTestOptions(args, allSteps) {
  const rest = args.flatMap((arg) => /^(--(?:only|share|shard))=(.*)$/.exec(arg)?.slice(1) ?? [arg]);
  const take = (name, length) => (rest.includes(name) ? rest.splice(rest.indexOf(name), length) : undefined);
  const [gate, all, record] = ['--gate', '--all', '--record'].map((name) => take(name, 1) !== undefined);
  const [only, share, shard] = ['--only', '--share', '--shard'].map((name) => take(name, 2)?.slice(1).join());

  if (gate && all) throw usageError('--gate is a part of --all. Give only one of them.');
  if (share !== undefined && !gate) throw usageError('--share needs --gate.');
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
    share: share === undefined ? undefined : parseShare(share),
    shard: parseShard(shard ?? '1/1'),
    record,
    steps,
    vitestArgs: rest,
  };
}

/** @param {string} text */
function parseShare(text) {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= SHARES) return Number(text);
  throw usageError(`--share takes a number from 1 to ${SHARES}, not "${text}".`);
}

/** @param {string} text */
function parseShard(text) {
  const [, index, count] = (/^([1-9]\d?)\/([1-9]\d?)$/.exec(text) ?? []).map(Number);
  if (index <= count) return { index, count };
  throw usageError(`--shard takes a part and the number of parts (at most 99), such as 2/6, not "${text}".`);
}
