import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type NamingRules, planFailover, planNames } from '../../../../src/core/cluster/discovery/assign-names.js';
import type { Assignment } from '../../../../src/core/cluster/discovery/directory.js';
import { assignments, directoryNode, directoryOf } from '../../../support/directories.js';

const RULES: NamingRules = { count: 3, preferred: undefined, recentlyFailed: new Set() };
const text = (names: readonly Assignment[] | undefined): string | undefined =>
  names?.map(({ nodeId }) => nodeId).join(' ');

function plan(before: string, down: readonly number[], rules: Partial<NamingRules> = {}): string | undefined {
  const { names, nodes } = directoryOf(before, down);
  return text(planNames(names, nodes, { ...RULES, ...rules }));
}

test('only the names of a failed node move', () => {
  expect(plan('n1 n2 n3', [1])).toBe('n2 n2 n3');
  expect(plan('n1 n2 n3', [3])).toBe('n1 n2 n1');
  expect(plan('n1 n2 n3', [1, 2, 3])).toBe('n1 n2 n3');
});

test('a node that returns takes a numbered name, and not before its hold-down time has passed', () => {
  expect(plan('n2 n2 n3', [])).toBe('n2 n1 n3');
  expect(plan('n2 n2 n3', [], { recentlyFailed: new Set(['n1']) })).toBe('n2 n2 n3');
});

test('a recently failed node takes the names if no other node is up', () => {
  expect(plan('n2 n2 n3', [2, 3], { recentlyFailed: new Set(['n1']) })).toBe('n1 n1 n1');
});

test('name 0 follows the preferred node if that is up', () => {
  expect(plan('n1 n2 n3', [1], { preferred: 'n3' })).toBe('n3 n2 n3');
  expect(plan('n1 n2 n3', [3], { preferred: 'n3' })).toBe('n1 n2 n1');
});

test('a node without a reachable Redis port gets no name', () => {
  const nodes = [{ ...directoryNode(1), redisAddress: '' }, directoryNode(2)];
  expect(text(planNames([], nodes, { ...RULES, preferred: 'n1' }))).toBe('n2 n2 n2');
});

test('a failover exchanges two names, and the old leader does not take its name back', () => {
  const { names, nodes } = directoryOf('n1 n2 n3');
  const after = planFailover(names, nodes, 0) ?? [];
  expect(after[0]).toEqual({ nodeId: 'n2', epoch: 2, forcedFrom: 'n1' });
  expect(text(planNames(after, nodes, { ...RULES, preferred: 'n1' }))).toBe('n2 n1 n3');
});

test('a failover is refused if it has no target, or would have to move name 0', () => {
  expect(planFailover(assignments('n1'), [directoryNode(1), directoryNode(2, false)], 0)).toBeUndefined();
  expect(planFailover(assignments('n1', 'n2'), [directoryNode(1), directoryNode(2)], 1)).toBeUndefined();
});

test('after any history, the names are on nodes that are up, evenly spread and stable', () => {
  const step = fc.record({ ups: fc.array(fc.boolean(), { minLength: 7, maxLength: 7 }), failover: fc.nat(12) });
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 9 }), fc.array(step), (count, steps) => {
      const rules = { ...RULES, count };
      let names: readonly Assignment[] = [];
      for (const { ups, failover } of steps.filter((one) => one.ups.includes(true))) {
        const nodes = ups.map((isUp, i) => directoryNode(i + 1, isUp));
        const up = nodes.filter(({ isUp }) => isUp).map(({ nodeId }) => nodeId);
        const master = names[0]?.nodeId ?? '';
        const planned = planNames(names, nodes, rules);
        if (up.includes(master)) expect(planned[0]?.nodeId).toBe(master);
        names = planFailover(planned, nodes, failover) ?? planned;
        const loads = up.map((nodeId) => names.filter((name) => name.nodeId === nodeId).length);
        expect(loads.reduce((sum, load) => sum + load)).toBe(count);
        expect(Math.max(...loads) - Math.min(...loads)).toBeLessThanOrEqual(1);
        expect(planNames(names, nodes, rules)).toEqual(names);
      }
    }),
  );
});
