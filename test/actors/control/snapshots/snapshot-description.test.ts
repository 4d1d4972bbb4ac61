import { expect, test } from 'vitest';
import { decodeDescription, encodeDescription } from '../../../../src/actors/control/snapshots/snapshot-description.js';
import { snapshotName } from '../../../../src/actors/snapshots/snapshot-files.js';
import { MalformedBytes } from '../../../../src/base/byte-reader.js';
import { NO_DICTIONARIES } from '../../../../src/core/cluster/dictionaries/dictionaries.js';
import { NO_MEMBERS } from '../../../../src/core/cluster/membership/members.js';
import { newMap } from '../../../core/cluster/some-maps.js';
import { user } from '../../../core/cluster/some-users.js';

const description = {
  file: { name: snapshotName(12, 3, 0xffffffff), bytes: 4096, checksum: 0xffffffff },
  members: NO_MEMBERS,
  map: newMap(3, 2),
  users: [user('ann')],
  dictionaries: NO_DICTIONARIES,
};

test('a description round-trips', () => {
  expect(decodeDescription(encodeDescription(description))).toEqual(description);
});

test('dictionaries round-trip', () => {
  const dictionaries = {
    ...NO_DICTIONARIES,
    list: [{ number: 2, bytes: Uint8Array.of(1, 2, 3), isZstandard: false }],
    open: 2,
    next: 3,
  };
  const bytes = encodeDescription({ ...description, dictionaries });
  expect(decodeDescription(bytes)).toEqual({ ...description, dictionaries });
  // The IDs of removed members are never reused.
  const dropped = { ...description, dictionaries: { ...NO_DICTIONARIES, next: 3 } };
  expect(decodeDescription(encodeDescription(dropped))).toEqual(dropped);
});

test('every truncation of a description is refused', () => {
  const bytes = encodeDescription(description);
  for (let length = 0; length < bytes.length; length++) {
    expect(() => decodeDescription(bytes.subarray(0, length)), `cut at ${length}`).toThrow(MalformedBytes);
  }
});

test.each([
  '../../etc/passwd',
  'snapshot-1-2-0/../x',
  'snapshot-1-2',
  'snapshot--1-2-00000000',
  '',
  'snapshot-1-2-00000000.old',
])('the name "%s" from the network is refused: it would name another file', (name) => {
  const bytes = encodeDescription({ ...description, file: { ...description.file, name } });
  expect(() => decodeDescription(bytes)).toThrow(MalformedBytes);
});
