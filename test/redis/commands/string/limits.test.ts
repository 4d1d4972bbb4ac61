/** Tests the refusals of the commands that interpret strings. */
import { expect, test } from 'vitest';
import { CommandFixture } from '../commands-on-a-store.js';

test('LCS is refused for long strings, and counts towards the budget of a script', () => {
  const store = new CommandFixture();
  store.line('setrange k 10000 x');
  expect(store.cache.run("redis.call('LCS', 'k', 'k')", { keys: ['k'] })).toContain('takes too much time');
  store.line('setrange k 12000 x');
  expect(store.line('lcs k k')).toContain('the product of the two lengths');
});
