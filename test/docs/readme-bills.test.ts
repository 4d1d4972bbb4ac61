/** Checks the README's rule and its monthly bills against `dcache estimate`. */
import { expect, test } from 'vitest';
import { dollars } from '../../src/base/amounts.js';
import type { Estimate } from '../../src/transfer/estimate/estimate.js';
import { runInProcess } from '../support/run-in-process.js';
import { read } from './pages.js';

const README = read('README.md');
const [, COMMON = ''] = /`dcache estimate (--value-size [^`]+)`/.exec(README) ?? [];
const [, RATES = ''] = /`(--reads \S+ --writes \S+)`/.exec(README) ?? [];
const RULES = [...README.matchAll(/^\| [^|`]+ \| (?:`(.+)`|None) \| ([\d.]+) GiB \| (\d+) GiB \|$/gm)];
const BILLS = [...README.matchAll(/^\| `(--data-size .+)` \| (\$.+) \|$/gm)];
const MAX_RATE = 1000 * Number(/up to (\d+),000 requests a second/.exec(README)?.[1]);

async function estimate(flags: string): Promise<Estimate> {
  const { stdout } = await runInProcess(['estimate', ...`${COMMON} ${flags}`.trim().split(/ +/), '--json']);
  return JSON.parse(stdout) as Estimate;
}

test('the README has its rules and bills', () => {
  expect([RULES.length, BILLS.length]).toEqual([3, 5]);
});

test.each(BILLS.map(([, flags, cells]) => [flags, cells]))('the bills for %s are current', async (flags, cells) => {
  const { plan, valkey, singleValkey } = await estimate(`${RATES} ${flags}`);
  const [one, two] = valkey.map(({ readsFrom }) => readsFrom);
  const bills = [plan.reads, two?.primary, two?.replica, one?.replica, singleValkey?.readsFrom.primary];
  expect(cells).toBe(bills.map((bill) => dollars(Number(bill?.total))).join(' | '));
});

test.each(RULES.map(([, flags = '', perRate, least]) => [Number(perRate), Number(least), flags] as const))(
  'dcache is cheaper with %d GiB per 1,000 requests a second, from %d GiB on',
  async (gibPerRate, leastGib, flags) => {
    const choiceFor = async (gib: number, rate: number): Promise<string> => {
      const writes = Math.floor(rate / 11);
      return (await estimate(`--data-size ${gib}gb --reads ${10 * writes} --writes ${writes} ${flags}`)).plan.choice;
    };
    for (let gib = leastGib; gib <= 1000; gib = Math.ceil(1.3 * gib))
      expect(await choiceFor(gib, Math.min(MAX_RATE, (1000 * gib) / gibPerRate)), `${gib} GiB`).toBe('dcache');
    // The rule is cautious, but not by much.
    expect(await choiceFor(leastGib, (2500 * leastGib) / gibPerRate)).toBe('valkey');
  },
);
