import { expect, test } from 'vitest';
import { encodeDump } from '../../../../src/redis/rdb/dump-format.js';
import { CommandFixture } from '../commands-on-a-store.js';

test('RESTORE replaces a string by a document', () => {
  const store = new CommandFixture();
  const restore = ['restore', 'k', '0', encodeDump(Buffer.from('[]'), 'json').toString('latin1'), 'replace'];
  store.line('set k v');
  store.run(restore);
  expect(store.line('type k')).toBe('+ReJSON-RL');
});

test('RESTORE shortens the separators of long members', () => {
  const store = new CommandFixture();
  const members = Array.from({ length: 10 }, (_, i) => `${i}`.padEnd(5_000, 'x'));
  for (const member of members) store.run(['zadd', 'a', '1', member]);
  const dump = store.run(['dump', 'a']);
  expect(store.run(['restore', 'b', '0', dump.slice(dump.indexOf('\n') + 1, -2)])).toBe('+OK\r\n');
  expect(store.run(['zrange', 'b', '0', '-1']) === store.run(['zrange', 'a', '0', '-1'])).toBe(true);
  const found = store.cache.store.read({ type: 'inspect', key: Buffer.from('b') }, store.cache.nowMs);
  // A member is stored once in a leaf and once as a field. Whole separators add further copies.
  const copies = found.type === 'inspect' ? found.valueBytes / members.join('').length : NaN;
  expect(copies).toBeGreaterThan(2);
  expect(copies).toBeLessThan(2.1);
});
