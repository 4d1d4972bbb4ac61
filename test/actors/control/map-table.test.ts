import { beforeEach, expect, test } from 'vitest';
import { MapTable } from '../../../src/actors/control/cluster-state.js';
import { encodeDescription } from '../../../src/actors/control/snapshots/snapshot-description.js';
import { snapshotName } from '../../../src/actors/snapshots/snapshot-files.js';
import { defaultGroups } from '../../../src/core/cluster/default-layout.js';
import { NO_DICTIONARIES } from '../../../src/core/cluster/dictionaries/dictionaries.js';
import { EMPTY_MAP } from '../../../src/core/cluster/map/cluster-map.js';
import { encodeMapCommand } from '../../../src/core/cluster/map/map-codec.js';
import { encodeMemberCommand } from '../../../src/core/cluster/membership/member-codec.js';
import { NO_MEMBERS } from '../../../src/core/cluster/membership/members.js';
import { NO_USERS } from '../../../src/core/cluster/users/users.js';
import { EMPTY_CONF_STATE, type Entry, type Snapshot } from '../../../src/core/raft/types.js';
import { incarnations, newMap, nodes } from '../../core/cluster/some-maps.js';
import { member } from '../../core/cluster/some-members.js';

const entry = (data: Uint8Array): Entry => ({ term: 1, index: 1, type: 'normal', data });
const creation = entry(
  encodeMapCommand({
    type: 'create-groups',
    k: 2,
    m: 1,
    groups: defaultGroups(nodes(3), 2, 1),
    members: incarnations(3),
  }),
);

let table: MapTable;
beforeEach(() => {
  table = new MapTable();
});

test('map commands are applied, entries for others are not', () => {
  expect(table.onEntry(entry(new Uint8Array(0)))).toBe(false);
  expect(table.onEntry(entry(encodeMemberCommand({ type: 'update', member: member(1) })))).toBe(false);
  expect(table.current).toBe(EMPTY_MAP);
  expect(table.onEntry(creation)).toBe(true);
  expect(table.current).toEqual(newMap(2, 1));
});

test('a snapshot replaces the map, and a missing snapshot restores the initial one', () => {
  const file = { name: snapshotName(5, 1, 0), bytes: 0, checksum: 0 };
  const snapshot: Snapshot = {
    metadata: { index: 5, term: 1, confState: EMPTY_CONF_STATE },
    data: encodeDescription({
      file,
      members: NO_MEMBERS,
      map: newMap(3, 2),
      users: NO_USERS,
      dictionaries: NO_DICTIONARIES,
    }),
  };
  table.onEntry(creation);
  table.restore(snapshot);
  expect(table.current).toEqual(newMap(3, 2));
  table.restore('unavailable');
  expect(table.current).toBe(EMPTY_MAP);
});
