import { expect, test } from 'vitest';
import { FEATURE_VERSIONS } from '../../../../src/base/features.js';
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
