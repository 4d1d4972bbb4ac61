import { expect, test } from 'vitest';
import type { ClusterMap } from '../../src/core/cluster/map/cluster-map.js';
import { ReceivedMaps } from '../../src/node/received-maps.js';
import { copying, FIRST_MAP, migrated } from '../core/cluster/some-reshapes.js';

function afterFirstMap(): { readonly maps: ReceivedMaps; readonly first: ClusterMap } {
  const maps = new ReceivedMaps();
  return { maps, first: maps.take(structuredClone(FIRST_MAP)) };
}

test('a copy of the last map is that map', () => {
  const { maps, first } = afterFirstMap();
  expect(maps.take(structuredClone(FIRST_MAP))).toBe(first);
});

test('only the group that has changed is a new object', () => {
  const { maps, first } = afterFirstMap();
  const groups = FIRST_MAP.groups.map((group) => (group.id === 1 ? { ...group, epoch: group.epoch + 1 } : group));
  const next = maps.take(structuredClone({ ...FIRST_MAP, groups }));
  expect(next.groups.map((group, id) => group === first.groups[id])).toEqual([true, false, true]);
});

test('every map keeps its content, also if only a field beside the groups changes', () => {
  const { maps } = afterFirstMap();
  const restarts = [{ member: FIRST_MAP.groups[0]!.inSync[0]!, graceMs: 1_000 }];
  for (const map of [{ ...FIRST_MAP, restarts }, FIRST_MAP, copying(), migrated()])
    expect(maps.take(structuredClone(map))).toEqual(map);
});
