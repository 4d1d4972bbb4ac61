import { expect, test } from 'vitest';
import { HomeChoice, type Placement } from '../../../../src/actors/ecc/transactions/home-choice.js';
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { requestFor } from '../../../../src/redis/requests/program-request.js';

/** The last digit of a key is its partition, and partition 0 is local. */
const PLACEMENT: Placement = { numberOf: (key) => key.at(-1) ?? 0, canBeHome: (key) => toLatin1(key).endsWith('0') };

function homeOf(choice: HomeChoice, keys: string, nowMs = 0): string | undefined {
  const request = requestFor(keys.split(' ').map(fromLatin1), { program: EMPTY_BYTES, readsOnly: false });
  const key = choice.homeKeyOf(request, PLACEMENT, nowMs);
  return key && toLatin1(key);
}

test('home has a key of the program, or else a new one if the program spans three partitions', () => {
  const choice = new HomeChoice();
  const homes = ['a1 b0', 'a1 b2 c2', 'a1 b2 c3', 'a1 b2 c3'].map((keys) => homeOf(choice, keys));
  expect(homes).toEqual(['b0', undefined, 'dcache:home:10', 'dcache:home:20']);
});

test('lasting contention leaves programs to their first keys for a second', () => {
  const choice = new HomeChoice();
  for (const isContended of [true, true, false, true, true]) choice.onAttempt(isContended, 0);
  expect(homeOf(choice, 'a1 b0')).toBe('b0');
  choice.onAttempt(true, 0);
  expect([999, 1_000].map((nowMs) => homeOf(choice, 'a1 b0', nowMs))).toEqual([undefined, 'b0']);
});
