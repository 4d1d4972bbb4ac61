/** All commands, and what is asked of any of them. Those that may be part of a transaction are listed in key-commands.ts. */
import { type ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import type { ByteWriter } from '../../base/byte-writer.js';
import type { KeyWrite, KvRequest, WriteReply, WriteRequest } from '../requests.js';
import {
  byKind,
  type Command,
  type Keyspace,
  type LoggedCommand,
  type RequestOf,
  type WriteCommand,
} from './command.js';
import { get, inspect } from './get.js';
import { KEY_WRITES } from './key-commands.js';
import { count, flush, scan } from './scan.js';
import { set } from './set.js';
import { transaction } from './transaction.js';

const DECIDED: { readonly [Type in KeyWrite['type']]: WriteCommand<RequestOf<Type>> } = { ...KEY_WRITES, transaction };
const WRITES: { readonly [Type in WriteRequest['type']]: LoggedCommand<RequestOf<Type>> } = { ...DECIDED, flush };
const COMMANDS: { readonly [Type in KvRequest['type']]: Command<RequestOf<Type>> } = {
  ...WRITES,
  get,
  inspect,
  scan,
  count,
};
const WRITE_OF_KIND = byKind<WriteRequest>(Object.values(WRITES));

/**
 * Throws INVALID_ARGUMENT, KEY_TOO_LARGE or VALUE_TOO_LARGE, naming the field and the limit. To be called once, where a request enters a
 * node or leaves a client; it is trusted behind that.
 */
export function checkRequest(request: KvRequest): void {
  commandOf(request).check(request);
}

/** Whether a cluster must not be asked for it before it has version 2 (service/old-request-emulation.ts). */
export function isOfVersion2(request: KvRequest): boolean {
  return commandOf(request).isOfVersion2(request);
}

/** Throws a DcacheError if there is no memory for it, or the key is too long for the store. */
export function decideWrite(keys: Keyspace, write: KeyWrite): WriteReply {
  // Most writes are sets: by name they need no look-up.
  if (write.type === 'set') return set.decide(keys, write);
  const command: WriteCommand<KeyWrite> = DECIDED[write.type];
  return command.decide(keys, write);
}

export function encodeWrite(writer: ByteWriter, write: WriteRequest): void {
  const command: LoggedCommand<WriteRequest> = WRITES[write.type];
  command.encode(writer, write);
}

/** Throws MalformedBytes. Keys and values are views of what is read. */
export function decodeWrite(reader: ByteReader): WriteRequest {
  const kind = reader.uint8();
  const command = WRITE_OF_KIND.get(kind);
  if (command === undefined) throw new MalformedBytes(`write of unknown kind ${kind}`);
  return command.decode(reader, kind);
}

function commandOf(request: KvRequest): Command<KvRequest> {
  return COMMANDS[request.type];
}
