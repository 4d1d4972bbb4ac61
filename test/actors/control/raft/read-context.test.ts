import { expect, test } from 'vitest';
import {
  encodeContactContext,
  encodeReadContext,
  sequenceOfContactContext,
  ticketOfReadContext,
} from '../../../../src/actors/control/raft/read-context.js';

test('a read and a quorum check are never confused', () => {
  expect(ticketOfReadContext(encodeContactContext(7, 3, 12), 7)).toBeUndefined();
  expect(sequenceOfContactContext(encodeReadContext(7, 12), 7, 3)).toBeUndefined();
});

test('a quorum check is identified by its incarnation and term', () => {
  const context = encodeContactContext(2 ** 48 - 1, 3, 12);
  expect(sequenceOfContactContext(context, 2 ** 48 - 1, 3)).toBe(12);
  expect(sequenceOfContactContext(context, 2 ** 48 - 2, 3)).toBeUndefined();
  expect(sequenceOfContactContext(context, 2 ** 48 - 1, 4)).toBeUndefined();
});
