/** This module implements partial updates of a value: `append` writes after its end, and `overwrite` from an offset. */
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { rejected, type Rejection, type WriteReply } from '../../../protocol/replies.js';
import { insertedBy, insertedBytesOf } from '../segments/splice-content.js';
import type { ValueKeys, ValueWriteCommand } from './command.js';
import type { RequestOf } from '../../../protocol/requests.js';

const KIND = { append: 5, overwrite: 13, splice: 41, filter: 42 } as const;

export const append = {
  kinds: [KIND.append],
  writes: 'value',
  writtenBytes: ({ value }, before) => before + value.length,
  replyBytes: () => 0,
  decide(keys, request) {
    const { key, value: addition } = request;
    const before = keys.findString(key);
    const valueBytes = (before === undefined ? 0 : keys.segments.entry.valueBytes) + addition.length;
    const refusal = lengthRefusal(valueBytes, keys.segments.maxValueBytes);
    if (refusal !== undefined) return refusal;
    const patched = keys.tryPatch(request);
    if (patched !== undefined) return patched;
    if (valueBytes > LIMITS.maxAssembledBytes) return tooLongToRewrite(valueBytes);
    const value = concatBytes([before === undefined ? EMPTY_BYTES : keys.segments.entry.value(), addition]);
    return { type: 'append', valueBytes, version: keys.put(key, value, before?.expiresAtMs ?? Infinity) };
  },
  encode(writer, { key, value }) {
    writer.uint8(KIND.append).lengthAndBytes(key).lengthAndBytes(value);
  },
  decode: (reader) => ({ type: 'append', key: reader.lengthAndBytes(), value: reader.lengthAndBytes() }),
} satisfies ValueWriteCommand<'append'>;

export const overwrite = {
  kinds: [KIND.overwrite, KIND.splice, KIND.filter],
  writes: 'value',
  writtenBytes(request, before) {
    const { offset, value, removedBytes = value.length } = request;
    return Math.min(Math.max(before - removedBytes, offset) + insertedBytesOf(request), LIMITS.maxAssembledBytes);
  },
  replyBytes: () => 0,
  decide(keys, request) {
    const { key, offset, value: patch, removedBytes } = request;
    if (removedBytes !== undefined) return splice(keys, request, offset + removedBytes);
    const before = keys.findString(key);
    const valueBytes = before === undefined ? 0 : keys.segments.entry.valueBytes;
    if (patch.length === 0) return { type: 'overwrite', valueBytes, version: before?.version ?? 0 };
    const patched = offset + patch.length <= LIMITS.maxStringBytes ? keys.tryPatch(request) : undefined;
    if (patched !== undefined) return patched;
    const newBytes = Math.max(valueBytes, offset + patch.length);
    const refusal = lengthRefusal(newBytes, keys.segments.maxValueBytes);
    if (refusal !== undefined) return refusal;
    if (newBytes > LIMITS.maxAssembledBytes) return tooLongToRewrite(newBytes);
    const value = overwritten(before === undefined ? EMPTY_BYTES : keys.segments.entry.value(), offset, patch);
    const version = keys.put(key, value, before?.expiresAtMs ?? Infinity);
    return { type: 'overwrite', valueBytes: value.length, version };
  },
  encode(writer, { key, offset, value, removedBytes, isFilter }) {
    writer.uint8(removedBytes === undefined ? KIND.overwrite : isFilter === true ? KIND.filter : KIND.splice);
    writer.lengthAndBytes(key).varint(offset).lengthAndBytes(value);
    if (removedBytes !== undefined) writer.varint(removedBytes);
  },
  decode(reader, kind) {
    const key = reader.lengthAndBytes();
    const offset = reader.varint();
    const plain = { type: 'overwrite', key, offset, value: reader.lengthAndBytes() } as const;
    if (kind === KIND.overwrite) return plain;
    return { ...plain, removedBytes: reader.varint(), ...(kind === KIND.filter && { isFilter: true }) };
  },
} satisfies ValueWriteCommand<'overwrite'>;

/** Replaces the bytes of a document from the request's offset up to `end`. */
function splice(keys: ValueKeys, request: RequestOf<'overwrite'>, end: number): WriteReply {
  const { key, offset } = request;
  const before = keys.findString(key, 'json');
  if (before === undefined) return { type: 'overwrite', valueBytes: 0, version: 0 };
  const patched = keys.tryPatch(request);
  if (patched !== undefined) return patched;
  const text = keys.segments.entry.value();
  const inserted = insertedBy(request, () => text.subarray(offset, end));
  const value = concatBytes([text.subarray(0, offset), inserted, text.subarray(end)]);
  return {
    type: 'overwrite',
    valueBytes: value.length,
    version: keys.put(key, value, before.expiresAtMs, false, 'json'),
  };
}

/** Returns a new array with `patch` written over `before` at `offset`. */
export function overwritten(before: Uint8Array, offset: number, patch: Uint8Array): Uint8Array {
  const value = new Uint8Array(Math.max(before.length, offset + patch.length));
  value.set(before);
  value.set(patch, offset);
  return value;
}

/** A rewrite is one step, which would block the event loop for seconds and exceed `LIMITS.maxEntriesPerChange`. */
function tooLongToRewrite(valueBytes: number): Rejection {
  const problem = `the change would rewrite ${valueBytes} bytes at once, at most ${LIMITS.maxAssembledBytes} are allowed`;
  return rejected('VALUE_TOO_LARGE', `${problem}: use SET, or changes of up to ${LIMITS.largeValueBytes} bytes`);
}

/** Returns the refusal for a write that produces a value of `valueBytes`, or undefined if that size is allowed. */
export function lengthRefusal(valueBytes: number, maxBytes: number = LIMITS.maxValueBytes): Rejection | undefined {
  if (valueBytes <= maxBytes) return undefined;
  return rejected('VALUE_TOO_LARGE', `the value would have ${valueBytes} bytes, at most ${maxBytes} are allowed`);
}
