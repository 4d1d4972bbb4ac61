/**
 * Tests the Raft mode store against the Map store. Both give the same reply to every request, and replicas stay
 * byte-identical.
 */
import fc from 'fast-check';
import { test } from 'vitest';
import { MapStore } from '../../oracle/map-store.js';
import { runs } from '../../support/effort.js';
import { Replicas } from './kv-replicas.js';
import { limitedStep, rules, step, type Step } from './kv-steps.js';

function runAll(steps: readonly Step[], replicas: Replicas): void {
  for (const next of steps) replicas.play(next);
  replicas.compare();
}

test('for random requests, it replies like the Map store, and replicas and restored stores are equal', () => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 200, size: 'max' }), (steps) =>
      runAll(steps, new Replicas(new MapStore())),
    ),
    { numRuns: runs(200) },
  );
});

test('under changing memory limits, replicas and restored stores refuse and evict identically', () => {
  fc.assert(
    fc.property(rules, fc.array(limitedStep, { minLength: 1, maxLength: 200, size: 'max' }), (first, steps) =>
      runAll([{ type: 'rules', rules: first }, ...steps], new Replicas()),
    ),
    { numRuns: runs(200) },
  );
});
