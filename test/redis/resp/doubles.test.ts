import fc from 'fast-check';
import { expect, test } from 'vitest';
import { doubleText, parseDouble } from '../../../src/redis/resp/doubles.js';

test('doubles are written as Redis 7.2 does', () => {
  const texts = [
    ...[
      '0',
      '3',
      '-17',
      '4503599627370495',
      '0.1',
      '-2.5',
      '1234.5678',
      '0.000001',
      '1.2e-6',
      '1.7976931348623157e+308',
    ],
    ...['1e-7', '1.5e-10', '5e-324', '1e+22', '1e+16', '123456789012345680000', 'inf', '-inf'],
  ];
  expect(texts.map((text) => doubleText(parseDouble(text) ?? NaN))).toEqual(texts);
});

test('every formatted number parses to the same number', () => {
  fc.assert(
    fc.property(fc.double({ noNaN: true }), (value) => parseDouble(doubleText(value)) === (value === 0 ? 0 : value)),
  );
});

test('exactly the doubles that C accepts are parsed', () => {
  const accepted = {
    '+.5': 0.5,
    '5.': 5,
    '1E3': 1000,
    '0x1F': 31,
    '-0xa': -10,
    Infinity: Infinity,
    '-INF': -Infinity,
    '0e-999': 0,
  };
  for (const [text, value] of Object.entries(accepted)) expect(parseDouble(text)).toBe(value);
  for (const text of ['', '.', '-', 'e5', '1e', 'nan', ' 1', '1 ', '1,5', '1e999', '1e-999', '0x', '1_0']) {
    expect(parseDouble(text), text).toBeUndefined();
  }
});
