/**
 * Encodes the description that Raft carries for a snapshot (`Snapshot.data`): the member list, cluster map, users and
 * dictionaries at its index, and the file that holds the rest of the state.
 *
 *   description := format(1 byte) name bytes checksum members map users dictionaries      (all but the numbers are length-prefixed)
 *
 * Older formats are still read: format 3 has no dictionaries, format 2 also no users, and format 1 also no map.
 */
import { ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { voidWritesIn } from '../../../core/cluster/containment/void-writes.js';
import { NO_DICTIONARIES, type Dictionaries } from '../../../core/cluster/dictionaries/dictionaries.js';
import { decodeDictionaries, encodeDictionaries } from '../../../core/cluster/dictionaries/dictionary-codec.js';
import { EMPTY_MAP, type ClusterMap } from '../../../core/cluster/map/cluster-map.js';
import { decodeMap, encodeMap } from '../../../core/cluster/map/map-codec.js';
import { decodeMembers, encodeMembers } from '../../../core/cluster/membership/member-codec.js';
import type { Members } from '../../../core/cluster/membership/members.js';
import { decodeUsers, encodeUsers } from '../../../core/cluster/users/user-codec.js';
import { NO_USERS, type Users } from '../../../core/cluster/users/users.js';
import { indexOfSnapshot, type SnapshotFile } from '../../snapshots/snapshot-files.js';

const FORMAT = 4;
const FORMAT_WITHOUT_DICTIONARIES = 3;
const FORMAT_WITHOUT_USERS = 2;
const FORMAT_WITHOUT_MAP = 1;

export interface SnapshotDescription {
  readonly file: SnapshotFile;
  readonly members: Members;
  /** Empty in raft mode. */
  readonly map: ClusterMap;
  readonly users: Users;
  readonly dictionaries: Dictionaries;
}

export function encodeDescription(description: SnapshotDescription): Uint8Array<ArrayBuffer> {
  const { file, members, map, users, dictionaries } = description;
  return new ByteWriter()
    .uint8(FORMAT)
    .lengthAndBytes(new TextEncoder().encode(file.name))
    .varint(file.bytes)
    .varint(file.checksum)
    .lengthAndBytes(encodeMembers(members))
    .lengthAndBytes(encodeMap(map))
    .lengthAndBytes(encodeUsers(users))
    .lengthAndBytes(encodeDictionaries(dictionaries))
    .finish();
}

/** @throws MalformedBytes */
export function decodeDescription(data: Uint8Array): SnapshotDescription {
  const reader = new ByteReader(data);
  const format = reader.uint8();
  if (format < FORMAT_WITHOUT_MAP || format > FORMAT)
    throw new MalformedBytes(`snapshot description of format ${format}, this version reads 1 to ${FORMAT}`);
  const name = new TextDecoder().decode(reader.lengthAndBytes());
  // The name comes from the network and becomes a path, so only names from `snapshotName` are accepted.
  if (indexOfSnapshot(name) === undefined) throw new MalformedBytes('not the name of a snapshot');
  const bytes = reader.varint();
  const checksum = reader.varint();
  const members = decodeMembers(reader.lengthAndBytes());
  const map = format === FORMAT_WITHOUT_MAP ? EMPTY_MAP : decodeMap(reader.lengthAndBytes());
  const users = format <= FORMAT_WITHOUT_USERS ? NO_USERS : decodeUsers(reader.lengthAndBytes());
  const dictionaries =
    format <= FORMAT_WITHOUT_DICTIONARIES ? NO_DICTIONARIES : decodeDictionaries(reader.lengthAndBytes());
  reader.end();
  return { file: { name, bytes, checksum }, members, map, users, dictionaries };
}

/** Returns the field of that name for a snapshot with these members. */
export function verdictCountOf({ registry }: { readonly registry?: Members['registry'] }): {
  readonly verdictCount?: number;
} {
  const last = voidWritesIn(registry?.entries ?? []).at(-1);
  return last === undefined ? {} : { verdictCount: last.number };
}
