import { expect, test } from 'vitest';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import { VirtualNodes } from './virtual-nodes.js';

test('a node reports its writable memory while it is taking over a partition', async () => {
  const cluster = new VirtualNodes(5, () => ({ maxBytes: 64 * 1024 * 1024, policy: 'volatile-lru' }));
  const map = newMap(3, 2);
  await cluster.updateMap(5, map);
  const failedOver = applyAll(map, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) }]);
  const acting = failedOver.groups[0]?.acting[0] === 'n4' ? 4 : 5;
  // The other parity holder never promises the new epoch.
  for (const number of [1, 9 - acting]) cluster.node(number).isUp = false;
  await cluster.updateMap(6, failedOver);

  expect(cluster.node(acting).replicas[0]?.primary(0)?.serving).toBe(false);
  expect(cluster.node(acting).side.writable?.writableBytes).toBeGreaterThan(32 * 1024 * 1024);
});
