/**
 * This module encodes users and their commands for Raft log entries and snapshots. The bytes are stored on disk and
 * sent on the wire, so any change needs a new format number.
 *
 *   command  := ENTRY_KIND.users format(1 byte) kind(1 byte) (user | name)
 *   users    := format(1 byte) count user*
 *   user     := name role(1 byte) count prefix* count password* needsNoPassword(1 byte) count channel*
 *   password := salt cost(1 byte) hash                      (numbers: varint; names, prefixes, salts, hashes: length and bytes)
 *
 * Format 1 has no channels, and is only read.
 */
import { readList, ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { copyBytes } from '../../../base/bytes.js';
import { ENTRY_KIND } from '../../../base/entry-kind.js';
import { readFlag, readFormat, writeList } from '../field-codec.js';
import { isUserName, ROLES, type PasswordHash, type User, type UserCommand, type Users } from './users.js';

const FORMAT = 2;
const WITHOUT_CHANNELS = 1;
const KIND = { 'set-user': 1, 'remove-user': 2 } as const;

export function encodeUserCommand(command: UserCommand): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter().uint8(ENTRY_KIND.users).uint8(FORMAT).uint8(KIND[command.type]);
  if (command.type === 'set-user') writeUser(writer, command.user);
  else writeName(writer, command.name);
  return writer.finish();
}

/** Decodes a user command. Throws MalformedBytes on invalid input. */
export function decodeUserCommand(bytes: Uint8Array): UserCommand {
  const reader = new ByteReader(bytes);
  if (reader.uint8() !== ENTRY_KIND.users) throw new MalformedBytes('not a user command');
  const command = readCommand(reader, readFormat(reader, 'user command', WITHOUT_CHANNELS, FORMAT));
  reader.end();
  return command;
}

function readCommand(reader: ByteReader, format: number): UserCommand {
  const kind = reader.uint8();
  switch (kind) {
    case KIND['set-user']:
      return { type: 'set-user', user: readUser(reader, format) };
    case KIND['remove-user']:
      return { type: 'remove-user', name: readName(reader) };
    default:
      throw new MalformedBytes(`user command of unknown kind ${kind}`);
  }
}

export function encodeUsers(users: Users): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter().uint8(FORMAT);
  writeList(writer, users, (user) => writeUser(writer, user));
  return writer.finish();
}

/** Decodes the user list. Throws MalformedBytes on invalid input. */
export function decodeUsers(bytes: Uint8Array): Users {
  const reader = new ByteReader(bytes);
  const format = readFormat(reader, 'list of users', WITHOUT_CHANNELS, FORMAT);
  const users = readList(reader, () => readUser(reader, format));
  reader.end();
  return users;
}

function writeUser(writer: ByteWriter, user: User): void {
  const { name, role, prefixes, channels = [], passwords, needsNoPassword } = user;
  writeName(writer, name);
  writer.uint8(ROLES.indexOf(role));
  writeList(writer, prefixes, (prefix) => writer.lengthAndBytes(prefix));
  writeList(writer, passwords, ({ salt, cost, hash }) => writer.lengthAndBytes(salt).uint8(cost).lengthAndBytes(hash));
  writer.uint8(needsNoPassword ? 1 : 0);
  writeList(writer, channels, (channel) => writer.lengthAndBytes(channel));
}

function readUser(reader: ByteReader, format: number): User {
  const name = readName(reader);
  const role = ROLES[reader.uint8()];
  if (role === undefined) throw new MalformedBytes('not a role');
  const user = {
    name,
    role,
    prefixes: readList(reader, () => readBytes(reader)),
    passwords: readList(reader, (): PasswordHash => ({
      salt: readBytes(reader),
      cost: reader.uint8(),
      hash: readBytes(reader),
    })),
    needsNoPassword: readFlag(reader, 'needsNoPassword'),
  };
  const channels = format > WITHOUT_CHANNELS ? readList(reader, () => readBytes(reader)) : [];
  return channels.length === 0 ? user : { ...user, channels };
}

/**
 * Reads bytes into their own memory, because users outlive the entry or message that carried them and are copied
 * between threads.
 */
function readBytes(reader: ByteReader): Uint8Array {
  return copyBytes(reader.lengthAndBytes());
}

function writeName(writer: ByteWriter, name: string): void {
  writer.lengthAndBytes(new TextEncoder().encode(name));
}

function readName(reader: ByteReader): string {
  const name = new TextDecoder().decode(reader.lengthAndBytes());
  if (!isUserName(name)) throw new MalformedBytes('not a user name');
  return name;
}
