/** Decodes a record file in any encoding into chunks of text, and splits text into lines. */
import { normalizeEncoding, TextDecoder } from '@exodus/bytes/encoding.js';
import { DcacheError } from '../../base/errors.js';
import { encodingOf, ChunkDecoder, UnreadableText } from '../../node/config/text-encoding.js';
import { refuseForeignBytes } from './foreign-files.js';

/** This many bytes suffice to detect the encoding and binary formats. */
const HEAD_BYTES = 16;

/** Resolves a common encoding name such as latin1 or cp1252. Returns undefined for an unknown name. */
export function encodingNamed(name: string): string | undefined {
  const [, page] = /^(?:cp|windows|ansi)?[-_ ]?(125\d|874)$/i.exec(name.trim()) ?? [];
  const encoding = normalizeEncoding(page === undefined ? name : `windows-${page}`);
  // The standard gives this name to the encodings that it refuses to decode.
  return encoding === null || encoding === 'replacement' ? undefined : encoding;
}

/**
 * Yields the decoded text; UTF-8 is yielded in complete lines. Throws INVALID_ARGUMENT for binary data or invalid
 * encoding, after yielding the text before that line.
 * @param encoding The encoding of a file that has no byte-order mark. Defaults to UTF-8.
 */
export async function* textOf(
  name: string,
  stream: AsyncIterable<Uint8Array | string>,
  encoding: string | undefined,
): AsyncGenerator<string, void, undefined> {
  const [head, rest] = await withHead(stream, HEAD_BYTES);
  refuseForeignBytes(name, head);
  const known = encodingOf(head, encoding);
  const decoder = new ChunkDecoder(new TextDecoder(known, { fatal: true }));
  try {
    for await (const bytes of known === 'utf-8' ? completeLines(rest) : rest) yield decoder.decode(bytes);
    yield decoder.decode();
  } catch (error) {
    if (!(error instanceof UnreadableText)) throw error;
    yield error.before;
    throw unreadable(name, error);
  }
}

function unreadable(name: string, { message, encoding }: UnreadableText): DcacheError {
  const advice =
    encoding === 'utf-8'
      ? 'Save the file as UTF-8 (Excel: "CSV UTF-8"), or name its encoding, like --encoding windows-1252'
      : 'Save the file as UTF-8, or name another --encoding';
  return new DcacheError('INVALID_ARGUMENT', `${name}: ${message}. ${advice}`);
}

/** Returns the first `bytes` bytes, or fewer if the stream is shorter, together with the complete stream. */
export async function withHead(
  stream: AsyncIterable<Uint8Array | string>,
  bytes: number,
): Promise<[Buffer, AsyncIterable<Buffer>]> {
  const chunks = stream[Symbol.asyncIterator]();
  const next = async (): Promise<Buffer | undefined> => {
    const chunk = await chunks.next();
    if (chunk.done === true) return undefined;
    const { value } = chunk;
    return typeof value === 'string' ? Buffer.from(value) : Buffer.from(value.buffer, value.byteOffset, value.length);
  };
  let head = Buffer.alloc(0);
  for (let chunk = await next(); chunk !== undefined; chunk = await next()) {
    head = Buffer.concat([head, chunk]);
    if (head.length >= bytes) break;
  }
  async function* all(): AsyncGenerator<Buffer, void, undefined> {
    yield head;
    for (let chunk = await next(); chunk !== undefined; chunk = await next()) yield chunk;
  }
  return [head, all()];
}

async function* completeLines(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  let partial: Buffer[] = [];
  for await (const chunk of chunks) {
    const end = Math.max(chunk.lastIndexOf(10), chunk.lastIndexOf(13)) + 1;
    if (end > 0) {
      yield Buffer.concat([...partial, chunk.subarray(0, end)]);
      partial = [];
    }
    partial.push(chunk.subarray(end));
  }
  yield Buffer.concat(partial);
}

export interface Line {
  /** The 1-based line number. */
  readonly line: number;
  readonly text: string;
}

/** Splits text at \n, \r\n and \r only. Since Node 24, `readline` also splits at U+2028, which JSON strings may contain. */
export async function* linesOf(pieces: AsyncIterable<string>): AsyncGenerator<Line, void, undefined> {
  let line = 0;
  let partial: string[] = [];
  // A CRLF may be split between two chunks.
  let afterCr = false;
  for await (const piece of pieces) {
    if (piece === '') continue;
    const lines = (afterCr && piece.startsWith('\n') ? piece.slice(1) : piece).split(/\r\n|\r|\n/);
    afterCr = piece.endsWith('\r');
    const last = lines.pop() ?? '';
    for (const text of lines) {
      yield { line: ++line, text: partial.join('') + text };
      partial = [];
    }
    partial.push(last);
  }
  yield { line: line + 1, text: partial.join('') };
}
