/** Set up before each file of tests: `toEqual` knows equal bytes at a glance, where by itself it makes a key of each index. What differs it judges as ever. */
import { expect } from 'vitest';

const TOLD = Symbol.for('dcache.equalBytes');

function equalBytes(a: unknown, b: unknown): true | undefined {
  const areAlike = a instanceof Uint8Array && b instanceof Uint8Array && a.constructor === b.constructor;
  return areAlike && Buffer.compare(a, b) === 0 ? true : undefined;
}

// A worker goes through many files, and would have as many testers.
if (!(TOLD in globalThis)) expect.addEqualityTesters([equalBytes]);
Object.assign(globalThis, { [TOLD]: true });
