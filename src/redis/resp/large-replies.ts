/**
 * Encodes lists of very many strings directly in wire format, one piece per event-loop iteration. A small object for
 * each of a million strings would take ten times as long and block other clients.
 */
import type { BufferPool } from '../../base/buffer-pool.js';
import { copyInto } from '../../base/bytes.js';
import { finished, forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import type { StringSink } from '../../base/packed-strings.js';
import { FieldCursor } from '../../protocol/fields.js';
import { isScattered, pooledValue } from '../../protocol/pinned-values.js';
import type { PinnedValue } from '../../protocol/replies.js';
import { MAX_FRAMING_BYTES, writeBulkAt, writeReply } from './encode-reply.js';
import { isList, type Pieces, type Protocol, type Reply } from './replies.js';
import { ReplyBuffer } from './reply-buffer.js';

/** The part of the fields to return. `members` means the names, as a set. */
export type FieldPart = 'names' | 'members' | 'values' | 'both';

const AGGREGATES = { names: 'array', members: 'set', values: 'array', both: 'map' } as const;

/** The size above which processing takes more than about a millisecond. */
export const LARGE_BYTES = 256 * 1024;
const INITIAL_BLOCK_BYTES = 4 * 1024;
const MAX_BLOCK_BYTES = 1024 * 1024;
/** The size of a piece: a few milliseconds of work, even before the code is JIT-compiled. */
const STRINGS_PER_PIECE = 10_000;
const COPIED_BYTES_PER_PIECE = 4 * 1024 * 1024;
/** Decompressing a byte takes about as long as copying this many. */
const DECOMPRESSION_COST = 8;

/**
 * Builds a list of strings of unknown length. Each is encoded as it arrives, because millions of small objects would
 * block other clients.
 */
export class StringList {
  private readonly parts: Buffer[] = [];
  private block = Buffer.alloc(0);
  private at = 0;
  private count = 0;

  add(string: Uint8Array): void {
    const max = string.length + MAX_FRAMING_BYTES;
    if (this.at + max > this.block.length) {
      this.parts.push(this.block.subarray(0, this.at));
      const next = Math.min(Math.max(INITIAL_BLOCK_BYTES, 4 * this.block.length), MAX_BLOCK_BYTES);
      this.block = Buffer.allocUnsafeSlow(Math.max(next, max));
      this.at = 0;
    }
    this.at = writeBulkAt(this.block, this.at, string);
    this.count++;
  }

  get reply(): Reply {
    return { type: 'bulks', of: 'array', count: this.count, parts: [...this.parts, this.block.subarray(0, this.at)] };
  }
}

/** Returns a reply that is copied straight from the fields, without an object for each. */
function packedFields(fields: Uint8Array, part: FieldPart): Reply {
  const [hasNames, hasValues] = [part !== 'values', part === 'values' || part === 'both'];
  let count = 0;
  for (const cursor = new FieldCursor(fields); cursor.next();) count += part === 'both' ? 2 : 1;
  const writeTo = (sink: StringSink): void => {
    for (const cursor = new FieldCursor(fields); cursor.next();) {
      if (hasNames) sink.bulk(fields, cursor.nameStart, cursor.valueStart);
      if (hasValues) sink.bulk(fields, cursor.valueStart, cursor.valueEnd);
    }
  };
  return { type: 'packed', of: AGGREGATES[part], strings: { count, bytes: fields.length, writeTo } };
}

/** @param fields The fields of a hash, in the encoding of fields.ts. */
export function fieldsReply(fields: Uint8Array | PinnedValue, part: FieldPart): Reply {
  const isContiguous = fields instanceof Uint8Array;
  if (isContiguous && fields.length < LARGE_BYTES) return packedFields(fields, part);
  return {
    type: 'large',
    listing: {
      of: AGGREGATES[part],
      *strings(): Paced<Iterable<Uint8Array, void, undefined>> {
        return decodeStrings(isContiguous ? fields : yield* joined(fields), part);
      },
    },
    whole: () => packedFields(isContiguous ? fields : finished(joined(fields)), part),
    inPieces: function* () {
      return yield* partOf(isContiguous ? fields : yield* joined(fields), part);
    },
  };
}

/** Returns the reply for a large string. If it must be copied, that happens a piece at a time. */
export function stringReply(value: PinnedValue): Reply {
  if (!mustCopy(value)) return { type: 'pinned', value };
  return {
    type: 'large',
    whole: () => finished(joined(value)),
    inPieces: (buffers) => (buffers === undefined ? joined(value) : joinedInPool(value, buffers)),
    release: () => value.release(),
  };
}

function* joinedInPool(value: PinnedValue, buffers: BufferPool): Pieces {
  return { type: 'pinned', value: pooledValue(buffers, yield* joined(value, buffers)) };
}

/** Returns whether the value cannot be sent in place, because it is compressed or would pin too much (I120 d). */
export function mustCopy(value: PinnedValue): boolean {
  return isScattered(value) || value.parts.some((part) => !(part instanceof Uint8Array));
}

/** Copies a pinned value into its own memory a piece at a time, and releases the original. */
export function* joined(value: PinnedValue, buffers?: BufferPool): Paced<Uint8Array> {
  const whole = buffers?.take(value.bytes) ?? new Uint8Array(value.bytes);
  let at = 0;
  let copiedBytes = 0;
  try {
    for (const part of value.parts) {
      for (let from = 0; from < part.length; from += COPIED_BYTES_PER_PIECE) {
        const length = Math.min(part.length - from, COPIED_BYTES_PER_PIECE);
        if (part instanceof Uint8Array) {
          copyInto(whole, at, part, from, length);
          copiedBytes += length;
        } else {
          // A compressed part is far smaller than a piece.
          part.decompress(whole.subarray(at, at + length));
          copiedBytes += DECOMPRESSION_COST * length;
        }
        at += length;
        if (copiedBytes < COPIED_BYTES_PER_PIECE) continue;
        copiedBytes = 0;
        yield;
      }
    }
  } finally {
    value.release();
  }
  return whole;
}

function* decodeStrings(fields: Uint8Array, part: FieldPart): Generator<Uint8Array, void, undefined> {
  for (const cursor = new FieldCursor(fields); cursor.next();) {
    if (part !== 'values') yield cursor.name;
    if (part === 'values' || part === 'both') yield cursor.value;
  }
}

function* partOf(fields: Uint8Array, part: FieldPart): Pieces {
  const cursor = new FieldCursor(fields);
  const blocks: Buffer[] = [];
  let count = 0;
  for (let more = cursor.next(); more;) {
    const { start } = cursor;
    let inPiece = 0;
    do inPiece++;
    while ((more = cursor.next()) && inPiece < STRINGS_PER_PIECE && cursor.end - start < COPIED_BYTES_PER_PIECE);
    const end = more ? cursor.start : fields.length;
    const block = Buffer.allocUnsafeSlow(end - start + 2 * inPiece * MAX_FRAMING_BYTES);
    const piece = new FieldCursor(fields.subarray(start, end));
    let at = 0;
    while (piece.next()) {
      if (part !== 'values') at = writeBulkAt(block, at, piece.name);
      if (part === 'values' || part === 'both') at = writeBulkAt(block, at, piece.value);
    }
    blocks.push(block.subarray(0, at));
    count += part === 'both' ? 2 * inPiece : inPiece;
    yield;
  }
  return { type: 'bulks', of: AGGREGATES[part], count, parts: blocks };
}

export function isLongList(reply: Reply): boolean {
  return isList(reply) && reply.length > ITEMS_PER_SLICE;
}

/** Encodes a list of very many items in wire format. Any other reply is returned unchanged. */
export function* encodeReplyPaced(reply: Reply, protocol: Protocol): Paced<Reply> {
  const isOther = typeof reply !== 'object' || reply === null || reply instanceof Uint8Array;
  if (isOther) return reply;
  if (isList(reply)) return isLongList(reply) ? yield* encodeItemsPaced(`*${reply.length}`, reply, protocol) : reply;
  if (reply.type === 'set' && reply.items.length > ITEMS_PER_SLICE) {
    return yield* encodeItemsPaced(`${protocol === 3 ? '~' : '*'}${reply.items.length}`, reply.items, protocol);
  }
  if (reply.type !== 'pairs' || reply.entries.length <= ITEMS_PER_SLICE) return reply;
  const { entries } = reply;
  return yield* encodeItemsPaced(`*${(protocol === 3 ? 1 : 2) * entries.length}`, entries, protocol, protocol === 2);
}

/** @param isFlat Whether each nested list is replaced by its items. */
function* encodeItemsPaced(head: string, items: readonly Reply[], protocol: Protocol, isFlat = false): Paced<Reply> {
  const output = new ReplyBuffer();
  output.text(`${head}\r\n`);
  yield* forEachPaced(items, (item) =>
    writeReply(output, isFlat && isList(item) ? { type: 'several', replies: item } : item, protocol),
  );
  return { type: 'parts', parts: output.take() };
}
