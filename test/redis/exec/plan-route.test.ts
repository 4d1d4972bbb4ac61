import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { type Origin, planRoute, type Route } from '../../../src/redis/exec/plan-route.js';

interface Setting {
  readonly origin?: Origin;
  readonly isNoTouch?: boolean;
}

const LARGE = 'x'.repeat(2 * 1024 ** 2);

/** The compiler requires one entry for each member of the union. */
const CASES: Record<Route['type'], readonly (readonly [line: string, setting?: Setting])[]> = {
  connection: [['exec'], ['blpop a 0']],
  request: [['get a'], [`set a ${LARGE}`], ['hset a f v'], ['set a 1', { isNoTouch: true }]],
  single: [['rpush a x'], ['zrange a 0 1']],
  'one-step': [['del a b'], ['rpush a x', { origin: 'queued' }], ['blpop a 0', { origin: 'handler' }]],
  staged: [[`hset a f ${LARGE}`], [`del${' a'.repeat(2_001)}`]],
  'no-touch': [['get a', { isNoTouch: true }]],
  direct: [['get a', { origin: 'queued' }]],
  keyless: [['zunion 0 a'], ['xinfo help']],
};

function routeOf(line: string, setting: Setting = {}): string {
  const { origin = 'lone', isNoTouch = false } = setting;
  const [name = '', ...words] = line.split(' ');
  const args = words.map((word) => Buffer.from(word));
  return planRoute({ isNoTouch, node: { alwaysStages: false } }, COMMANDS.get(name)!, args, origin).type;
}

test.each(Object.entries(CASES))('the route %s is chosen for its commands', (type, cases) => {
  expect(cases.map((each) => routeOf(...each))).toEqual(cases.map(() => type));
});

test('the manual lists exactly these routes', () => {
  const page = readFileSync(new URL('../../../docs/internals/architecture.md', import.meta.url), 'utf8');
  const table = page.split('\n\n').find((block) => block.startsWith('| Route |')) ?? '';
  expect(Array.from(table.matchAll(/^\| `([\w-]+)`/gm), ([, type]) => type)).toEqual(Object.keys(CASES));
});
