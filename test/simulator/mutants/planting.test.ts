import { transform } from 'esbuild';
import { describe, expect, test } from 'vitest';
import { SCENARIOS } from '../directed/scenarios.js';
import { ECC_MUTATIONS } from './ecc-mutations.mjs';
import { MUTATIONS } from './mutations.mjs';
import { editsOf, sourceWithBug } from './planting.mjs';

const ALL = [...MUTATIONS, ...ECC_MUTATIONS];

describe('the injected bugs', () => {
  test.each(ALL)('$name applies to the current sources', async (mutation) => {
    for (const edit of editsOf(mutation)) {
      const source = sourceWithBug(mutation.name, edit);
      expect(source).toContain(edit.put);
      await expect(transform(source, { loader: 'ts' })).resolves.toMatchObject({ warnings: [] });
    }
  });

  test('the scenarios that they name exist', () => {
    expect(ALL.filter(({ scenario }) => scenario !== undefined && !SCENARIOS.has(scenario))).toEqual([]);
  });

  test('each has a unique name', () => {
    const names = ALL.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
  });

  test('one whose source text is missing is reported, with the file', () => {
    const edit = { file: 'src/base/assert.ts', find: 'no such text', put: '' };
    expect(() => sourceWithBug('a-bug', edit)).toThrow(
      'a-bug does not apply: its text occurs 0 times in src/base/assert.ts.',
    );
  });
});
