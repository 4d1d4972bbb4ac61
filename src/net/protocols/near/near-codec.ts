/**
 * Encodes the messages of near-cache links. Each message starts with its kind, and a 0 ends the messages of a frame.
 * Decoded bytes are views of the payload.
 */
import { readList, type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { ALL_KEYS } from '../../../protocol/invalidated-keys.js';
import type { LeasedKey, ReadResult, ToHolder, ToNode } from '../../../service/near/messages.js';
import { decodeItems } from '../../link/frame.js';

export interface NearCodec<Message> {
  write(writer: ByteWriter, message: Message): unknown;
  /** @throws MalformedBytes */
  read(reader: ByteReader, kind: number): Message;
}

const REQUEST_KIND = { read: 1, renew: 2, released: 3, goodbye: 4 } as const;
const ANSWER_KIND = {
  value: 1,
  missing: 2,
  declined: 3,
  renewed: 4,
  recall: 5,
  recallAll: 6,
  putOff: 7,
  late: 8,
} as const;

export const TO_NODE: NearCodec<ToNode> = {
  write(writer, message) {
    writer.uint8(REQUEST_KIND[message.type]);
    if (message.type === 'read') writer.lengthAndBytes(message.key);
    if (message.type !== 'renew') return;
    writer.varint(message.hits).varint(message.dropped.length);
    for (const { partition, tag } of message.dropped) writer.varint(partition).varint(tag >>> 0);
  },
  read(reader, kind) {
    switch (kind) {
      case REQUEST_KIND.read:
        return { type: 'read', key: reader.lengthAndBytes() };
      case REQUEST_KIND.renew: {
        const hits = reader.varint();
        return {
          type: 'renew',
          hits,
          dropped: readPerPartition(reader, (partition) => ({ partition, tag: readTag(reader) })),
        };
      }
      case REQUEST_KIND.released:
        return { type: 'released' };
      case REQUEST_KIND.goodbye:
        return { type: 'goodbye' };
      default:
        throw new MalformedBytes(`a question of kind ${kind}`);
    }
  },
};

export const TO_HOLDER: NearCodec<ToHolder> = {
  write(writer, message) {
    switch (message.type) {
      case 'found': {
        const { value, version, hold } = message;
        if (value === null) writer.uint8(ANSWER_KIND.missing);
        else writer.uint8(ANSWER_KIND.value).lengthAndBytes(value);
        writer.varint(version).varint(hold?.durationMs ?? 0);
        return (
          hold &&
          writer
            .varint(hold.partition)
            .varint(hold.tag >>> 0)
            .varint(hold.ttlMs)
        );
      }
      case 'declined':
        return writer.uint8(ANSWER_KIND.declined);
      case 'put-off':
        return writer.uint8(ANSWER_KIND.putOff);
      case 'late':
        return TO_HOLDER.write(writer.uint8(ANSWER_KIND.late).varint(message.number), message.answer);
      case 'renewed':
        writer.uint8(ANSWER_KIND.renewed).varint(message.terms.length);
        return message.terms.forEach(({ partition, durationMs }) => writer.varint(partition).varint(durationMs));
      case 'recall':
        if (message.tag === ALL_KEYS) return writer.uint8(ANSWER_KIND.recallAll).varint(message.partition);
        return writer
          .uint8(ANSWER_KIND.recall)
          .varint(message.partition)
          .varint(message.tag >>> 0);
    }
  },
  read(reader, kind) {
    switch (kind) {
      case ANSWER_KIND.putOff:
        return { type: 'put-off' };
      case ANSWER_KIND.late:
        return { type: 'late', number: reader.varint(), answer: readAnswer(reader, reader.uint8()) };
      case ANSWER_KIND.renewed:
        return {
          type: 'renewed',
          terms: readPerPartition(reader, (partition) => ({ partition, durationMs: reader.varint() })),
        };
      case ANSWER_KIND.recall:
      case ANSWER_KIND.recallAll:
        return {
          type: 'recall',
          partition: reader.varint(),
          tag: kind === ANSWER_KIND.recall ? readTag(reader) : ALL_KEYS,
        };
      default:
        return readAnswer(reader, kind);
    }
  },
};

/** @throws LinkFault */
export function decodeMessages<Message>(codec: NearCodec<Message>, payload: Uint8Array): readonly Message[] {
  return decodeItems(payload, (reader, kind) => codec.read(reader, kind));
}

function readAnswer(reader: ByteReader, kind: number): ReadResult {
  if (kind === ANSWER_KIND.declined) return { type: 'declined' };
  if (kind !== ANSWER_KIND.value && kind !== ANSWER_KIND.missing) throw new MalformedBytes(`an answer of kind ${kind}`);
  const value = kind === ANSWER_KIND.value ? reader.lengthAndBytes() : null;
  return { type: 'found', value, version: reader.varint(), hold: readHold(reader) };
}

function readHold(reader: ByteReader): LeasedKey | undefined {
  const durationMs = reader.varint();
  return durationMs === 0
    ? undefined
    : { durationMs, partition: reader.varint(), tag: readTag(reader), ttlMs: reader.varint() };
}

/** Reads a tag, which is a signed integer. */
function readTag(reader: ByteReader): number {
  return reader.varint() | 0;
}

/** Reads a list of items that each start with a partition. */
function readPerPartition<Item>(reader: ByteReader, read: (partition: number) => Item): Item[] {
  return readList(reader, () => read(reader.varint()));
}
