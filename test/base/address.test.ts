import { expect, test } from 'vitest';
import { formatAddress, isWildcard, parseAddress, unmapped } from '../../src/base/address.js';

test.each(['10.0.0.1:7101', 'n1.test:7101', '[::1]:7101', '[fd00::1]:7101'])(
  '%s is formatted as it was given',
  (text) => {
    expect(formatAddress(parseAddress(text) ?? expect.unreachable())).toBe(text);
  },
);

test('only the prefix of an IPv4 address is removed', () => {
  expect(['::ffff:10.0.0.1', '::ffff:1', '::1', undefined].map(unmapped)).toEqual(['10.0.0.1', '::ffff:1', '::1', '']);
});

test('every spelling of a wildcard is recognized', () => {
  const wildcards = ['0.0.0.0', '::', '[::]', '::0', '0:0:0:0:0:0:0:0'];
  expect([...wildcards, '::1', '[fd00::]', '10.0.0.0', 'n0'].filter(isWildcard)).toEqual(wildcards);
});
