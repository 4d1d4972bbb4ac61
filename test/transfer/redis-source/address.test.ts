import { expect, test } from 'vitest';
import { isUrl, nameOf, parseRedisAddress } from '../../../src/transfer/redis-source/address.js';

const PLAIN = { host: 'cache', port: 6379, isTls: false, user: '', password: '', database: undefined };

test.each([
  ['redis://cache', PLAIN],
  ['REDIS://cache:7000/', { ...PLAIN, port: 7000 }],
  ['valkey://cache/3', { ...PLAIN, database: 3 }],
  ['rediss://:s%40%2Fe%25@cache', { ...PLAIN, isTls: true, password: 's@/e%' }],
  [
    'redis://me:secret@[::1]:7000/2',
    { host: '::1', port: 7000, isTls: false, user: 'me', password: 'secret', database: 2 },
  ],
])('%s is read', (text, expected) => {
  expect(parseRedisAddress(text)).toEqual(expected);
});

test('a separately supplied password applies to addresses without one', () => {
  expect(parseRedisAddress('redis://me@cache', 'other')).toMatchObject({ user: 'me', password: 'other' });
  expect(parseRedisAddress('redis://:own@cache', 'other')).toMatchObject({ password: 'own' });
});

test.each([
  ['redis://', /not of the form redis:/],
  ['redis://cache:port', /not of the form redis:/],
  ['redis://cache/first', /not of the form redis:/],
  ['redis://cache?db=1', /not of the form redis:/],
  ['redis://:se/cret@cache', /write \/ as %2F/],
  ['redis://me:12/cret@cache', /write \/ as %2F/],
  ['redis://:se#cret@cache', /# as %23/],
  ['redis://:secret%@cache', /write % itself as %25/],
  ['redis://secret@cache', /a user and no password/],
  ['postgres://me:secret@cache/db', /^postgres:\/\/ is not supported; give a file, .* redis:/],
])('%s is rejected with the correct syntax, and without leaking the password', (text, expected) => {
  const refused = expect.objectContaining({
    code: 'INVALID_ARGUMENT',
    message: expect.stringMatching(expected) as string,
  }) as Error;
  expect(() => parseRedisAddress(text)).toThrow(refused);
  expect(() => parseRedisAddress(text)).not.toThrow(/cret/);
});

test('files are distinguished from addresses', () => {
  expect(['redis://cache', 'HTTP://cache/x'].filter((text) => !isUrl(text))).toEqual([]);
  expect(['-', 'fruit.csv', './redis:/x', 'C:\\fruit.csv', 'cache:6379'].filter(isUrl)).toEqual([]);
});

test('an IPv6 host is shown in brackets', () => {
  expect(nameOf({ host: '::1', port: 1 })).toBe('[::1]:1');
});
