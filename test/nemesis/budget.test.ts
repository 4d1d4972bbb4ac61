import { expect, test } from 'vitest';
import { Budget, type Charge } from './budget.js';

const LATER_MS = 10_000;

function taken(budget: Budget, ...nodes: string[]): Charge {
  const charge = budget.take(nodes);
  if (charge === undefined) throw new Error(`${nodes.join('-')} is too much`);
  return charge;
}

test('no more nodes are affected than are tolerated, and affected ones may be hit again', () => {
  const budget = new Budget(2);
  taken(budget, 'n1');
  taken(budget, 'n2');
  expect(budget.take(['n3'])).toBeUndefined();
  taken(budget, 'n1');
  expect(budget.degraded).toEqual(['n1', 'n2']);
});

test('an outage may hit a degraded cluster, but nothing follows it until the nodes are back', () => {
  const budget = new Budget(1);
  const charges = [taken(budget, 'n1'), ...(budget.overdraw(['n2', 'n3']) ?? [])];
  expect(charges).toHaveLength(3);
  for (const charge of charges) budget.healed(charge, 0);
  expect([budget.overdraw(['n1', 'n2']), budget.take(['n1'])]).toEqual([undefined, undefined]);
  budget.observe([], LATER_MS);
  expect(budget.overdraw(['n1', 'n2'])).toHaveLength(2);
});

test('a link fault counts against one of its endpoints', () => {
  const budget = new Budget(2);
  taken(budget, 'n1', 'n2');
  taken(budget, 'n3', 'n4');
  expect(budget.take(['n5'])).toBeUndefined();
  expect(budget.take(['n1', 'n3'])).toBeUndefined();
});

test('a node may not die while the other end of one of its links may be down', () => {
  const budget = new Budget(2);
  taken(budget, 'n3');
  taken(budget, 'n4', 'n5');
  expect(budget.take(['n4'])).toBeUndefined();
});

test('a node that is down for another reason counts until all are in sync', () => {
  const budget = new Budget(1);
  budget.observe(['n3'], 0);
  expect(budget.take(['n1'])).toBeUndefined();
  taken(budget, 'n3');
  expect(budget.degraded).toEqual(['n3']);
});

test("a node's earlier faults stay counted while one of its links is faulty", () => {
  const budget = new Budget(2);
  const down = taken(budget, 'n1');
  const cut = taken(budget, 'n1', 'n2');
  budget.healed(down, 0);
  budget.observe([], LATER_MS);
  expect(budget.degraded, 'the link is still cut').toEqual(['n1', 'n2']);
  budget.healed(cut, LATER_MS);
  budget.observe([], 2 * LATER_MS);
  expect(budget.isClear).toBe(true);
});

test('a fault is forgotten only when all nodes are in sync a while after its end', () => {
  const budget = new Budget(1);
  const pause = taken(budget, 'n1');
  budget.observe([], LATER_MS);
  budget.healed(pause, LATER_MS);
  expect(budget.faulted.size).toBe(0);
  budget.observe([], LATER_MS + 100);
  expect(budget.take(['n2']), 'its removal may be on its way').toBeUndefined();
  budget.observe([], 2 * LATER_MS);
  taken(budget, 'n2');
});

test('a fault of one unknown node counts as one', () => {
  const budget = new Budget(1);
  taken(budget);
  expect(budget.take(['n1'])).toBeUndefined();
});
