/**
 * What a script publishes leaves when all that it has written is done, and once, however often it had to run: so it travels in front of the script's reply, to
 * the node that has asked for it.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';

export interface PublishedMessage {
  readonly isSharded: boolean;
  readonly channel: Uint8Array;
  readonly data: Uint8Array;
}

/** No reply begins so. */
const MESSAGES_SIGN = 0;

/** The reply alone if nothing was published. */
export function withMessages(reply: Uint8Array, messages: readonly PublishedMessage[]): Uint8Array {
  if (messages.length === 0) return reply;
  const writer = new ByteWriter().uint8(MESSAGES_SIGN).varint(messages.length);
  for (const { isSharded, channel, data } of messages) {
    writer
      .uint8(isSharded ? 1 : 0)
      .lengthAndBytes(channel)
      .lengthAndBytes(data);
  }
  return writer.raw(reply).finish();
}

/** Views of `encodedReply`. @throws MalformedBytes */
export function messagesIn(encodedReply: Uint8Array): {
  readonly reply: Uint8Array;
  readonly messages: readonly PublishedMessage[];
} {
  if (encodedReply[0] !== MESSAGES_SIGN) return { reply: encodedReply, messages: [] };
  const reader = new ByteReader(encodedReply.subarray(1));
  const messages: PublishedMessage[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    messages.push({
      isSharded: reader.uint8() === 1,
      channel: reader.lengthAndBytes(),
      data: reader.lengthAndBytes(),
    });
  }
  return { reply: reader.raw(reader.remaining), messages };
}
