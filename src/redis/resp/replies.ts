/** Defines command replies, and what each of them holds until it is sent. */
import type { BufferPool } from '../../base/buffer-pool.js';
import { copyText } from '../../base/bytes.js';
import type { Paced } from '../../base/paced.js';
import type { StoredStrings } from '../../base/packed-strings.js';
import type { PinnedValue } from '../../protocol/replies.js';

export type Protocol = 2 | 3;

/** A reply. A Uint8Array or a string is a bulk string, a number or a bigint is an integer, and an array is an array. */
export type Reply =
  | null
  | number
  | bigint
  | string
  | Uint8Array
  | readonly Reply[]
  | { readonly type: 'status'; readonly text: string }
  /** Sent as text in RESP2. `text` replaces the usual notation. */
  | { readonly type: 'double'; readonly value: number; readonly text?: string }
  /** `text` begins with an upper-case error code that clients match on. */
  | { readonly type: 'error'; readonly text: string }
  /** Sent in RESP2 as a flat array or, if nested, as an array of pairs. */
  | { readonly type: 'map'; readonly entries: readonly (readonly [Reply, Reply])[]; readonly isNested?: true }
  /** An array of two-element arrays, flattened in RESP2. */
  | { readonly type: 'pairs'; readonly entries: readonly (readonly [Reply, Reply])[] }
  | { readonly type: 'set'; readonly items: readonly Reply[] }
  /** Bulk strings in their stored form, by default as an array. The names and values of a map alternate. */
  | { readonly type: 'packed'; readonly strings: StoredStrings; readonly of?: 'map' | 'set' | 'array' }
  /** An out-of-band message, or the confirmation that such messages will follow. Sent as an array in RESP2. */
  | { readonly type: 'push'; readonly items: readonly Reply[] }
  /** Several consecutive replies, as if each had its own request. */
  | { readonly type: 'several'; readonly replies: readonly Reply[] }
  /** Human-readable text, sent with its format in RESP3. */
  | { readonly type: 'text'; readonly text: string }
  /** A reply whose content depends on the protocol version. */
  | { readonly type: 'by-protocol'; readonly 2: Reply; readonly 3: Reply }
  /** A null array, as EXEC returns when the transaction was aborted. */
  | { readonly type: 'null-array' }
  /** A reply already encoded in the protocol version that the client used for the request. */
  | { readonly type: 'encoded'; readonly bytes: Uint8Array }
  /** A long reply that is already encoded, in parts. */
  | { readonly type: 'parts'; readonly parts: readonly Part[] }
  | { readonly type: 'pinned'; readonly value: PinnedValue }
  /**
   * Consecutive bulk strings that are already encoded. They stay in parts because joining them would itself be slow.
   */
  | {
      readonly type: 'bulks';
      readonly of: 'map' | 'set' | 'array';
      readonly count: number;
      readonly parts: readonly Uint8Array[];
    }
  /**
   * A reply that is slow to build. When sent on its own, it is built one piece per event-loop iteration, so that other
   * clients are served in between.
   */
  | {
      readonly type: 'large';
      readonly whole: () => Reply;
      /** With `buffers`, the result may be pooled, and must be written or released. */
      readonly inPieces: (buffers?: BufferPool) => Pieces;
      /** Releases what the reply holds, if it is never built. */
      readonly release?: () => void;
      /** Set for an aggregate of strings, which `strings` decodes on demand. */
      readonly listing?: { readonly of: 'map' | 'set' | 'array'; strings(): Paced<Iterable<Uint8Array>> };
    };

/** A generator that works for a few milliseconds per step and finally returns the reply. */
export type Pieces = Generator<undefined, Reply, undefined>;

export const OK: Reply = { type: 'status', text: 'OK' };

export function errorReply(text: string): Reply {
  return { type: 'error', text };
}

/** The byte `-`, which begins an error. */
const ERROR_TAG = 0x2d;

export function isError(reply: Reply, protocol: Protocol = 2): boolean {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return false;
  if (reply.type === 'by-protocol') return isError(reply[protocol]);
  return reply.type === 'error' || (reply.type === 'encoded' && reply.bytes[0] === ERROR_TAG);
}

/** Returns the upper-case word with which an error begins. */
export function errorPrefix(reply: Reply): string {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return '';
  const text = reply.type === 'error' ? reply.text : reply.type === 'encoded' ? errorTextStart(reply.bytes) : '';
  // Statistics keep the result.
  return copyText(/^[A-Z][\w-]*/.exec(text.slice(0, MAX_PREFIX_BYTES))?.[0] ?? 'ERR');
}

const MAX_PREFIX_BYTES = 64;

/** Returns the start of an encoded error, after its type byte. */
function errorTextStart(bytes: Uint8Array): string {
  return Buffer.from(bytes.subarray(1, 1 + MAX_PREFIX_BYTES)).toString('latin1');
}

/** Returns the text of an encoded error. */
export function errorText(bytes: Uint8Array): string {
  return Buffer.from(bytes.subarray(1, -'\r\n'.length)).toString();
}

export type PinnedReply = Extract<Reply, { readonly type: 'pinned' }>;

export function isPinned(reply: Reply): reply is PinnedReply {
  return typeof reply === 'object' && reply !== null && 'type' in reply && reply.type === 'pinned';
}

export function isLarge(reply: Reply): reply is Extract<Reply, { readonly type: 'large' }> {
  return typeof reply === 'object' && reply !== null && 'type' in reply && reply.type === 'large';
}

export function isEncoded(reply: Reply): reply is Extract<Reply, { readonly type: 'encoded' }> {
  return typeof reply === 'object' && reply !== null && 'type' in reply && reply.type === 'encoded';
}

export function isList(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply);
}

export type Part = Uint8Array | PinnedValue;

const DOUBLE_BYTES = 8;

/** Estimates the memory that a reply holds until it is sent. */
export function replyBytes(reply: Reply | undefined): number {
  if (typeof reply === 'string' || reply instanceof Uint8Array) return reply.length;
  if (typeof reply !== 'object' || reply === null) return 0;
  if (isList(reply)) {
    let bytes = 0;
    for (const item of reply) bytes += replyBytes(item);
    return bytes;
  }
  if (reply.type === 'map' || reply.type === 'pairs')
    return reply.entries.reduce((sum, pair) => sum + replyBytes(pair), 0);
  if (reply.type === 'double') return DOUBLE_BYTES;
  if (reply.type === 'encoded') return reply.bytes.length;
  if (reply.type === 'packed') return reply.strings.bytes;
  if (reply.type === 'set') return replyBytes(reply.items);
  if (reply.type === 'several') return replyBytes(reply.replies);
  if (reply.type === 'bulks' || reply.type === 'parts') {
    return reply.parts.reduce((sum: number, part) => sum + (part instanceof Uint8Array ? part.length : part.bytes), 0);
  }
  return reply.type === 'pinned' ? reply.value.bytes : 0;
}

/** Ends the claims that the reply's values have brought along, because its connection now accounts for them (I68 b). */
export function onReplyCharged(reply: Reply): void {
  if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return;
  if (isList(reply)) reply.forEach(onReplyCharged);
  else if (reply.type === 'pinned') reply.value.onCharged?.();
  else if (reply.type === 'parts')
    for (const part of reply.parts) if (!(part instanceof Uint8Array)) part.onCharged?.();
}

/** Releases what a reply holds if it will not be sent. */
export function releaseRedisReply(reply: Reply): void {
  if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return;
  if (isList(reply)) reply.forEach(releaseRedisReply);
  else if (reply.type === 'pinned') reply.value.release();
  else if (reply.type === 'large') reply.release?.();
  else if (reply.type === 'parts') for (const part of reply.parts) if (!(part instanceof Uint8Array)) part.release();
}
