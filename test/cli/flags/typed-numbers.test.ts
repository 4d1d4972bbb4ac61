import { expect, test } from 'vitest';
import { parseBytes } from '../../../src/base/amounts.js';
import { parsePercentage, parsePrice, parseRate, parseSize } from '../../../src/cli/flags/typed-numbers.js';

test.each(['20000', '20,000', '20_000', '20 000', '20k', '20 K', '2e4', '0.02M', '20k/s', '20000 qps'])(
  'reads the rate %s',
  (text) => {
    expect(parseRate('reads', text)).toBe(20_000);
  },
);

test.each(['', 'k', '-1', '20.000', '1,5k', '20,00', '20kb', '1e99', 'many'])('refuses the rate "%s"', (text) => {
  expect(() => parseRate('reads', text)).toThrow('like 20000, 20,000 or 20k');
});

test('reads sizes with any usual unit', () => {
  for (const text of ['2gb', '2GB', '2 GiB', '2G', '2Gi', '2,048mb', '2147483648 bytes'])
    expect(parseBytes(text), text).toBe(2 ** 31);
  expect(['1.5tb', '300B', '300', '2 gigs', '2,5gb'].map(parseBytes)).toEqual([
    1.5 * 2 ** 40,
    300,
    300,
    undefined,
    undefined,
  ]);
});

test.each(['1.500', '1.000', '1.500 bytes', '1.5b', '.5'])('refuses %s as a number of bytes', (text) => {
  expect(() => parseSize('value-size', text, '2kb', 0, 1024 ** 2)).toThrow('a size like 2kb');
});

test('reads percentages and prices, and refuses what could mean something else', () => {
  expect(['25', '25%', '0', '12.5 %'].map((text) => parsePercentage('p', text, 90))).toEqual([25, 25, 0, 12.5]);
  for (const text of ['0.25', '91', '']) expect(() => parsePercentage('p', text, 90)).toThrow('like 25%');
  expect(['$2.30', '.02', '0', '1,200'].map((text) => parsePrice('p', text))).toEqual([2.3, 0.02, 0, 1_200]);
  for (const text of ['2,30', '0,020', '-1', '']) expect(() => parsePrice('p', text)).toThrow('dollars');
});
