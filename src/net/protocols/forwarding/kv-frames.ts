/**
 * This module encodes the requests and replies of a forwarding link into frames. Those of one event-loop iteration go
 * in one frame, or in a few if they are large.
 */
import type { ByteReader } from '../../../base/byte-reader.js';
import { LIMITS } from '../../../base/limits.js';
import { type Answer, readAnswer, writeAnswer, writePinnedAnswer } from '../../../protocol/codecs/answer-codec.js';
import { readRequest, writeRequest } from '../../../protocol/codecs/request-codec.js';
import type { PinnedValue } from '../../../protocol/replies.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { isStaged } from '../../../protocol/programs.js';
import { decodeItems } from '../../link/frame.js';
import { FrameCollector } from '../../link/frame-collector.js';
import type { LinkLimits } from '../../link/link.js';

/**
 * The version of the requests and replies that clients may send and read. It is incremented whenever an older node or
 * client would not understand them. A peer that does not support it uses Sessions.
 */
export const CLIENT_LINK_VERSION = 1;

/** A value of this size travels in a frame of its own, whose memory the receiver keeps instead of copying the value. */
export const LONE_VALUE_BYTES = 64 * 1024;
/** The space for the fields around a key and a value, so that those which follow do not make the frame grow again. */
const FIELD_BYTES = 128;

export const KV_LINK_LIMITS: LinkLimits = {
  // A frame ends with the request or reply that fills its batch.
  maxPayloadBytes: LIMITS.maxSessionBatchBytes + LIMITS.maxForwardedBytes,
  batchBytes: LIMITS.maxSessionBatchBytes,
  maxUnsentBytes: LIMITS.maxLinkUnsentBytes,
};

export interface FramedRequest {
  /** A positive id that is unique among the requests of one link. */
  readonly id: number;
  /** The remaining timeout, at least 1. */
  readonly timeoutMs: number;
  readonly request: KvRequest;
}

export interface FramedAnswer {
  readonly id: number;
  readonly answer: Answer;
}

export class FrameWriter extends FrameCollector {
  /** Whether nothing more should be added to this frame. */
  get isFull(): boolean {
    return this.bytes >= LIMITS.maxSessionBatchBytes;
  }

  addRequest({ id, timeoutMs, request }: FramedRequest): void {
    if (request.type === 'set' && request.value.length > LIMITS.borrowedValueBytes)
      this.writer.reserve(request.key.length + request.value.length + FIELD_BYTES);
    else if (request.type === 'transaction' && request.isBulk === true)
      this.writer.reserve(requestBytes(request) + FIELD_BYTES);
    writeRequest(this.writer.varint(id).varint(timeoutMs), request);
  }

  addAnswer(id: number, answer: Answer): void {
    writeAnswer(this.writer.varint(id), answer);
  }

  /** Adds the reply to a get, and releases its value, even if it throws. */
  addPinned(id: number, value: PinnedValue, version: number): void {
    try {
      this.writer.reserve(value.bytes + FIELD_BYTES);
      writePinnedAnswer(this.writer.varint(id), value, version);
    } finally {
      value.release();
    }
  }
}

/** Decodes the requests of a frame. Keys and values are views of `payload`. Throws LinkFault on invalid input. */
export function requestsIn(payload: Uint8Array): readonly FramedRequest[] {
  return decodeItems(payload, readFramedRequest);
}

function readFramedRequest(reader: ByteReader, id: number): FramedRequest {
  return { id, timeoutMs: reader.varint(), request: readRequest(reader) };
}

/** Decodes the replies of a frame. Keys and values are views of `payload`. Throws LinkFault on invalid input. */
export function decodeAnswers(payload: Uint8Array): readonly FramedAnswer[] {
  return decodeItems(payload, readFramedAnswer);
}

function readFramedAnswer(reader: ByteReader, id: number): FramedAnswer {
  return { id, answer: readAnswer(reader) };
}

/**
 * Returns whether a request fits in one frame of a link: it must be small, and so must its reply as far as its type
 * indicates. Large strings are sent in pieces (transfer-frames.ts), and other requests use a Session. That includes
 * writes that may return a large value, because they cannot be retried.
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
      // Frames have no field for `invalidates`.
      return !request.withValues && request.invalidates !== true;
    case 'transaction':
      // A staged program may hand out a large backlog.
      return !isStaged(request) && requestBytes(request) <= LIMITS.maxTransactionBytes;
    case 'get':
      // Frames have no field for it.
      return request.claim === undefined && requestBytes(request) <= LIMITS.maxTransactionBytes;
    case 'change-hash':
      return requestBytes(request) <= LIMITS.maxTransactionBytes;
    default:
      return true;
  }
}
