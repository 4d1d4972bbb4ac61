import { expect, test } from 'vitest';
import { decodeFrame, encodeFrame } from '../../../../src/platform/disk/lmdb/journal-frame.js';

test.each(['id', 'firstReplaced'])('a frame is invalid if its %s cannot be read exactly', (field) => {
  const decoded = (value: number): unknown =>
    decodeFrame(encodeFrame({ id: 1, sequence: 0, firstReplaced: 1, records: [], [field]: value }), 0);
  expect(decoded(2 ** 53 - 1)).toMatchObject({ [field]: 2 ** 53 - 1 });
  expect(decoded(2 ** 53)).toBeUndefined();
});
