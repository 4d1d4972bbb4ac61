import { expect, test } from 'vitest';
import { InvariantViolation, assert, assertNever } from '../../src/base/assert.js';

test('assert passes on a true condition and throws InvariantViolation on a false one', () => {
  expect(() => assert(true, 'holds')).not.toThrow();
  expect(() => assert(false, 'commit never goes back')).toThrow(new InvariantViolation('commit never goes back'));
});

test('assertNever reports the type of the unhandled value, and none of its data', () => {
  expect(() => assertNever({ type: 'new', key: 'secret' } as never, 'message')).toThrow(/^unhandled message: "new"$/);
});
