/** Encodes completion records, the requests that ask for them, and their answers (docs/internals/exactly-once.md). */
import { ByteReader, MalformedBytes } from '../base/byte-reader.js';
import { ByteWriter } from '../base/byte-writer.js';
import { copyBytes, EMPTY_BYTES } from '../base/bytes.js';
import { invalid } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { appended, NO_ITEMS } from '../base/short-lists.js';
import { THRESHOLDS } from '../base/thresholds.js';
import { readAnswer, writeAnswer } from './codecs/answer-codec.js';
import { type KvReply, rejected, type Rejection, type WriteReply } from './replies.js';
import { type KvRequest, mayChange } from './requests.js';
import { decodeWriteId, encodeWriteId, type WriteAttempt, type WriteId } from './write-ids.js';

/** A record on its way to the log. */
export interface Completion {
  readonly id: WriteId;
  /** The result of `encodeReply`. In raft mode it is undefined if replicas compute the reply. */
  readonly reply: Uint8Array | undefined;
}

/** The answer to a resolution. */
export type Resolution =
  | { readonly type: 'applied'; readonly reply: KvReply }
  | { readonly type: 'unrecorded'; readonly completeForMs: number };

export const FENCED: Rejection = rejected(
  'OVERLOADED',
  'the write arrived after its sender had given up on it; nothing was changed, send it again',
);

/** An issuer keeps no reply with fewer bytes of values. */
const MIN_KEPT_BYTES = 64;
/** What the record has in place of a kept reply. */
const PLACEHOLDER: KvReply = { type: 'delete', deleted: true };

const SCRATCH = new ByteWriter();

/** Returns the bytes of the values in a reply. */
function replyBytes(reply: KvReply): number {
  switch (reply.type) {
    case 'set':
    case 'delete':
      return reply.old?.length ?? 0;
    case 'get':
    case 'expire':
      return reply.value?.length ?? 0;
    case 'transaction':
      return reply.encodedReply?.length ?? reply.replies?.reduce((sum, part) => sum + replyBytes(part), 0) ?? 0;
    default:
      return 0;
  }
}

export function needsRelease(reply: KvReply): boolean {
  const bytes = replyBytes(reply);
  return bytes > THRESHOLDS.unreleasedReplyBytes && bytes <= LIMITS.maxRecordedReplyBytes;
}

/** Returns false for the replies of writes that are refused or must run again. */
export function isApplied(reply: KvReply | undefined): reply is KvReply {
  return reply !== undefined && reply.type !== 'rejected' && (reply.type !== 'transaction' || reply.replies !== null);
}

/** Returns the reply as it is recorded, borrowed until the next call. It is empty if the reply is too large. */
export function encodeReply(reply: KvReply): Uint8Array {
  const bytes = replyBytes(reply);
  if (reply.type === 'rejected' || reply.type === 'pinned' || bytes > LIMITS.maxRecordedReplyBytes) return EMPTY_BYTES;
  const writer = bytes > THRESHOLDS.unreleasedReplyBytes ? new ByteWriter(bytes + 64) : SCRATCH;
  writer.clear();
  writeAnswer(writer, reply);
  return writer.written();
}

/**
 * Works like `encodeReply`, but leaves the values with the issuer if that is this node, since no other will ask for
 * them (I152).
 */
export function encodeRecordedReply(reply: KvReply, attempt: WriteAttempt): Uint8Array {
  const encoded = encodeReply(reply);
  if (!attempt.isOwn || encoded.length === 0 || replyBytes(reply) < MIN_KEPT_BYTES) return encoded;
  attempt.keptReply = copyBytes(encoded);
  return encodeReply(PLACEHOLDER);
}

/** @throws MalformedBytes */
export function decodeReply(bytes: Uint8Array): KvReply {
  const answer = readAnswer(new ByteReader(bytes));
  if (answer.type === 'failed' || answer.type === 'by-session') throw new MalformedBytes('a record has no reply');
  return answer;
}

/** Returns the record of a program, or none if it has no ID. */
export function completionsOf(id: WriteId | undefined, encodedReply: Uint8Array): Completion[] {
  if (id === undefined) return [];
  return [{ id, reply: copyBytes(encodeReply({ type: 'transaction', replies: [], encodedReply })) }];
}

/** Returns an upper bound on the encoded size. */
export function completionBytes(completions: readonly Completion[] | undefined): number {
  let bytes = 0;
  for (const { reply } of completions ?? NO_ITEMS) bytes += 32 + (reply?.length ?? 0);
  return bytes;
}

export function writeCompletions(writer: ByteWriter, completions: readonly Completion[]): void {
  writer.varint(completions.length);
  for (const { id, reply } of completions) {
    encodeWriteId(writer, id).uint8(reply === undefined ? 0 : 1);
    if (reply !== undefined) writer.lengthAndBytes(reply);
  }
}

/** @throws MalformedBytes */
export function readCompletions(reader: ByteReader): readonly Completion[] {
  let completions: readonly Completion[] = NO_ITEMS;
  for (let left = reader.varint(); left > 0; left--) completions = appended(completions, readCompletion(reader));
  return completions;
}

function readCompletion(reader: ByteReader): Completion {
  return { id: decodeWriteId(reader), reply: reader.uint8() === 0 ? undefined : reader.lengthAndBytes() };
}

/** Returns the request that resolves or releases a write. It is routed by the write's first key. */
export function recordRequest(action: 'resolve' | 'release', id: WriteId, key: Uint8Array): KvRequest {
  return { type: 'transaction', key, unchanged: [], requests: [{ type: 'inspect', key }], writeId: { ...id, action } };
}

/** Returns a copy of a request that has no other ID. */
export function withWriteId(request: KvRequest, writeId: WriteId | undefined): KvRequest {
  // A property after the spread would give each copy a hidden class of its own, which slows down all its readers.
  return writeId === undefined ? request : { writeId, ...request };
}

export function isRecordRequest({ writeId }: KvRequest): boolean {
  return writeId !== undefined && writeId.action !== 'execute';
}

/** Throws INVALID_ARGUMENT if the request's ID does not suit it. */
export function checkWriteId(request: KvRequest): void {
  if (request.writeId === undefined) return;
  const isCarrier = request.type === 'transaction' && request.script === undefined && !mayChange(request);
  if (!(isRecordRequest(request) ? isCarrier : mayChange(request)))
    throw invalid('the write ID does not suit its request');
}

/** @param reply The recorded reply. If it is empty, no attempt is covered, so the outcome stays unknown. */
export function encodeResolution(reply: Uint8Array | undefined, completeForMs: number): WriteReply {
  const writer = new ByteWriter(8 + (reply?.length ?? 0)).float64(reply === undefined ? completeForMs : 0);
  return { type: 'transaction', replies: [], encodedReply: writer.raw(reply ?? EMPTY_BYTES).finishView() };
}

/** @throws MalformedBytes */
export function decodeResolution(answer: KvReply): Resolution {
  const reader = new ByteReader((answer.type === 'transaction' ? answer.encodedReply : undefined) ?? EMPTY_BYTES);
  const completeForMs = reader.float64();
  if (reader.remaining === 0) return { type: 'unrecorded', completeForMs };
  return { type: 'applied', reply: decodeReply(reader.raw(reader.remaining)) };
}
