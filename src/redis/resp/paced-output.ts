/** Encodes replies of any size into one array, with a pause after every few milliseconds of work. */
import { ByteWriter } from '../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { viewsOf } from '../../base/packed-strings.js';
import { aggregateHeader, toEncodedReply } from './encode-reply.js';
import { joined } from './large-replies.js';
import { isLarge, isList, type Protocol, type Reply } from './replies.js';

/** Shorter strings are collected in blocks of about this size, and longer ones are copied only by `join`. */
const BLOCK_BYTES = 64 * 1024;
/** Copying this many bytes counts as one item. */
const ITEM_BYTES = 256;
const TEXT_PIECE_BYTES = ITEMS_PER_SLICE * ITEM_BYTES;

export class PacedOutput {
  private readonly checkSize: (bytes: number) => void;
  private readonly parts: Uint8Array[] = [];
  private readonly block = new ByteWriter(64);
  private partBytes = 0;
  /** The work since the last pause. */
  private items = 0;

  /** @param checkSize Is called with the growing size, and may throw. */
  constructor(checkSize: (bytes: number) => void) {
    this.checkSize = checkSize;
  }

  private get length(): number {
    return this.partBytes + this.block.length;
  }

  varint(value: number): void {
    this.block.varint(value);
  }

  /** Borrows the bytes until `join`. */
  bytes(bytes: Uint8Array): void {
    this.checkSize(this.length + bytes.length);
    this.items += 1 + Math.min(bytes.length, BLOCK_BYTES) / ITEM_BYTES;
    if (this.block.length + bytes.length >= BLOCK_BYTES)
      this.addPart(this.block.moveTo(new Uint8Array(this.block.length), 0));
    if (bytes.length >= BLOCK_BYTES) this.addPart(bytes);
    else this.block.raw(bytes);
  }

  /** Writes Latin-1 text, which took about as long to build as one item for every few characters. */
  *longText(text: string): Paced<void> {
    this.checkSize(this.length + text.length);
    for (let at = 0; at < text.length; at += TEXT_PIECE_BYTES) {
      this.text(text.slice(at, at + TEXT_PIECE_BYTES));
      if (text.length > ITEMS_PER_SLICE) yield;
    }
  }

  /** Writes a reply, preceded by its length as a varint. */
  *lengthAndReply(reply: Reply, protocol: Protocol): Paced<void> {
    if (isSimple(reply)) {
      const bytes = toEncodedReply(reply, protocol);
      this.varint(bytes.length);
      this.bytes(bytes);
    } else {
      const inner = new PacedOutput((bytes) => this.checkSize(this.length + bytes));
      yield* inner.composite(reply, protocol);
      this.varint(inner.length);
      this.items += inner.items;
      for (const part of inner.parts) this.addPart(this.block.finish()).addPart(part);
      this.bytes(inner.block.written());
    }
    if (this.takePause()) yield;
  }

  /** Hands over all bytes, behind a header. */
  *join(header: Uint8Array = EMPTY_BYTES): Paced<Uint8Array> {
    const last = this.block.written();
    if (this.parts.length + header.length === 0) return last;
    const bytes = header.length + this.length;
    return yield* joined({ parts: [header, ...this.parts, last], bytes, release: () => undefined });
  }

  /** Returns whether the caller must pause now. */
  takePause(): boolean {
    if (this.items < ITEMS_PER_SLICE) return false;
    this.items = 0;
    return true;
  }

  private addPart(part: Uint8Array): this {
    if (part.length > 0) this.parts.push(part);
    this.partBytes += part.length;
    return this;
  }

  private text(text: string): void {
    this.bytes(Buffer.from(text, 'latin1'));
  }

  /** Works like `writeReply` for the types that may be large. */
  private *composite(reply: Reply, protocol: Protocol): Paced<void> {
    if (isLarge(reply)) return yield* this.composite(yield* reply.inPieces(), protocol);
    if (isList(reply)) return yield* this.list(`*${reply.length}\r\n`, reply, protocol);
    if (reply instanceof Uint8Array) {
      this.text(`$${reply.length}\r\n`);
      this.bytes(reply);
      return this.text('\r\n');
    }
    if (typeof reply !== 'object' || reply === null) return this.bytes(toEncodedReply(reply, protocol));
    switch (reply.type) {
      case 'set':
        return yield* this.list(`${protocol === 3 ? '~' : '*'}${reply.items.length}\r\n`, reply.items, protocol);
      case 'map':
      case 'pairs': {
        const { entries } = reply;
        const isNested = reply.type === 'pairs' ? protocol === 3 : reply.isNested === true && protocol === 2;
        if (isNested) return yield* this.composite(entries, protocol);
        this.text(protocol === 3 ? `%${entries.length}\r\n` : `*${2 * entries.length}\r\n`);
        for (const entry of entries) yield* this.list('', entry, protocol);
        return;
      }
      case 'bulks':
        this.bytes(toEncodedReply({ ...reply, parts: [] }, protocol));
        return reply.parts.forEach((part) => this.bytes(part));
      case 'by-protocol':
        return yield* this.composite(reply[protocol], protocol);
      case 'packed':
        return yield* this.list(
          aggregateHeader(reply.of, reply.strings.count, protocol),
          viewsOf(reply.strings),
          protocol,
        );
      case 'encoded':
        return this.bytes(reply.bytes);
      default:
        return this.bytes(toEncodedReply(reply, protocol));
    }
  }

  private *list(header: string, items: readonly Reply[], protocol: Protocol): Paced<void> {
    if (header !== '') this.text(header);
    for (const item of items) {
      if (isSimple(item)) this.bytes(toEncodedReply(item, protocol));
      else yield* this.composite(item, protocol);
      if (this.takePause()) yield;
    }
  }
}

/** Returns whether a reply is certainly quick to encode. */
function isSimple(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null) return true;
  if (reply instanceof Uint8Array) return reply.length < BLOCK_BYTES;
  return !isList(reply) && (reply.type === 'status' || reply.type === 'double');
}
