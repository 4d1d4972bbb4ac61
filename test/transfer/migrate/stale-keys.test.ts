import { expect, test } from 'vitest';
import { StaleKeys } from '../../../src/transfer/migrate/stale-keys.js';

test.each([
  ['incr b', ['0 a']],
  ['json.set b $ 1', ['0 a', '0 b']],
  ['geosearchstore c b frommember m byradius 1 m count 1 any', ['0 a', '0 c', '0 b']],
  ['geosearchstore c b frommember m byradius 1 m count 1', ['0 a']],
  ['rename b c', ['0 a']],
  ['rename a b', ['0 a', '0 b']],
  ['zunionstore c 1 a', ['0 a', '0 c']],
  ['move a 3', ['0 a', '3 a']],
  ['copy a b db 3', ['0 a', '3 b']],
  ['swapdb 2 0', ['0 a', '2 a']],
])('with a stale key a, %s leaves %j stale', (command, expected) => {
  const stale = new StaleKeys();
  const words = command.split(' ');
  stale.add([{ database: 0, key: Buffer.from('a') }]);
  stale.onApplied({ database: 0, name: words[0] ?? '', args: words.map((word) => Buffer.from(word)) });
  expect(stale.oldest(9).map(({ database, key }) => `${database} ${String(key)}`)).toEqual(expected);
});

test('the lag includes the time for which a key has been stale, however often it is written', () => {
  const stale = new StaleKeys();
  const keyOf = (name: string): { database: number; key: Buffer } => ({ database: 0, key: Buffer.from(name) });
  for (const name of ['a', 'b', 'a']) {
    stale.appliedUpToMs++;
    stale.add([keyOf(name)]);
  }
  expect(stale.syncedUpToMs).toBe(1);
  stale.delete(keyOf('a'));
  expect(stale.syncedUpToMs).toBe(2);
  stale.delete(keyOf('b'));
  expect(stale.syncedUpToMs).toBe(3);
});
