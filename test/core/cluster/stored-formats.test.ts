/** Tests the readers of the cluster state's earlier formats, with bytes that release 0.11.0 encoded from these values. */
import { expect, test } from 'vitest';
import { decodeDescription } from '../../../src/actors/control/snapshots/snapshot-description.js';
import { snapshotName } from '../../../src/actors/snapshots/snapshot-files.js';
import { NO_DICTIONARIES } from '../../../src/core/cluster/dictionaries/dictionaries.js';
import { type ClusterMap, EMPTY_MAP, type Group } from '../../../src/core/cluster/map/cluster-map.js';
import { decodeMap } from '../../../src/core/cluster/map/map-codec.js';
import {
  decodeAddedMembers,
  decodeMemberCommand,
  decodeMembers,
} from '../../../src/core/cluster/membership/member-codec.js';
import { NO_MEMBERS } from '../../../src/core/cluster/membership/members.js';
import { EMPTY_REGISTRY } from '../../../src/core/cluster/membership/registry.js';
import { decodeUserCommand, decodeUsers } from '../../../src/core/cluster/users/user-codec.js';
import { incarnationOf, newMap } from './some-maps.js';
import { CLUSTER, member } from './some-members.js';
import { user } from './some-users.js';

const LIST = { ...NO_MEMBERS, list: [member(1)] };
const WORKER = { ...member(2), workerOf: 'n1' };
const ANN = user('ann', { passwords: [] });
const file = { name: snapshotName(12, 3, 7), bytes: 4096, checksum: 7 };
const DESCRIPTION = { file, members: NO_MEMBERS, map: EMPTY_MAP, users: [], dictionaries: NO_DICTIONARIES };

const LIST_3 = 'AwABAAABAQJuMQ4xMjcuMC4wLjE6NzIwMQ4xMjcuMC4wLjE6NzEwMQAAAA==';
const ADDED_3 = 'AwEBAm4xDjEyNy4wLjAuMTo3MjAxDjEyNy4wLjAuMTo3MTAxAAAA';
const UPDATE_3 = 'AgMCAQJuMQ4xMjcuMC4wLjE6NzIwMQ4xMjcuMC4wLjE6NzEwMQAAAA==';
const DESCRIPTION_2 = 'AhZzbmFwc2hvdC0xMi0zLTAwMDAwMDA3gCAHBgMAAQAAAAQBAAAA';

function mapWith(changes: Partial<Group>): ClusterMap {
  const map = newMap(2, 1);
  return { ...map, groups: map.groups.slice(0, 1).map((group) => ({ ...group, ...changes })) };
}

test.each<[string, (bytes: Uint8Array) => unknown, unknown, string]>([
  ['members, format 3', decodeMembers, LIST, LIST_3],
  [
    'members, format 4',
    decodeMembers,
    { ...LIST, version: 2 },
    'BAABAAABAQJuMQ4xMjcuMC4wLjE6NzIwMQ4xMjcuMC4wLjE6NzEwMQAAAAI=',
  ],
  [
    'members, format 5',
    decodeMembers,
    { ...LIST, version: 5, keyEvents: 'xE' },
    'BQABAAABAQJuMQ4xMjcuMC4wLjE6NzIwMQ4xMjcuMC4wLjE6NzEwMQAAAAUCeEU=',
  ],
  [
    'members, format 6',
    decodeMembers,
    { ...LIST, version: 5, persist: 'always' },
    'BgABAAABAQJuMQ4xMjcuMC4wLjE6NzIwMQ4xMjcuMC4wLjE6NzEwMQAAAAUAAw==',
  ],
  [
    'members, format 7',
    decodeMembers,
    { ...LIST, version: 9, registry: EMPTY_REGISTRY },
    'BwABAAABAQJuMQ4xMjcuMC4wLjE6NzIwMQ4xMjcuMC4wLjE6NzEwMQAAAAkA/wAAAA==',
  ],
  [
    'members, format 8',
    decodeMembers,
    { ...LIST, list: [WORKER], version: 9 },
    'CAABAAABAgJuMg4xMjcuMC4wLjE6NzIwMg4xMjcuMC4wLjE6NzEwMgAAAAJuMQkA/wA=',
  ],
  ['added members, format 3', decodeAddedMembers, [member(1)], ADDED_3],
  ['added members, format 8', decodeAddedMembers, [WORKER], 'CAECAm4yDjEyNy4wLjAuMTo3MjAyDjEyNy4wLjAuMTo3MTAyAAAAAm4x'],
  [
    'a founding, format 3',
    decodeMemberCommand,
    { type: 'found', clusterId: CLUSTER, founders: [member(1)] },
    'AgMBIDAxMjM0NTY3ODlhYmNkZWYwMTIzNDU2Nzg5YWJjZGVmAQECbjEOMTI3LjAuMC4xOjcyMDEOMTI3LjAuMC4xOjcxMDEAAAA=',
  ],
  ['an update, format 3', decodeMemberCommand, { type: 'update', member: member(1) }, UPDATE_3],
  ['a rise, format 4', decodeMemberCommand, { type: 'raise-version', version: 3 }, 'AgQFAw=='],
  ['a map, format 1', decodeMap, mapWith({}), 'AQIBAQMCbjECbjICbjMBAwJuMWUCbjLJAQJuM60CAAIAAAAAAgAAgICACA=='],
  [
    'a map, format 2',
    decodeMap,
    mapWith({ joining: [{ ...incarnationOf(4), joinIndex: 5, takes: 1 }] }),
    'AgIBAQMCbjECbjICbjMBAwJuMWUCbjLJAQJuM60CAQJuNJEDBQICAAAAAAIAAICAgAg=',
  ],
  [
    'a map, format 3',
    decodeMap,
    mapWith({ undone: 2 }),
    'AwIBAQMCbjECbjICbjMBAwJuMWUCbjLJAQJuM60CAAIAAAAAAgAAgICACAI=',
  ],
  [
    'a map, format 4',
    decodeMap,
    mapWith({ former: [incarnationOf(3)] }),
    'BAIBAQMCbjECbjICbjMBAwJuMWUCbjLJAQJuM60CAAIAAAAAAgAAgICACAABAm4zrQI=',
  ],
  ['users, format 1', decodeUsers, [ANN], 'AQEDYW5uAgAAAA=='],
  ['a user command, format 1', decodeUserCommand, { type: 'set-user', user: ANN }, 'BAEBA2FubgIAAAA='],
  ['a description, format 2', decodeDescription, DESCRIPTION, DESCRIPTION_2],
  [
    'a description, format 3',
    decodeDescription,
    { ...DESCRIPTION, users: [ANN] },
    'AxZzbmFwc2hvdC0xMi0zLTAwMDAwMDA3gCAHBgMAAQAAAAQBAAAACgEBA2FubgIAAAA=',
  ],
])('%s', (_, decode, value, base64) => {
  expect(decode(new Uint8Array(Buffer.from(base64, 'base64')))).toEqual(value);
});

test('a description of format 1 has no map', () => {
  const bytes = new Uint8Array(Buffer.from(DESCRIPTION_2, 'base64'));
  // The length of the empty map and its four bytes end format 2.
  expect(decodeDescription(bytes.with(0, 1).subarray(0, -5))).toEqual(DESCRIPTION);
});

/** A member of an earlier format is shorter: each format has added a field, which is one zero byte for this member. */
test.each([
  ['incarnations', 2, 1],
  ['data addresses', 1, 2],
])('a member that predates %s', (_, format, missing) => {
  const before = (base64: string, at: number): Uint8Array =>
    new Uint8Array(Buffer.from(base64, 'base64')).with(at, format).subarray(0, -missing);
  expect(decodeMembers(before(LIST_3, 0))).toEqual(LIST);
  expect(decodeAddedMembers(before(ADDED_3, 0))).toEqual([member(1)]);
  expect(decodeMemberCommand(before(UPDATE_3, 1))).toEqual({ type: 'update', member: member(1) });
});
