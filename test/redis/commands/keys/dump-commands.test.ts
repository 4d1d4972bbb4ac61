import { expect, test } from 'vitest';
import { FEATURE_VERSIONS } from '../../../../src/base/features.js';
import { NEWEST_CLUSTER_VERSION } from '../../../../src/core/cluster/cluster-version.js';
import { encodeDump } from '../../../../src/redis/rdb/dump-format.js';
import { CommandFixture } from '../commands-on-a-store.js';

test('RESTORE refuses a document until all nodes support it, and keeps the key', () => {
  const store = new CommandFixture();
  const restore = ['restore', 'k', '0', encodeDump(Buffer.from('[]'), 'json').toString('latin1'), 'replace'];
  store.cache.clusterVersion = FEATURE_VERSIONS.json - 1;
  store.line('set k v');
  expect(store.run(restore)).toContain('JSON documents need release 0.7.0 on all nodes');
  expect(store.line('get k')).toBe('$1 v');
  store.cache.clusterVersion = FEATURE_VERSIONS.json;
  store.run(restore);
  expect(store.line('type k')).toBe('+ReJSON-RL');
});

test.each([
  [NEWEST_CLUSTER_VERSION, true],
  [FEATURE_VERSIONS.largeElements - 1, false],
])('at version %i, RESTORE shortens the separators of long members: %s', (version, isShortened) => {
  const store = new CommandFixture();
  store.cache.clusterVersion = version;
  const members = Array.from({ length: 10 }, (_, i) => `${i}`.padEnd(5_000, 'x'));
  for (const member of members) store.run(['zadd', 'a', '1', member]);
  const dump = store.run(['dump', 'a']);
  expect(store.run(['restore', 'b', '0', dump.slice(dump.indexOf('\n') + 1, -2)])).toBe('+OK\r\n');
  expect(store.run(['zrange', 'b', '0', '-1']) === store.run(['zrange', 'a', '0', '-1'])).toBe(true);
  const found = store.cache.store.read({ type: 'inspect', key: Buffer.from('b') }, store.cache.nowMs);
  // A member is stored once in a leaf and once as a field. Whole separators add further copies.
  const copies = found.type === 'inspect' ? found.valueBytes / members.join('').length : NaN;
  expect(copies).toBeGreaterThan(isShortened ? 2 : 3);
  expect(copies).toBeLessThan(isShortened ? 2.1 : 4);
});
