import { runInNewContext } from 'node:vm';
import { describe, expect, test } from 'vitest';
import { drawMutations, type Mutation, mutationsOf, sourceWithSwitches } from './sites.js';
import * as switches from './switches.js';

const SOURCE = `const LIMIT = 1 + 2;
function clamp(value) {
  assert(value > 0);
  if (value < LIMIT) value *= 2;
  else return Math.min(value, 10);
  return value;
}`;
const ALL = mutationsOf('clamp.ts', SOURCE);

/** Returns the results for 1, 3 and 20, and what the switch has reported. */
function resultsWith(mutation: Mutation, isOn: boolean): readonly unknown[] {
  const events: string[] = [];
  switches.setSwitches([isOn], (event) => events.push(event));
  const body = sourceWithSwitches('clamp.ts', SOURCE, [mutation], 'switches').replace(/^import.*/, '');
  const results: unknown = runInNewContext(`${body}; [1, 3, 20].map(clamp).join()`, {
    $switches: switches,
    assert: () => undefined,
  });
  return [results, ...events];
}

describe('the mutations of a file', () => {
  test('change the behaviour of its functions as they say', () => {
    expect(ALL.map((mutation) => [mutation.description, ...resultsWith(mutation, true)])).toEqual([
      ['`value < LIMIT` becomes true', '2,6,40', 'reached', 'acted'],
      ['`value < LIMIT` becomes false', '1,3,10', 'reached', 'acted'],
      ['`value < LIMIT` uses <=', '2,6,10', 'reached', 'acted'],
      ['`value < LIMIT` uses >=', '1,6,40', 'reached', 'acted'],
      ['`value *= 2;` is removed', '1,3,10', 'reached', 'acted'],
      ['`Math.min(value, 10)` uses Math.max', '2,10,20', 'reached', 'acted'],
    ]);
  });

  test('change nothing while they are off', () => {
    for (const mutation of ALL) expect(resultsWith(mutation, false)).toEqual(['2,3,10', 'reached']);
  });

  test('keep their IDs when other lines change', () => {
    expect(mutationsOf('clamp.ts', `// A comment.\n${SOURCE}`).map(({ id }) => id)).toEqual(ALL.map(({ id }) => id));
  });

  test('are drawn without overlaps', () => {
    expect(drawMutations(ALL, 1, ALL.length)).toHaveLength(3);
  });
});
