import fc from 'fast-check';
import { expect, test } from 'vitest';
import { checkCode, type Code, widestCode } from '../../../../src/core/cluster/code-layout.js';
import { foundingCode } from '../../../../src/core/cluster/placement/zone-code.js';
import { GIB, machinesIn, ModelCluster } from './model-cluster.js';

/** @param zones One letter for each machine. */
function codeIn(zones: string): Code {
  const nodes = zones.split('').map((zone, i) => ({ zone, machine: String(i) }));
  return foundingCode(nodes, widestCode(zones.length));
}

function anyCodeSurvives(zones: string): boolean {
  const sizes = [...new Set(zones)].map((zone) => zones.split(zone).length - 1);
  return [1, 2, 3, 4, 5, 6].some((m) => sizes.reduce((sum, size) => sum + Math.min(size, m), 0) > 2 * m);
}

test.each([
  ['abcabcabc', 4, 2],
  ['abcdabcdabcd', 6, 2],
  ['aaaabbbbc', 3, 2],
  ['aabc', 2, 1],
  ['aaabc', 2, 1],
  ['abcdefabcdefabcdef', 8, 2],
])('machines in the zones %s get RS(%i,%i)', (zones, k, m) => {
  expect(codeIn(zones)).toEqual({ k, m });
});

test.each(['a', 'ab', 'aaaaa', 'aaabbb', 'abcde', 'aabbc', 'abcdefghijkl'])(
  'machines in the zones %s keep the usual code, which survives a zone or has no rival that does',
  (zones) => expect(codeIn(zones)).toEqual(widestCode(zones.length)),
);

test('the shards and the votes of a new cluster survive a zone if any code allows it', () => {
  const layouts = fc.array(fc.constantFrom(...'aaabbcd'.split('')), { minLength: 3, maxLength: 10, size: 'max' });
  fc.assert(
    fc.property(layouts, fc.integer({ min: 1, max: 2 }), fc.constantFrom(1, 8), (letters, workers, factor) => {
      const zones = letters.join('');
      const code = codeIn(zones);
      expect(checkCode(code.k, code.m, zones.length)).toBeUndefined();
      if (!anyCodeSurvives(zones)) return;
      const machines = machinesIn(zones).map((machine) => ({
        ...machine,
        workers,
        limitBytes: machine.zone === 'a' ? factor * GIB : GIB,
      }));
      expect(new ModelCluster(code, machines, 1).settle().tolerance.zones).toBeGreaterThan(0);
    }),
    { numRuns: 25 },
  );
});
