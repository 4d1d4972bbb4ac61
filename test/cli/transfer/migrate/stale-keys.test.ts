import { expect, test } from 'vitest';
import { StaleKeys } from '../../../../src/cli/transfer/migrate/stale-keys.js';

test.each([
  ['incr b', ['0 a']],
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
