/** Compares the work of each command at two sizes with the complexity that Redis documents. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { Plugger } from '../../../src/core/store/holes/plugger.js';
import { Page } from '../../../src/core/types/page.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import {
  LINEAR,
  LINEAR_ACROSS_PARTITIONS,
  LINEAR_UNLIKE_REDIS,
  ON_DOCUMENTS,
  SUBLINEAR,
  WITHOUT_CASE,
} from './cases.js';
import { CaseRunner, type Route, routesOf } from './case-runner.js';
import { CountedCluster, type Work } from './counted-cluster.js';
import { padded } from './fixtures.js';

const [SMALL, LARGE] = [200, 20_000];
/** A tree grows from one or two levels to four, and each is a round trip that reads a few pages ahead. */
const MAX_SUBLINEAR_GROWTH = 8;
const MAX_LINEAR_GROWTH = (4 * LARGE) / SMALL;
/** Less work than this counts as this much, because a small value takes only a few records. */
const FLOOR: Work = { records: 25, loggedBytes: 5_000, sentBytes: 3_000 };
const MEASURES = ['records', 'loggedBytes', 'sentBytes'] as const;
/** The first patch of a fragment also divides it into pages. */
const MAX_ATTEMPTS = 3;

let cluster: CountedCluster;
let runner: CaseRunner;

beforeAll(async () => {
  cluster = await CountedCluster.start();
  runner = new CaseRunner(cluster);
});
afterAll(() => cluster.stop());

/** Describes the measures that grow by more than `factor` in each try. */
async function excessOf(text: string, route: Route, factor: number): Promise<readonly string[]> {
  const small = await runner.count(text, route, SMALL);
  let excess: readonly string[] = [];
  for (let tries = 0; tries === 0 || (tries < MAX_ATTEMPTS && excess.length > 0); tries++) {
    const large = await runner.count(text, route, LARGE);
    excess = MEASURES.filter((name) => large[name] > factor * Math.max(small[name], FLOOR[name])).map(
      (name) => `${route}: ${name} grow from ${small[name]} to ${large[name]}`,
    );
  }
  return excess;
}

async function expectGrowth(text: string, factor: number, routes = routesOf(text)): Promise<void> {
  const excess: string[] = [];
  for (const route of routes) excess.push(...(await excessOf(text, route, factor)));
  expect(excess).toEqual([]);
}

const namesIn = (cases: readonly string[]): readonly string[] => [
  ...new Set(cases.flatMap((text) => text.split('; ').map((command) => command.split(' ')[0] ?? ''))),
];

test('every command has a case, or a reason to have none', () => {
  const tried = namesIn([
    ...SUBLINEAR,
    ...LINEAR,
    ...LINEAR_ACROSS_PARTITIONS,
    ...LINEAR_UNLIKE_REDIS,
    ...ON_DOCUMENTS,
  ]);
  const exempt = Object.values(WITHOUT_CASE).flatMap((names) => names.split(/\s+/));
  expect([...tried, ...exempt].sort()).toEqual([...COMMANDS.keys()].sort());
});

test('the command reference lists exactly the exceptions', () => {
  const page = readFileSync(new URL('../../../docs/reference/redis-commands.md', import.meta.url), 'utf8');
  const section = page.split('\n## ').find((each) => each.startsWith('Complexity')) ?? '';
  const rows = [...section.matchAll(/^\| (`.*?) \|/gm)].map(([, cell = '']) => cell.toLowerCase().match(/\w+/g));
  expect(rows).toEqual([namesIn(LINEAR_ACROSS_PARTITIONS), namesIn(LINEAR_UNLIKE_REDIS)]);
});

describe('the cost is nearly independent of the size', () => {
  test.each(SUBLINEAR)('%s', (text) => expectGrowth(text, MAX_SUBLINEAR_GROWTH));
  test.each(LINEAR_ACROSS_PARTITIONS)('%s, within a partition', (text) =>
    expectGrowth(text, MAX_SUBLINEAR_GROWTH, ['within']),
  );
});

describe('the cost is at most linear in the size', () => {
  test.each([...LINEAR, ...ON_DOCUMENTS])('%s', (text) => expectGrowth(text, MAX_LINEAR_GROWTH));
});

describe('a command on many elements works by page', () => {
  const members = Array.from({ length: LARGE }, (_, i) => `e${padded(i)}`);

  test.each(['srandmember $set', 'hrandfield $hash'])('%s 100 reads about one bucket per element', async (text) => {
    expect((await runner.count(`${text} 100`, 'within', LARGE)).records).toBeLessThan(250);
  });

  test('ZADD and ZREM descend once for the members of a leaf', async () => {
    const scored = members.map((member, i) => [`${(i * 7_919) % LARGE}`, member]);
    await cluster.run([['zadd', 'paged', ...scored.slice(LARGE / 2).flat()]]);
    for (const words of [
      ['zadd', 'paged', ...scored.slice(0, LARGE / 2).flat()],
      ['zrem', 'paged', ...members.slice(LARGE / 2)],
    ]) {
      // A descent passes three branches.
      expect((await cluster.countCalls(Page.prototype, 'childFor', [words])) / 3).toBeLessThan(LARGE / 2 / 4);
    }
  });

  test('SMEMBERS and XRANGE create no view of each string', async () => {
    const some = members.slice(0, 1_000);
    await cluster.run([
      ['sadd', 'viewed', ...some],
      ['xadd', 'wide', '*', ...some],
    ]);
    for (const text of ['smembers viewed', 'xrange wide - +'])
      expect(await cluster.countCalls(Uint8Array.prototype, 'subarray', [text.split(' ')]), text).toBeLessThan(
        some.length,
      );
  });

  test('XREADGROUP copies a page once for several pending entries', async () => {
    await cluster.run(members.slice(0, 300).map((member) => ['xadd', 'jobs', '*', 'job', member]));
    await cluster.run([['xgroup', 'create', 'jobs', 'g', '0']]);
    for (const consumer of ['a', 'b', 'a']) {
      const words = `xreadgroup group g ${consumer} count 100 streams jobs >`.split(' ');
      expect(await cluster.countCalls(Page.prototype, 'splice', [words])).toBeLessThan(70);
    }
    expect(await cluster.run(['xpending jobs g - + 999 a'.split(' ')])).toMatch(/^\*200\r/);
  });

  // A bucket has over 200 bytes, so rewriting one for each member would exceed these bytes per member.
  test.each([
    ['sadd', 'srem', members, 100],
    ['zadd', 'zrem', members.flatMap((member, i) => [`${(i * 7_919) % LARGE}`, member]), 200],
  ])('%s and %s write a bucket once for several members', async (add, remove, args, maxBytes) => {
    // Merges are cleaning, which is not counted. Their bytes depend on the holes that earlier tests have left.
    const merges = vi.spyOn(Plugger.prototype, 'maybeMerge').mockReturnValue(64 * 1024);
    onTestFinished(() => merges.mockRestore());
    for (const words of [
      [add, add, ...args],
      [remove, add, ...members.slice(100)],
    ]) {
      // The read waits until the batch has been applied.
      const { loggedBytes } = await cluster.count([words, ['type', add]]);
      expect(loggedBytes / LARGE).toBeLessThan(maxBytes);
    }
  });
});

describe('an exception is needed, and linear', () => {
  test.each([
    ...LINEAR_ACROSS_PARTITIONS.map((text) => [text, 'across'] as const),
    ...LINEAR_UNLIKE_REDIS.map((text) => [text, 'within'] as const),
  ])('%s, %s', async (text, route) => {
    expect(await excessOf(text, route, MAX_SUBLINEAR_GROWTH)).not.toEqual([]);
    await expectGrowth(text, MAX_LINEAR_GROWTH, [route]);
  });
});
