import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { describeFault, drawFault, FAULT_KINDS, kindsFor, type FaultKind } from './faults.js';

const NODES = ['n1', 'n2', 'n3'];

function drawMany(seed: number, kinds: readonly FaultKind[], degraded: readonly string[] = []): string[] {
  const prng = new Prng(seed);
  return Array.from({ length: 500 }, () => describeFault(drawFault(prng, kinds, { nodes: NODES, degraded })));
}

test('the same seed generates the same faults', () => {
  expect(drawMany(7, FAULT_KINDS)).toEqual(drawMany(7, FAULT_KINDS));
  expect(drawMany(7, FAULT_KINDS)).not.toEqual(drawMany(8, FAULT_KINDS));
});

test('every requested kind is generated, and no other', () => {
  const drawn = (kinds: readonly FaultKind[]): string[] => [
    ...new Set(drawMany(1, kinds).map((text) => text.split(' ')[0] ?? '')),
  ];
  expect(drawn(FAULT_KINDS).sort()).toEqual([...FAULT_KINDS].sort());
  expect(drawn(['pause'])).toEqual(['pause']);
});

test('the two ends of a link are different nodes', () => {
  for (const text of drawMany(1, ['cut', 'reset'], ['n2'])) {
    const [, one, other] = / (n\d)>(n\d)/.exec(text) ?? [];
    expect(one).toMatch(/^n/);
    expect(one).not.toBe(other);
  }
});

test('affected nodes are hit more often', () => {
  const hitsOf = (texts: string[]): number => texts.filter((text) => text.includes('n3')).length;
  expect(hitsOf(drawMany(1, ['kill'], ['n3']))).toBeGreaterThan(1.2 * hitsOf(drawMany(1, ['kill'])));
});

test('all nodes are killed simultaneously only on request', () => {
  expect(kindsFor(true)).toContain('crash-all');
  expect(kindsFor(false)).not.toContain('crash-all');
});
