import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Code, defaultCode } from '../../../../src/core/cluster/code-layout.js';
import { defaultFirstGroups } from '../../../../src/core/cluster/map/first-groups.js';
import { GIB, type Machine, machinesIn, ModelCluster } from '../placement/model-cluster.js';

function codeFor(machines: readonly Machine[]): Code {
  const code = defaultCode(machines.length);
  const model = new ModelCluster(code, machines, 1);
  const { k, m } = defaultFirstGroups({ ...model.observe(), code, groupsPerNode: 1 }, [...model.nodes.keys()]);
  return { k, m };
}

test.each([
  ['aaaaaaaaa', 4, 2],
  ['aaaabbbb', 4, 2],
  ['abcabcabc', 4, 2],
  ['abcdabcdabcd', 4, 2],
  ['abcdefghijkl', 4, 2],
  ['aaaabbbbc', 3, 2],
  ['aaabc', 2, 1],
])('machines in the zones %s get RS(%i,%i)', (zones, k, m) => {
  expect(codeFor(machinesIn(zones))).toEqual({ k, m });
});

test('a new cluster in three or more zones survives one', () => {
  const layouts = fc.array(fc.constantFrom(...'aaabbcd'.split('')), { maxLength: 7, size: 'max' });
  fc.assert(
    fc.property(layouts, fc.integer({ min: 1, max: 2 }), fc.constantFrom(1, 8), (letters, workers, factor) => {
      const machines = machinesIn(`abc${letters.join('')}`).map((machine) => ({
        ...machine,
        workers,
        limitBytes: machine.zone === 'a' ? factor * GIB : GIB,
      }));
      expect(new ModelCluster(codeFor(machines), machines, 1).settle().tolerance.zones).toBeGreaterThan(0);
    }),
    { numRuns: 25, examples: [['ddaab'.split(''), 1, 1]] },
  );
});
