import { expect, test } from 'vitest';
import { nameIndexOf } from '../../../src/redis/sentinel/spread-hosts.js';

const HOSTS = Array.from({ length: 2_000 }, (_, i) => `10.0.${i >> 8}.${i & 255}`);

test('spreads consecutive addresses evenly', () => {
  for (const index of [0, 1, 2, 3, 4])
    expect(HOSTS.filter((host) => nameIndexOf(host, 5) === index).length).toBeGreaterThan(350);
});

test('a host moves only to a new name', () => {
  for (const host of HOSTS) expect([nameIndexOf(host, 5), 5]).toContain(nameIndexOf(host, 6));
});

test.each(['', '::ffff:'])('the assignment never changes, with the prefix "%s"', (prefix) => {
  expect(
    HOSTS.slice(0, 12)
      .map((host) => nameIndexOf(prefix + host, 5))
      .join(''),
  ).toBe('103044410343');
});
