/** This module defines the requests that nodes send each other about channels and blocked clients, and their frames. */
import { type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { writeByteStrings, type ByteWriter } from '../../../base/byte-writer.js';
import { DcacheError, isErrorCode } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { InterestChange, Position, Ticket } from '../../../protocol/key-signals.js';
import { decodeItems } from '../../link/frame.js';
import { FrameCollector } from '../../link/frame-collector.js';
import type { LinkLimits } from '../../link/link.js';
import { Message, type Subject, SUBJECTS } from './channels.js';

export type PubSubRequest =
  /** Delivers a message to all subscribers at the receiving node. The reply is their number. */
  | {
      readonly type: 'publish';
      readonly isSharded: boolean;
      readonly channel: Uint8Array;
      readonly data: Uint8Array;
    }
  /** Asks for the number of subscribers of each name. */
  | { readonly type: 'count'; readonly subject: Subject; readonly names: readonly Uint8Array[] }
  /** Sets the sender's number of subscribers of each name, for as long as this link is up. */
  | {
      readonly type: 'subscribed';
      readonly subject: Subject;
      readonly names: readonly Uint8Array[];
      readonly counts: readonly number[];
    }
  /** Asks for the names that have subscribers. */
  | { readonly type: 'names'; readonly subject: Subject }
  /** Answered once the node at `address`, which has subscribers, receives what is published at the receiver. */
  | { readonly type: 'hear'; readonly address: string }
  /** Waits as with a WaitQueueOwner. The reply is whether the client is woken and, optionally, whether the key exists. */
  | { readonly type: 'turn'; readonly ticket: Ticket }
  /** Moves tickets within their queues. */
  | { readonly type: 'reposition'; readonly positions: readonly Position[] }
  /** Leaves the queue. `number` is that of a ticket. */
  | { readonly type: 'leave'; readonly number: number }
  /**
   * `notify` asks the Raft leader to change which keyspace events are published. `notifies` is answered once the
   * receiver uses that setting.
   */
  | { readonly type: 'notify' | 'notifies'; readonly letters: string }
  /** Sets the keys whose changes the sender is notified of, for as long as this link is up. */
  | InterestChange
  /**
   * The named keys have changed, or all keys if none is named. Answered once the receiver's clients have been notified.
   */
  | { readonly type: 'changed'; readonly names: readonly Uint8Array[] }
  /** Subscribes a client. Published messages are then delivered under the number of this request. */
  | { readonly type: 'listen'; readonly subject: Subject; readonly name: Uint8Array }
  /** Cancels the subscription created by the request with that number. */
  | { readonly type: 'unlisten'; readonly number: number };

export interface Answer {
  readonly numbers: readonly number[];
  readonly names: readonly Uint8Array[];
  /** The error, if the request failed. */
  readonly failure?: DcacheError;
}

export const NOTHING: Answer = { numbers: [], names: [] };

/**
 * Tells a node that messages from before this link may not have arrived. It has the form of a request that earlier
 * releases ignore, because they would drop the link for an unknown type.
 */
export const GAP = { type: 'hear', address: '' } as const satisfies PubSubRequest;

/** The request types, whose indexes are their numbers on the wire. */
const TYPES = [
  'publish',
  'count',
  'names',
  'hear',
  'listen',
  'unlisten',
  'turn',
  'leave',
  'notify',
  'notifies',
  'track',
  'untrack',
  'prefixes',
  'changed',
  'subscribed',
  'reposition',
] as const;
/** The index shares a byte with `isBack`, which is its lowest bit. */
const RESERVES = [undefined, 'pop', 'move'] as const;

export const PUBSUB_LIMITS: LinkLimits = {
  // A frame holds one message plus whatever was batched before it.
  maxPayloadBytes: 2 * LIMITS.maxPublishedBytes,
  batchBytes: LIMITS.maxSessionBatchBytes,
  maxUnsentBytes: LIMITS.maxLinkUnsentBytes + LIMITS.maxPublishedBytes,
  awaitsIteration: true,
};

/** A batch of requests or replies that are sent together, each preceded by a positive number. */
export class Batch extends FrameCollector {
  addRequest(number: number, request: PubSubRequest): void {
    writeRequest(this.writer.varint(number).uint8(TYPES.indexOf(request.type)), request);
  }

  /** Adds a message for the subscription request with that number. */
  addMessage(number: number, { channel, data }: Message): void {
    this.writer.varint(number).lengthAndBytes(channel).lengthAndBytes(data);
  }

  addAnswer(number: number, { numbers, names, failure }: Answer): void {
    this.writer.varint(number).varint(numbers.length);
    for (const one of numbers) this.writer.varint(one);
    writeByteStrings(this.writer, names);
    this.writer.lengthAndBytes(Buffer.from(failure?.code ?? ''));
    if (failure !== undefined) this.writer.lengthAndBytes(Buffer.from(failure.message));
  }
}

/**
 * Decodes requests, whose bytes are views of `payload`.
 * @throws LinkFault
 */
export function decodeRequests(payload: Uint8Array): readonly (readonly [number, PubSubRequest])[] {
  return decodeNumbered(payload, readRequest);
}

/** @throws LinkFault */
export function decodeAnswers(payload: Uint8Array): readonly (readonly [number, Answer])[] {
  return decodeNumbered(payload, (reader) => {
    const numbers = Array.from({ length: readCount(reader) }, () => reader.varint());
    const names = readNames(reader);
    const code = readText(reader);
    if (code === '') return { numbers, names };
    const failure = new DcacheError(isErrorCode(code) ? code : 'OUTCOME_UNKNOWN', readText(reader));
    return { numbers, names, failure };
  });
}

/**
 * Decodes messages, whose bytes are views of `payload`.
 * @throws LinkFault
 */
export function decodeMessages(payload: Uint8Array): readonly (readonly [number, Message])[] {
  return decodeNumbered(payload, (reader) => new Message(false, reader.lengthAndBytes(), reader.lengthAndBytes()));
}

function readText(reader: ByteReader): string {
  return Buffer.from(reader.lengthAndBytes()).toString();
}

/** Reads an item count and checks it against the remaining input, since each item takes at least one byte. */
function readCount(reader: ByteReader): number {
  const count = reader.varint();
  if (count > reader.remaining) throw new MalformedBytes(`${count} items in ${reader.remaining} bytes`);
  return count;
}

function writeRequest(writer: ByteWriter, request: PubSubRequest): ByteWriter {
  switch (request.type) {
    case 'publish':
      return writer.uint8(Number(request.isSharded)).lengthAndBytes(request.channel).lengthAndBytes(request.data);
    case 'count':
      return writeByteStrings(writer.uint8(SUBJECTS.indexOf(request.subject)), request.names);
    case 'subscribed':
      writeByteStrings(writer.uint8(SUBJECTS.indexOf(request.subject)), request.names);
      for (const count of request.counts) writer.varint(count);
      return writer;
    case 'reposition':
      writer.varint(request.positions.length);
      for (const { id, sinceMs } of request.positions) writer.varint(id).varint(sinceMs);
      return writer;
    case 'names':
      return writer.uint8(SUBJECTS.indexOf(request.subject));
    case 'hear':
      return writer.lengthAndBytes(Buffer.from(request.address));
    case 'turn': {
      const { id, sinceMs, isBack, reserves, kind, key } = request.ticket;
      writer
        .varint(id)
        .varint(sinceMs)
        .uint8(Number(isBack) | (RESERVES.indexOf(reserves) << 1));
      return writer.lengthAndBytes(Buffer.from(kind)).lengthAndBytes(key);
    }
    case 'notify':
    case 'notifies':
      return writer.lengthAndBytes(Buffer.from(request.letters));
    case 'track':
    case 'untrack':
    case 'prefixes':
    case 'changed':
      return writeByteStrings(writer, request.names);
    case 'listen':
      return writer.uint8(SUBJECTS.indexOf(request.subject)).lengthAndBytes(request.name);
    case 'unlisten':
    case 'leave':
      return writer.varint(request.number);
  }
}

function readRequest(reader: ByteReader): PubSubRequest {
  const type = TYPES[reader.uint8()];
  switch (type) {
    case 'publish':
      return {
        type,
        isSharded: reader.uint8() === 1,
        channel: reader.lengthAndBytes(),
        data: reader.lengthAndBytes(),
      };
    case 'count':
      return { type, subject: readSubject(reader), names: readNames(reader) };
    case 'subscribed': {
      const [subject, names] = [readSubject(reader), readNames(reader)];
      return { type, subject, names, counts: names.map(() => reader.varint()) };
    }
    case 'reposition': {
      const length = readCount(reader);
      return { type, positions: Array.from({ length }, () => ({ id: reader.varint(), sinceMs: reader.varint() })) };
    }
    case 'names':
      return { type, subject: readSubject(reader) };
    case 'hear':
      return { type, address: readText(reader) };
    case 'turn': {
      const [id, sinceMs, flags] = [reader.varint(), reader.varint(), reader.uint8()];
      const [isBack, reserves] = [(flags & 1) === 1, RESERVES[flags >> 1]];
      return { type, ticket: { id, sinceMs, isBack, reserves, kind: readText(reader), key: reader.lengthAndBytes() } };
    }
    case 'notify':
    case 'notifies':
      return { type, letters: readText(reader) };
    case 'track':
    case 'untrack':
    case 'prefixes':
    case 'changed':
      return { type, names: readNames(reader) };
    case 'listen':
      return { type, subject: readSubject(reader), name: reader.lengthAndBytes() };
    case 'unlisten':
    case 'leave':
      return { type, number: reader.varint() };
    default:
      throw new MalformedBytes('a request of an unknown type');
  }
}

function readSubject(reader: ByteReader): Subject {
  const subject = SUBJECTS[reader.uint8()];
  if (subject === undefined) throw new MalformedBytes('an unknown kind of channel');
  return subject;
}

function readNames(reader: ByteReader): readonly Uint8Array[] {
  return Array.from({ length: readCount(reader) }, () => reader.lengthAndBytes());
}

function decodeNumbered<Item>(
  payload: Uint8Array,
  read: (reader: ByteReader) => Item,
): readonly (readonly [number, Item])[] {
  return decodeItems(payload, (reader, number) => [number, read(reader)] as const);
}
