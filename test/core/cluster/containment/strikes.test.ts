import { expect, test } from 'vitest';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { Quarantines } from '../../../../src/core/cluster/containment/quarantines.js';
import { type Incident, planStrike, triggersIn } from '../../../../src/core/cluster/containment/strikes.js';

const DAY_MS = 24 * 3_600_000;

class Strikes {
  readonly entries = new Map<string, string>();
  private count = 0;

  strike(keys: readonly string[], changes: Partial<Incident> = {}): void {
    const incident = { id: `${++this.count}`, partition: '0.1', nodeId: 'n1', atMs: 0, error: 'TypeError' };
    for (const [name, value] of planStrike(this.entries, { ...incident, culprit: keys.map(fromLatin1), ...changes })) {
      if (value === '') this.entries.delete(name);
      else this.entries.set(name, value);
    }
  }

  counts(nowMs = 0): Record<string, number> {
    return Object.fromEntries(triggersIn(this.entries, nowMs).map(({ subject, count }) => [subject, count]));
  }
}

test('nodes that report the same incidents, in any order, strike once for each', () => {
  const strikes = new Strikes();
  for (const id of ['7', '7']) strikes.strike(['a'], { id });
  expect(strikes.counts()).toEqual({ a: 1 });
  for (const id of ['9', '7', '9']) strikes.strike(['a'], { id, group: 0, wasInSync: true, atMs: 60_000 });
  expect(strikes.counts()).toEqual({ a: 2 });
});

test('of several keys, the one that has been seen before is struck again', () => {
  const strikes = new Strikes();
  strikes.strike(['a', 'b']);
  strikes.strike(['b', 'c']);
  expect(strikes.counts()).toEqual({ a: 1, b: 2 });
});

test('a first strike is forgotten after a day, but a quarantine is not', () => {
  const strikes = new Strikes();
  for (const key of ['a', 'b', 'b']) strikes.strike([key]);
  expect(strikes.counts(DAY_MS + 1)).toEqual({ b: 2 });
  strikes.strike(['a'], { atMs: DAY_MS + 1 });
  expect(strikes.counts(DAY_MS + 1)).toEqual({ a: 1, b: 2 });
});

test('a quarantined key that costs another copy stops the writes of its partition (I167 c)', () => {
  const strikes = new Strikes();
  for (const atMs of [0, 0, 1_000]) strikes.strike(['a'], { group: 0, wasInSync: true, atMs });
  expect(strikes.counts()).toEqual({ a: 2 });
  strikes.strike(['a'], { group: 0, wasInSync: true, atMs: 60_000 });
  expect(strikes.counts()).toEqual({ a: 2, 'writes 0.1': 2 });
});

test('the registry holds a bounded number of triggers, and keeps the quarantines', () => {
  const strikes = new Strikes();
  for (const key of ['kept', 'kept']) strikes.strike([key]);
  for (let i = 0; i < 2 * LIMITS.maxTriggers; i++) strikes.strike([`key ${i}`], { atMs: i });
  expect(strikes.entries.size).toBe(LIMITS.maxTriggers);
  expect(strikes.counts()).toMatchObject({ kept: 2, [`key ${2 * LIMITS.maxTriggers - 1}`]: 1 });
});

test('a long key is told from another with the same beginning', () => {
  const strikes = new Strikes();
  const [bad, good] = ['bad', 'fun'].map((end) => 'x'.repeat(10_000) + end) as [string, string];
  strikes.strike([bad], { isFinal: true });
  const quarantines = new Quarantines(triggersIn(strikes.entries, 0));
  expect([bad, good].map((key) => quarantines.ofKey(fromLatin1(key)) !== undefined)).toEqual([true, false]);
  expect([...strikes.entries].flat().join().length).toBeLessThan(1_000);
});
