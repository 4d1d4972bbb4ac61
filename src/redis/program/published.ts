/**
 * Carries a script's published messages to the requesting node, in front of the script's reply. They are thus sent only
 * after all its writes are done, and only once however often it had to run.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import type { Paced } from '../../base/paced.js';
import type { PacedOutput } from '../resp/paced-output.js';

export interface PublishedMessage {
  readonly isSharded: boolean;
  readonly channel: Uint8Array;
  readonly data: Uint8Array;
}

/** The subscriptions of the cluster, as the node that runs a script knows them. */
export interface KnownSubscribers {
  /** @param onWork Receives the approximate number of bytes that are compared. */
  receiversOf(isSharded: boolean, channel: Uint8Array, onWork: (bytes: number) => void): number;
}

/** No reply begins with this byte. */
const MESSAGES_TAG = 0;

/** Prepends the messages to the reply. Returns the reply unchanged if there are none. */
export function withMessages(reply: Uint8Array, messages: readonly PublishedMessage[]): Uint8Array {
  if (messages.length === 0) return reply;
  const writer = new ByteWriter().uint8(MESSAGES_TAG).varint(messages.length);
  for (const { isSharded, channel, data } of messages) {
    writer
      .uint8(isSharded ? 1 : 0)
      .lengthAndBytes(channel)
      .lengthAndBytes(data);
  }
  return writer.raw(reply).finish();
}

/** Works like `withMessages`, for a reply that is written next. */
export function* writeMessages(output: PacedOutput, messages: readonly PublishedMessage[]): Paced<void> {
  if (messages.length === 0) return;
  output.varint(MESSAGES_TAG);
  output.varint(messages.length);
  for (const { isSharded, channel, data } of messages) {
    output.varint(isSharded ? 1 : 0);
    for (const bytes of [channel, data]) {
      output.varint(bytes.length);
      output.bytes(bytes);
    }
    if (output.takePause()) yield;
  }
}

/**
 * Splits off the messages, and returns views of `encodedReply`.
 * @throws MalformedBytes
 */
export function splitMessages(encodedReply: Uint8Array): {
  readonly reply: Uint8Array;
  readonly messages: readonly PublishedMessage[];
} {
  if (!hasMessages(encodedReply)) return { reply: encodedReply, messages: [] };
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

export function hasMessages(encodedReply: Uint8Array): boolean {
  return encodedReply[0] === MESSAGES_TAG;
}
