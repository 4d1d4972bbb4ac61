import { expect, test } from 'vitest';
import {
  decodeUserCommand,
  decodeUsers,
  encodeUserCommand,
  encodeUsers,
} from '../../../../src/core/cluster/users/user-codec.js';
import { describeFormat } from '../describe-format.js';
import { someUserCommand, someUsers, user } from '../some-users.js';

describeFormat('a list of users', { arbitrary: someUsers, encode: encodeUsers, decode: decodeUsers });
describeFormat('a user command', { arbitrary: someUserCommand, encode: encodeUserCommand, decode: decodeUserCommand });

test('an invalid field is refused by name', () => {
  const bytes = encodeUserCommand({ type: 'set-user', user: user('ann') });
  expect(() => decodeUserCommand(bytes.with(0, 2))).toThrow('not a user command');
  expect(() => decodeUserCommand(bytes.with(1, 3))).toThrow('format 3');
  expect(() => decodeUserCommand(bytes.with(2, 9))).toThrow('unknown kind 9');
  expect(() => decodeUserCommand(bytes.with(4, 0x20))).toThrow('not a user name');
  expect(() => decodeUserCommand(bytes.with(7, 3))).toThrow('not a role');
});

test('decoded values do not retain the message buffer', () => {
  const message = new Uint8Array(10_000);
  const bytes = encodeUsers([user('ann', { prefixes: [Uint8Array.of(1)] })]);
  message.set(bytes, 5_000);
  const [ann] = decodeUsers(message.subarray(5_000, 5_000 + bytes.length));
  const parts = [ann?.prefixes[0], ann?.passwords[0]?.salt, ann?.passwords[0]?.hash];
  expect(parts.map((part) => part?.buffer.byteLength)).toEqual([1, 16, 32]);
});
