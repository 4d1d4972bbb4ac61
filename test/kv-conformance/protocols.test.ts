import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROTOCOLS } from './protocols.js';

const SCENARIOS = readdirSync(import.meta.dirname)
  .filter((name) => !name.startsWith('protocols.'))
  .map((name) => readFileSync(join(import.meta.dirname, name), 'utf8'))
  .join('\n');

test('every scenario that a protocol skips exists in the suite', () => {
  const names = PROTOCOLS.flatMap(({ leftOut }) => Object.keys(leftOut));
  expect(names.filter((name) => !SCENARIOS.includes(`('${name}'`))).toEqual([]);
});
