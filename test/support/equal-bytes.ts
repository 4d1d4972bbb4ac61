/**
 * Runs before each test file, and gives `toEqual` a fast path for equal byte arrays, which it would otherwise compare
 * with one key per index. Arrays that differ are compared as usual.
 */
import { expect } from 'vitest';

const REGISTERED = Symbol.for('dcache.equalBytes');

function equalBytes(a: unknown, b: unknown): true | undefined {
  const areSameType = a instanceof Uint8Array && b instanceof Uint8Array && a.constructor === b.constructor;
  return areSameType && Buffer.compare(a, b) === 0 ? true : undefined;
}

// A worker runs many files, and would otherwise register a tester for each.
if (!(REGISTERED in globalThis)) expect.addEqualityTesters([equalBytes]);
Object.assign(globalThis, { [REGISTERED]: true });
