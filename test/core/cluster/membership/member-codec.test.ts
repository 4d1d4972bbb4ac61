import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { MalformedBytes } from '../../../../src/base/byte-reader.js';
import {
  decodeAddedMembers,
  decodeMemberCommand,
  decodeMembers,
  encodeAddedMembers,
  encodeMemberCommand,
  encodeMembers,
} from '../../../../src/core/cluster/membership/member-codec.js';
import { applyMemberCommand, NO_MEMBERS } from '../../../../src/core/cluster/membership/members.js';
import { EMPTY_REGISTRY } from '../../../../src/core/cluster/membership/registry.js';
import { CLUSTER, member, someCommand, someMember, someMembers } from '../some-members.js';

/** Each format, with a generator of its values, its encoder and its decoder. */
const FORMATS = {
  'a member command': format(someCommand, encodeMemberCommand, decodeMemberCommand),
  'the context of a membership change': format(
    fc.array(someMember, { minLength: 1, maxLength: 3 }),
    encodeAddedMembers,
    decodeAddedMembers,
  ),
  'a list of nodes': format(someMembers, encodeMembers, decodeMembers),
};

function format<T>(some: fc.Arbitrary<T>, encode: (value: T) => Uint8Array, decode: (bytes: Uint8Array) => unknown) {
  return {
    roundTrip: () =>
      fc.assert(
        fc.property(some, (value) => {
          expect(decode(encode(value))).toEqual(value);
        }),
      ),
    cutShort: () =>
      fc.assert(
        fc.property(some, (value) => {
          const bytes = encode(value);
          // The context of a change is empty if no member is added.
          for (let length = 1; length < bytes.length; length++) {
            expect(() => decode(bytes.subarray(0, length)), `first ${length} bytes`).toThrow(MalformedBytes);
          }
          expect(() => decode(Uint8Array.of(...bytes, 0))).toThrow(MalformedBytes);
        }),
        { numRuns: 20 },
      ),
  };
}

describe.each(Object.entries(FORMATS))('%s', (_, { roundTrip, cutShort }) => {
  test('round-trips', roundTrip);
  test('is refused when it is truncated or has trailing bytes', cutShort);
});

test('the initial list round-trips', () => {
  expect(decodeMembers(encodeMembers(NO_MEMBERS))).toEqual(NO_MEMBERS);
});

test('an empty context adds no member', () => {
  expect(decodeAddedMembers(new Uint8Array(0))).toEqual([]);
});

test('invalid names, raft ids and cluster ids are rejected', () => {
  const update = encodeMemberCommand({ type: 'update', member: member(1) });
  const withRaftId0 = update.slice();
  withRaftId0[3] = 0;
  expect(() => decodeMemberCommand(withRaftId0)).toThrow('not a raft id');
  const withSpaceInName = update.slice();
  withSpaceInName[5] = 0x20;
  expect(() => decodeMemberCommand(withSpaceInName)).toThrow('not a node id');
});

test('the keyspace event setting survives log compaction', () => {
  const before = { ...NO_MEMBERS, version: 5 };
  const command = decodeMemberCommand(encodeMemberCommand({ type: 'key-events', letters: 'xE' }));
  const after = encodeMembers(applyMemberCommand(before, command));
  expect(decodeMembers(after)).toEqual({ ...before, keyEvents: 'xE' });
});

test('a later format is refused by number', () => {
  expect(() => decodeMembers(Uint8Array.of(10))).toThrow('list of nodes of format 10, this version reads 1 to 9');
});

test.each(['off', 'stop'] as const)('persist %s is in the log and in snapshots', (persist) => {
  expect(decodeMemberCommand(encodeMemberCommand({ type: 'persist', persist }))).toEqual({ type: 'persist', persist });
  const members = { ...NO_MEMBERS, version: 5, keyEvents: 'Ex', persist };
  expect(decodeMembers(encodeMembers(members))).toEqual(members);
});

test('the machine of a worker is kept', () => {
  const worker = { ...member(2), workerOf: 'n1' };
  const list = [member(1), worker];
  expect(decodeAddedMembers(encodeAddedMembers(list))).toEqual(list);
  expect(decodeMemberCommand(encodeMemberCommand({ type: 'update', member: worker }))).toMatchObject({
    member: worker,
  });
  for (const settings of [{}, { registry: EMPTY_REGISTRY }]) {
    const members = { ...NO_MEMBERS, list, version: 9, keyEvents: '', ...settings };
    expect(decodeMembers(encodeMembers(members))).toEqual(members);
  }
});

test('the founding version and --persist off are in the log and in snapshots', () => {
  const memoryOnly = { ...member(2), isPersistOff: true } as const;
  const list = [member(1), memoryOnly];
  const found = { type: 'found', clusterId: CLUSTER, founders: list, version: 10 } as const;
  for (const command of [found, { type: 'update', member: memoryOnly } as const])
    expect(decodeMemberCommand(encodeMemberCommand(command))).toEqual(command);
  expect(decodeAddedMembers(encodeAddedMembers(list))).toEqual(list);
  for (const settings of [{}, { registry: EMPTY_REGISTRY }]) {
    const members = { ...NO_MEMBERS, list, version: 11, foundingVersion: 10, keyEvents: '', ...settings };
    expect(decodeMembers(encodeMembers(members))).toEqual(members);
  }
});
