/**
 * Detects the encoding of a text file from its first bytes, and decodes it whole or in chunks. Invalid bytes cause an
 * error with a line number, and are never turned into a replacement character.
 */
import { isUtf8 } from 'node:buffer';

type Decoder = InstanceType<typeof TextDecoder>;

export interface Encoding {
  /** The encoding's name as TextDecoder knows it, or utf-32, which is unsupported. */
  readonly name: string;
  /** The length of the byte-order mark, which is not part of the text. */
  readonly bomBytes: number;
}

/**
 * Detects the encoding from the byte-order mark, or from the zero bytes that UTF-16 has in the ASCII characters with
 * which a data file begins. Defaults to UTF-8.
 */
export function encodingOf(head: Uint8Array): Encoding {
  const [a = 1, b = 1, c = 1, d = 1] = head;
  if (a === 0xef && b === 0xbb && c === 0xbf) return { name: 'utf-8', bomBytes: 3 };
  if (a === 0xff && b === 0xfe) return { name: c + d === 0 ? 'utf-32' : 'utf-16le', bomBytes: 2 };
  if (a === 0xfe && b === 0xff) return { name: 'utf-16be', bomBytes: 2 };
  if (a === 0 && b === 0) return { name: 'utf-32', bomBytes: 0 };
  if (b === 0) return { name: c + d === 0 ? 'utf-32' : 'utf-16le', bomBytes: 0 };
  return { name: a === 0 ? 'utf-16be' : 'utf-8', bomBytes: 0 };
}

/** Resolves a common encoding name such as latin1 or cp1252. Returns undefined for an unknown name. */
export function encodingNamed(name: string): string | undefined {
  const [, page] = /^(?:cp|windows|ansi)?[-_ ]?(125\d|874)$/i.exec(name.trim()) ?? [];
  try {
    return new TextDecoder(page === undefined ? name : `windows-${page}`).encoding;
  } catch {
    return undefined;
  }
}

/** Reports bytes that are invalid in the assumed encoding. */
export class UnreadableText extends Error {
  override readonly name = 'UnreadableText';
  readonly encoding: string;
  /** The 1-based line, or undefined if it cannot be determined. */
  readonly line: number | undefined;
  /** The text of the chunk before that line. */
  readonly before: string;

  constructor(encoding: string, line?: number, before = '') {
    super(`${line === undefined ? 'the text' : `line ${line}`} is not ${encoding.toUpperCase()}`);
    this.encoding = encoding;
    this.line = line;
    this.before = before;
  }
}

/** Decodes a whole file. Throws UnreadableText. */
export function decodeText(bytes: Buffer): string {
  const { name, bomBytes } = encodingOf(bytes);
  const pieces = new ChunkDecoder(name);
  return pieces.take(bytes.subarray(bomBytes)) + pieces.end();
}

/** Decodes text in chunks. UTF-8 must be supplied in complete lines. */
export class ChunkDecoder {
  private readonly encoding: string;
  /** Undefined for UTF-8. */
  private readonly decoder: Decoder | undefined;
  private lines = 0;

  constructor(encoding: string) {
    this.encoding = encoding;
    const isOther = encoding !== 'utf-8' && encoding !== 'utf-32';
    this.decoder = isOther ? new TextDecoder(encoding, { fatal: true, ignoreBOM: true }) : undefined;
  }

  /** Decodes a chunk. Throws UnreadableText. */
  take(bytes: Buffer): string {
    if (this.encoding === 'utf-32') throw new UnreadableText('utf-8');
    if (this.decoder !== undefined) return this.decode(this.decoder, bytes);
    if (!isUtf8(bytes)) throw this.unreadable(bytes);
    const text = bytes.toString('utf8');
    this.lines += countLines(text);
    return text;
  }

  /** Returns any remaining text. Throws UnreadableText if the input ends within a character. */
  end(): string {
    return this.decoder === undefined ? '' : this.decode(this.decoder, undefined);
  }

  private decode(decoder: Decoder, bytes: Buffer | undefined): string {
    try {
      const text = decoder.decode(bytes, { stream: bytes !== undefined });
      return this.encoding === 'windows-1252' ? mapCp1252(text) : text;
    } catch {
      throw new UnreadableText(this.encoding);
    }
  }

  private unreadable(bytes: Buffer): UnreadableText {
    // In Latin-1 every byte is a character, so offsets in the text are byte offsets.
    const lines = bytes.toString('latin1').match(/[^\r\n]*(?:\r\n|\r|\n|$)/g) ?? [];
    let start = 0;
    let validBytes = 0;
    for (const { length } of lines) {
      if (!isUtf8(bytes.subarray(start, start + length))) break;
      start += length;
      validBytes++;
    }
    return new UnreadableText(this.encoding, this.lines + validBytes + 1, bytes.toString('utf8', 0, start));
  }
}

function countLines(text: string): number {
  return text.match(/\r\n?|\n/g)?.length ?? 0;
}

/**
 * The characters of Windows-1252 from 0x80 to 0x9f. Node 20 decodes that encoding as Latin-1, which has control
 * characters there.
 */
const CP1252_CHARACTERS = '€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ';

function mapCp1252(text: string): string {
  return text.replace(/[\u0080-\u009f]/g, (sign) => CP1252_CHARACTERS[sign.charCodeAt(0) - 0x80] ?? sign);
}
