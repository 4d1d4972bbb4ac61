/** Requests and answers of a forwarding link in frames: those of one turn in one, or in a few when they are large. */
import { ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import { LIMITS } from '../../base/limits.js';
import type { KvRequest } from '../../store/requests.js';
import { isLongScript } from '../../store/scripts.js';
import { FrameCollector } from '../data/frame-collector.js';
import { LinkFault, PAYLOAD_UNIT_BYTES } from '../data/frame.js';
import { type Answer, readAnswer, writeAnswer } from './answer-codec.js';
import { readRequest, writeRequest } from './request-codec.js';

/**
 * Of requests and answers as clients may send and read them: one more whenever an older node or client would not understand them. Who does not know it
 * uses Sessions.
 */
export const CLIENT_LINK_VERSION = 1;
/** Of a frame, which ends with the request or answer that takes it over maxSessionBatchBytes. */
export const MAX_PAYLOAD_BYTES = LIMITS.maxSessionBatchBytes + LIMITS.maxForwardedBytes;

export interface AskedRequest {
  /** Above 0, of all requests of one link. */
  readonly id: number;
  /** What is left of it, 1 or more. */
  readonly timeoutMs: number;
  readonly request: KvRequest;
}

export interface GivenAnswer {
  readonly id: number;
  readonly answer: Answer;
}

export class FrameWriter extends FrameCollector {
  /** Nothing more should be added to this frame. */
  get isFull(): boolean {
    return this.bytes >= LIMITS.maxSessionBatchBytes;
  }

  addRequest({ id, timeoutMs, request }: AskedRequest): void {
    writeRequest(this.writer.varint(id).varint(timeoutMs), request);
  }

  addAnswer(id: number, answer: Answer): void {
    writeAnswer(this.writer.varint(id), answer);
  }
}

/** Keys and values are views of `payload`. Throws LinkFault. */
export function requestsIn(payload: Uint8Array): AskedRequest[] {
  return itemsIn(payload, (reader, id) => ({ id, timeoutMs: reader.varint(), request: readRequest(reader) }));
}

/** Keys and values are views of `payload`. Throws LinkFault. */
export function answersIn(payload: Uint8Array): GivenAnswer[] {
  return itemsIn(payload, (reader, id) => ({ id, answer: readAnswer(reader) }));
}

function itemsIn<Item>(payload: Uint8Array, read: (reader: ByteReader, id: number) => Item): Item[] {
  const items: Item[] = [];
  try {
    const reader = new ByteReader(payload);
    for (let id = reader.varint(); id !== 0; id = reader.varint()) items.push(read(reader, id));
    reader.align(PAYLOAD_UNIT_BYTES);
    reader.end();
    return items;
  } catch (error) {
    if (error instanceof MalformedBytes) throw new LinkFault('malformed', `a frame cannot be read: ${error.message}`);
    throw error;
  }
}

/**
 * What goes over a forwarding link: requests that are small and whose answers are, as far as their kind tells. The others go over a Session, which has bounds for large values and pages: also those that may bring a large value back and cannot be asked
 * again, since they change something.
 */
export function isSmall(request: KvRequest): boolean {
  switch (request.type) {
    case 'set':
      return request.value.length <= LIMITS.largeValueBytes && !request.returnOld;
    case 'append':
    case 'overwrite':
      return request.value.length <= LIMITS.largeValueBytes;
    case 'delete':
      return request.returnOld !== true;
    case 'expire':
      return request.returnValue !== true;
    case 'scan':
      return !request.withValues;
    case 'transaction':
      // A program that runs in time slices may hand out a large backlog.
      return !isLongScript(request);
    default:
      return true;
  }
}
