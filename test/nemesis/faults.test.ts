import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { describeFault, drawFault, FAULT_KINDS, kindsFor, type FaultKind } from './faults.js';

const NODES = ['n1', 'n2', 'n3'];

function drawMany(seed: number, kinds: readonly FaultKind[], degraded: readonly string[] = []): string[] {
  const prng = new Prng(seed);
  return Array.from({ length: 500 }, () =>
    describeFault(drawFault(prng, kinds, { nodes: NODES, degraded, tolerated: 1 })),
  );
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

test('a crash of many nodes has more victims than are tolerated, and a survivor', () => {
  const prng = new Prng(1);
  const victims = { nodes: [...NODES, 'n4', 'n5'], degraded: [], tolerated: 2 };
  const faults = Array.from({ length: 100 }, () => drawFault(prng, ['crash-many'], victims));
  expect(new Set(faults.map((fault) => new Set('victims' in fault ? fault.victims : []).size))).toEqual(
    new Set([3, 4]),
  );
});

test('a node loses only its values in ecc mode alone', () => {
  expect(kindsFor('ecc')).toContain('empty');
  expect(kindsFor('raft')).not.toContain('empty');
});
