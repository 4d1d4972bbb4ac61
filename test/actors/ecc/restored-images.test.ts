/** Tests when the files of a group that a reshape has dropped are set aside (I77). */
import { expect, test } from 'vitest';
import { RestoredImages } from '../../../src/actors/ecc/restored-images.js';
import type { ClusterId } from '../../../src/base/ids.js';
import type { ClusterMap, GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { ReadImage } from '../../../src/core/replication/codecs/image-codec.js';

const CLUSTER = 'cluster' as ClusterId;
const SELF = { nodeId: 'n1', incarnation: 2 } as GroupMember;
const HOLDINGS = { partitions: [], parity: { shards: [] }, retained: new Map() };
const IMAGE = { clusterId: CLUSTER, nodeId: 'n1', group: 0, mapIndex: 1, ...HOLDINGS } as unknown as ReadImage;

/** Returns a map in which group 1 has replaced group 0. */
function mapWith(lossGeneration: number): ClusterMap {
  const groups = [{ id: 1, holders: ['n1'], inSync: [], lossGeneration }];
  return { k: 1, m: 0, groups, history: { nextGroupId: 2 } } as unknown as ClusterMap;
}

test.each([
  ['no loss', [0, 0], 0],
  ['a loss after the node has caught up', [0, 1], 1],
  ['a loss that the first map already has', [1], 1],
])('the files of a dropped group are set aside only for a loss: %s', (_, generations, count) => {
  const reasons: string[] = [];
  const images = new RestoredImages(SELF, { onObsolete: () => undefined, onIrreplaceable: (why) => reasons.push(why) });
  images.add(IMAGE);
  for (const [i, generation] of generations.entries()) images.settle(CLUSTER, mapWith(generation), 10 + i, () => false);
  expect(reasons).toEqual(new Array(count).fill('group 1 has lost data and continues without them'));
});
