import { expect, test } from 'vitest';
import type { Code } from '../../../src/core/cluster/code-layout.js';
import { seedsOf } from '../../support/seeds.js';
import { LeaseSimulation } from './lease-simulation.js';

/** Together, these seeds reach every situation that the test below requires. */
const SEEDS = seedsOf(4);

test.each<Code>([
  { k: 2, m: 1 },
  { k: 3, m: 2 },
])(
  'RS($k, $m): at most one node serves, no primary is removed under its lease, and recoverable faults heal',
  (code) => {
    const tried = new Set<string>();
    let livePrimariesRemoved = 0;
    let failbacks = 0;
    let healed = 0;
    for (const seed of SEEDS) {
      const simulation = new LeaseSimulation(seed, code);
      simulation.run(20_000);
      simulation.heal();
      simulation.run(5_000);
      for (const type of simulation.tally.commands.keys()) tried.add(type);
      livePrimariesRemoved += simulation.tally.livePrimariesRemoved;
      failbacks += simulation.tally.failbacks;
      for (const group of simulation.recoverableGroups) {
        expect(group.inSync, `seed ${seed}, group ${group.id}`).toHaveLength(code.k + code.m);
        expect(simulation.answers(group), `seed ${seed}, group ${group.id}`).toEqual(group.acting.map(() => 1));
        healed++;
      }
    }
    expect([...tried]).toEqual(expect.arrayContaining(['create-groups', 'remove', 'renew', 'join', 'promote']));
    expect(livePrimariesRemoved).toBeGreaterThan(2);
    expect(failbacks).toBeGreaterThan(2);
    expect(healed).toBeGreaterThan((SEEDS.length * (code.k + code.m)) / 2);
  },
);
