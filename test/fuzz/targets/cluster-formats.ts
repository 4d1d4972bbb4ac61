/** Fuzz targets for the messages between control threads, and for the cluster state in the Raft log and snapshots. */
import fc from 'fast-check';
import { decodeDescription, encodeDescription } from '../../../src/actors/control/snapshots/snapshot-description.js';
import { snapshotName } from '../../../src/actors/snapshots/snapshot-files.js';
import type { DictionaryCommand } from '../../../src/core/cluster/dictionaries/dictionaries.js';
import {
  decodeDictionaryCommand,
  encodeDictionaryCommand,
} from '../../../src/core/cluster/dictionaries/dictionary-codec.js';
import { decodeMap, decodeMapCommand, encodeMap, encodeMapCommand } from '../../../src/core/cluster/map/map-codec.js';
import {
  decodeAddedMembers,
  decodeMemberCommand,
  decodeMembers,
  encodeAddedMembers,
  encodeMemberCommand,
  encodeMembers,
} from '../../../src/core/cluster/membership/member-codec.js';
import {
  decodeUserCommand,
  decodeUsers,
  encodeUserCommand,
  encodeUsers,
} from '../../../src/core/cluster/users/user-codec.js';
import { decodeConfChange, encodeConfChange } from '../../../src/core/raft/conf-change.js';
import { decodePeerMessage, encodePeerMessage } from '../../../src/core/raft/message-codec.js';
import type { PeerMessage } from '../../../src/core/raft/messages.js';
import { someMap, someMapCommand } from '../../core/cluster/some-maps.js';
import { someCommand, someMember, someMembers } from '../../core/cluster/some-members.js';
import { someUserCommand, someUsers } from '../../core/cluster/some-users.js';
import { PEER_MESSAGES } from '../../support/peer-message-arbitraries.js';
import type { Target } from '../target.js';
import { formatTarget } from './formats.js';

const someChange = fc.record({
  transition: fc.constantFrom('auto' as const, 'joint-implicit' as const, 'joint-explicit' as const),
  changes: fc.array(
    fc.record({
      type: fc.constantFrom('add-voter' as const, 'remove' as const, 'add-learner' as const),
      id: fc.integer({ min: 1, max: 1000 }),
    }),
    { minLength: 1, maxLength: 4 },
  ),
  context: fc.uint8Array({ maxLength: 30 }),
});

const someNumber = fc.integer({ min: 1, max: 2 ** 40 });
const someDictionary = fc.uint8Array({ maxLength: 40 });
const someDictionaries = fc.record({
  list: fc.array(fc.record({ number: someNumber, bytes: someDictionary, isZstandard: fc.boolean() }), { maxLength: 3 }),
  open: someNumber,
  next: someNumber,
  retiredBelow: fc.nat(),
  flushCount: fc.nat(2),
});
const someDictionaryCommand = fc.oneof<fc.Arbitrary<DictionaryCommand>[]>(
  fc.record({
    type: fc.constant('open-dictionary'),
    number: someNumber,
    bytes: someDictionary,
    isZstandard: fc.boolean(),
  }),
  fc.record({
    type: fc.constantFrom('close-dictionary', 'drop-dictionary', 'retire-dictionaries'),
    number: someNumber,
  }),
);

const someDescription = fc.record({
  file: fc.record({
    name: fc.nat(1_000_000).map((index) => snapshotName(index, 7, 9)),
    bytes: fc.nat(),
    checksum: fc.nat(),
  }),
  members: someMembers,
  map: someMap,
  users: someUsers,
  dictionaries: someDictionaries,
});

export const CLUSTER_TARGETS: readonly Target[] = [
  formatTarget({ name: 'cluster map', group: 'cluster', some: someMap, encode: encodeMap, decode: decodeMap }),
  formatTarget({
    name: 'map command',
    group: 'cluster',
    some: someMapCommand,
    encode: encodeMapCommand,
    decode: decodeMapCommand,
  }),
  formatTarget({
    name: 'member command',
    group: 'cluster',
    some: someCommand,
    encode: encodeMemberCommand,
    decode: decodeMemberCommand,
  }),
  formatTarget({ name: 'members', group: 'cluster', some: someMembers, encode: encodeMembers, decode: decodeMembers }),
  formatTarget({
    name: 'added members',
    group: 'cluster',
    some: fc.array(someMember, { maxLength: 4 }),
    encode: encodeAddedMembers,
    decode: decodeAddedMembers,
  }),
  formatTarget({
    name: 'user command',
    group: 'cluster',
    some: someUserCommand,
    encode: encodeUserCommand,
    decode: decodeUserCommand,
  }),
  formatTarget({ name: 'users', group: 'cluster', some: someUsers, encode: encodeUsers, decode: decodeUsers }),
  formatTarget({
    name: 'dictionary command',
    group: 'cluster',
    some: someDictionaryCommand,
    encode: encodeDictionaryCommand,
    decode: decodeDictionaryCommand,
  }),
  formatTarget({
    name: 'snapshot description',
    group: 'cluster',
    some: someDescription,
    encode: encodeDescription,
    decode: decodeDescription,
  }),
  formatTarget({
    name: 'membership change',
    group: 'cluster',
    some: someChange,
    encode: encodeConfChange,
    decode: decodeConfChange,
  }),
  formatTarget<PeerMessage>({
    name: 'Raft message',
    group: 'frames',
    some: fc.oneof(...Object.values<fc.Arbitrary<PeerMessage>>(PEER_MESSAGES)),
    encode: encodePeerMessage,
    decode: decodePeerMessage,
  }),
];
