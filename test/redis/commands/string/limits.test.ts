/** Tests the refusals of the commands that interpret strings. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import { CommandFixture } from '../commands-on-a-store.js';

test('below cluster version 10, a bit beyond the largest value can be read but not written', () => {
  const store = new CommandFixture();
  store.cache.clusterVersion = 9;
  expect(store.line(`setbit k ${2 ** 29 - 1} 1`)).toBe(':0');
  expect(store.line(`setbit k ${2 ** 29} 1`)).toContain('at most 536870912 bits');
  expect(store.line(`bitfield k set u1 0 1 set u2 ${2 ** 29 - 1} 1`)).toContain('at most 536870912 bits');
  expect(store.line(`bitfield k get u1 0 get u2 ${2 ** 29 - 1} get u8 ${2 ** 32 - 1}`)).toBe('*3 :0 :2 :0');
});

test('a script cannot use a new command during a rolling upgrade', () => {
  const { cache } = new CommandFixture();
  cache.clusterVersion = 8;
  expect(cache.run("redis.call('SETBIT', 'k', 1, 1)", { keys: ['k'] })).toMatch(
    /SETBIT commands need release .* on all nodes/,
  );
  expect(cache.get('k')).toBeNull();
});

test('a new command is refused during a rolling upgrade, together with its transaction', async () => {
  const store = vi.fn();
  const port = await FakeRedisPort.open(store);
  onTestFinished(() => port.close());
  port.cache.clusterVersion = 8;
  const [single, queuing] = [await port.connect(), await port.connect()];
  for (const line of ['MULTI', 'SET a 1', 'SETBIT k 1 1']) await queuing.ask(...line.split(' '));
  for (const reply of await Promise.all([single.ask('SETBIT', 'k', '1', '1'), queuing.ask('EXEC')]))
    expect(reply).toMatch(/SETBIT commands need release .* on all nodes/);
  expect(store).not.toHaveBeenCalled();
});

test('LCS is refused for long strings, and counts towards the budget of a script', () => {
  const store = new CommandFixture();
  store.line('setrange k 10000 x');
  expect(store.cache.run("redis.call('LCS', 'k', 'k')", { keys: ['k'] })).toContain('takes too much time');
  store.line('setrange k 12000 x');
  expect(store.line('lcs k k')).toContain('the product of the two lengths');
});
