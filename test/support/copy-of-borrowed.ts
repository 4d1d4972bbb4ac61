/**
 * Copies bulk messages for simulations that deliver messages later and by reference. As on a real link, their bytes are
 * borrowed only until they are sent.
 */
import { ByteReader } from '../../src/base/byte-reader.js';
import { ByteWriter } from '../../src/base/byte-writer.js';
import {
  dataMessageBytes,
  readDataMessage,
  writeDataMessage,
} from '../../src/core/replication/codecs/message-codec.js';
import { isBorrowed, type DataMessage } from '../../src/core/replication/messages.js';

export function copyOfBorrowed(message: DataMessage): DataMessage {
  if (!isBorrowed(message)) return message;
  const writer = new ByteWriter(dataMessageBytes(message));
  writeDataMessage(writer, message);
  return readDataMessage(new ByteReader(writer.finish()));
}
