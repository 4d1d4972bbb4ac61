/** Decodes text files. Invalid bytes cause an error, and are never turned into a replacement character. */
import { isUtf8 } from 'node:buffer';
import { getBOMEncoding, TextDecoder } from '@exodus/bytes/encoding-lite.js';

type Decoder = InstanceType<typeof TextDecoder>;

/**
 * Returns the encoding that the byte-order mark names, or else the given one. Without either, a file that begins with an
 * ASCII character is UTF-16 if that has a zero byte.
 */
export function encodingOf(head: Uint8Array, given?: string): string {
  return getBOMEncoding(head) ?? given ?? (head[0] === 0 ? 'utf-16be' : head[1] === 0 ? 'utf-16le' : 'utf-8');
}

/** Reports bytes that are invalid in the assumed encoding. */
export class UnreadableText extends Error {
  override readonly name = 'UnreadableText';
  readonly encoding: string;
  /** The text of the chunk before the line that the message names. */
  readonly before: string;

  constructor(encoding: string, line?: number, before = '') {
    super(`${line === undefined ? 'the text' : `line ${line}`} is not ${encoding.toUpperCase()}`);
    this.encoding = encoding;
    this.before = before;
  }
}

/** Decodes a whole file in UTF-8 or UTF-16. Throws UnreadableText. */
export function decodeText(bytes: Buffer): string {
  const decoder = new ChunkDecoder(new TextDecoder(encodingOf(bytes), { fatal: true }));
  return decoder.decode(bytes) + decoder.decode();
}

/** Adds line numbers to the errors of a fatal decoder. UTF-8 must be supplied in complete lines. */
export class ChunkDecoder {
  private readonly decoder: Decoder;
  private isFirst = true;
  private lines = 0;

  constructor(decoder: Decoder) {
    this.decoder = decoder;
  }

  /** Decodes a chunk, or ends the text if there is none. Throws UnreadableText. */
  decode(bytes?: Buffer): string {
    let text: string;
    try {
      text = this.decoder.decode(bytes, { stream: bytes !== undefined });
    } catch {
      throw this.unreadable(bytes);
    }
    // UTF-32 passes for UTF-16 with a zero after each character.
    if (this.isFirst && text.slice(0, 2).includes('\0')) throw new UnreadableText('utf-8');
    this.isFirst = false;
    this.lines += text.match(/\r\n?|\n/g)?.length ?? 0;
    return text;
  }

  private unreadable(bytes: Buffer | undefined): UnreadableText {
    const { encoding } = this.decoder;
    if (encoding !== 'utf-8') return new UnreadableText(encoding);
    // In Latin-1 every byte is a character, so lengths in the text are numbers of bytes.
    const lines = bytes?.toString('latin1').match(/[^\r\n]*(?:\r\n|\r|\n|$)/g) ?? [];
    const invalid = lines.findIndex((line) => !isUtf8(Buffer.from(line, 'latin1')));
    const valid = lines.slice(0, Math.max(0, invalid));
    const before = new TextDecoder().decode(bytes?.subarray(0, valid.join('').length));
    return new UnreadableText(encoding, this.lines + valid.length + 1, before);
  }
}
