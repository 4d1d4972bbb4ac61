import fc from 'fast-check';
import { expect, test } from 'vitest';
import { asDcacheError } from '../../src/base/errors.js';
import { parseUrl } from '../../src/client/url.js';

test.each([
  ['dcache://cache', { endpoints: ['cache:7101'], tls: false, user: undefined, password: undefined }],
  [' DCACHES://a:1, b ,[::1],[::1]:4/0\n', { endpoints: ['a:1', 'b:7101', '[::1]:7101', '[::1]:4'], tls: true }],
  ['dcache://:p%40ss@a/', { user: undefined, password: 'p@ss' }],
  ['dcache://shop:a/b:c@d@a', { endpoints: ['a:7101'], user: 'shop', password: 'a/b:c@d' }],
])('%j is read', (url, expected) => {
  expect(parseUrl(url)).toMatchObject(expected);
});

test.each([
  ['redis://:secret@a', 'Redis port'],
  ['secret@a:7101', 'must begin with'],
  ['dcache://:secret@a/1', 'database 0'],
  ['dcache://a?password=secret', 'query'],
  ['dcache://user:secret', 'invalid host'],
  ['dcache://a,', 'invalid host'],
  ['dcache://:secret%@a', '%25'],
])('%s is refused without its password', (url, message) => {
  expect(() => parseUrl(url)).toThrow(message);
  expect(() => parseUrl(url)).not.toThrow('secret');
});

test('any encoded password is read back, and any other text is read or refused', () => {
  fc.assert(
    fc.property(fc.string({ unit: fc.constantFrom(...'a1é:@/,[]%?# '.split('')) }), (text) => {
      expect(parseUrl(`dcache://u:${encodeURIComponent(text)}@a`).password).toBe(text);
      try {
        parseUrl(`dcache://${text}`);
      } catch (error) {
        expect(asDcacheError(error).code).toBe('CONFIG_INVALID');
      }
    }),
  );
});
