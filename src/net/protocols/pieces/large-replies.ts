/** Extracts the one potentially large value from a reply so that it can be sent in pieces, and puts it back. */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { InlineReply, KvReply, PinnedValue } from '../../../protocol/replies.js';

/** A reply and the `value` extracted from it, which is undefined if the reply is complete. */
export interface SplitReply {
  readonly reply: InlineReply;
  readonly value: PinnedValue | undefined;
}

/** Extracts a large value from a reply. A pinned value is always extracted. */
export function splitReply(reply: KvReply): SplitReply {
  switch (reply.type) {
    case 'pinned':
      return { reply: { type: 'get', value: EMPTY_BYTES, version: reply.version }, value: reply.value };
    case 'get':
      return isLarge(reply.value)
        ? { reply: { ...reply, value: EMPTY_BYTES }, value: held(reply.value) }
        : unsplit(reply);
    case 'set':
      return isLarge(reply.old) ? { reply: { ...reply, old: EMPTY_BYTES }, value: held(reply.old) } : unsplit(reply);
    case 'delete':
      return isLarge(reply.old) ? { reply: { ...reply, old: EMPTY_BYTES }, value: held(reply.old) } : unsplit(reply);
    case 'expire':
      return isLarge(reply.value)
        ? { reply: { ...reply, value: EMPTY_BYTES }, value: held(reply.value) }
        : unsplit(reply);
    case 'scan': {
      const [only] = reply.entries;
      if (only === undefined || !isLarge(only.value)) return unsplit(reply);
      // A page with a large value has no other entry (LIMITS).
      return { reply: { ...reply, entries: [{ ...only, value: EMPTY_BYTES }] }, value: held(only.value) };
    }
    case 'transaction':
      return isLarge(reply.encodedReply)
        ? { reply: { ...reply, encodedReply: EMPTY_BYTES }, value: held(reply.encodedReply) }
        : unsplit(reply);
    default:
      return unsplit(reply);
  }
}

/** Puts the value back, or returns undefined if the reply has no field for one. */
export function joinReply(reply: InlineReply, value: Uint8Array): InlineReply | undefined {
  switch (reply.type) {
    case 'get':
      return { ...reply, value };
    case 'expire':
      return { ...reply, value };
    case 'set':
    case 'delete':
      return { ...reply, old: value };
    case 'scan': {
      const [only] = reply.entries;
      return only === undefined ? undefined : { ...reply, entries: [{ ...only, value }] };
    }
    case 'transaction':
      return { ...reply, encodedReply: value };
    default:
      return undefined;
  }
}

function unsplit(reply: InlineReply): SplitReply {
  return { reply, value: undefined };
}

function isLarge(value: Uint8Array | null | undefined): value is Uint8Array {
  return value !== null && value !== undefined && value.length > LIMITS.largeValueBytes;
}

/** Wraps a value that owns its memory and so needs no release. */
function held(value: Uint8Array): PinnedValue {
  return { parts: [value], bytes: value.length, release: () => undefined };
}
