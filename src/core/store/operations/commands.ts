/**
 * This module lists all writes and dispatches the operations that they share. key-commands.ts lists those that may be
 * part of a transaction.
 */
import { type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import type { WriteReply } from '../../../protocol/replies.js';
import type { KeyWrite, WriteRequest, RequestOf } from '../../../protocol/requests.js';
import { byKind, type StoreKeys, type LoggedCommand, type WriteCommand } from './command.js';
import { KEY_WRITES } from './key-commands.js';
import { flush } from './flush.js';
import { set } from './set.js';
import { transaction } from './transaction.js';

const DECIDED: { readonly [Type in KeyWrite['type']]: WriteCommand<RequestOf<Type>> } = { ...KEY_WRITES, transaction };
const WRITES: { readonly [Type in WriteRequest['type']]: LoggedCommand<RequestOf<Type>> } = { ...DECIDED, flush };
const WRITE_OF_KIND = byKind<WriteRequest>(Object.values(WRITES));

/** Executes a write. Throws a DcacheError if there is no memory for it, or the key is too long for the store. */
export function decideWrite(keys: StoreKeys, write: KeyWrite): WriteReply {
  // Most writes are sets, which skip the table lookup.
  if (write.type === 'set') return set.decide(keys, write);
  const command: WriteCommand<KeyWrite> = DECIDED[write.type];
  return command.decide(keys, write);
}

export function encodeWrite(writer: ByteWriter, write: WriteRequest): void {
  const command: LoggedCommand<WriteRequest> = WRITES[write.type];
  command.encode(writer, write);
}

/** Decodes a write, whose keys and values are views of the input. Throws MalformedBytes on invalid input. */
export function decodeWrite(reader: ByteReader): WriteRequest {
  const kind = reader.uint8();
  const command = WRITE_OF_KIND.get(kind);
  if (command === undefined) throw new MalformedBytes(`write of unknown kind ${kind}`);
  return command.decode(reader, kind);
}
