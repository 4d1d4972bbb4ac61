/**
 * Reads a trace with one key per line. The file may be compressed with gzip, have a byte order mark of UTF-8 or UTF-16,
 * and end its lines with LF, CRLF or CR. Blank lines, and blanks around a key, are ignored. Keys are numbered in the order
 * of their first use, so their length does not affect the result.
 */
import { createReadStream } from 'node:fs';
import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import type { Workload } from './trace.js';

/** Real traces reuse keys within a few requests, so their rounds are short. */
const ROUND_KEYS = 64;
const MAX_LINE_LENGTH = 1024 ** 2;
const HEAD_BYTES = 3;
const GZIP_MAGIC = '1f8b';
const UTF_8_MARK = 'efbbbf';
const UTF_16_MARKS: Readonly<Record<string, string>> = { fffe: 'utf-16le', feff: 'utf-16be' };

export interface TraceFile extends Workload {
  readonly distinctKeys: number;
}

/** Reads at most `maxReads` requests. Rejects if the file is unreadable, is not text, or has no key. */
export async function readTraceFile(path: string, maxReads = Infinity): Promise<TraceFile> {
  const numbers = new Map<string, number>();
  const keys: number[] = [];
  for await (const lines of linesOf(textOf(path))) {
    for (const line of lines) {
      const key = line.replace(/^[ \t]+|[ \t]+$/g, '');
      if (key === '' || keys.length >= maxReads) continue;
      const number = numbers.get(key) ?? numbers.size;
      numbers.set(key, number);
      keys.push(number);
    }
    if (keys.length >= maxReads) break;
  }
  if (keys.length === 0) throw new Error('it has no keys');
  const distinctKeys = numbers.size;
  return {
    distinctKeys,
    reads: keys.length,
    roundKeys: ROUND_KEYS,
    measuredShare: 1,
    // The trace's past is unknown, so a cache starts full of keys that are never requested.
    recentKeys: (count) => Int32Array.from({ length: count }, (_, i) => distinctKeys + i),
    requests: () => {
      let next = 0;
      return () => keys[next++] ?? 0;
    },
  };
}

async function* linesOf(texts: AsyncIterable<string>): AsyncGenerator<readonly string[]> {
  let rest = '';
  for await (const text of texts) {
    if (text.includes('\0') || rest.length > MAX_LINE_LENGTH) throw new Error('it is not text with one key per line');
    const lines = (rest + text).split(/[\r\n]+/);
    rest = lines.pop() ?? '';
    yield lines;
  }
  yield [rest];
}

async function* textOf(path: string): AsyncGenerator<string> {
  const file = await peek(createReadStream(path));
  const { head, chunks } = file.head.startsWith(GZIP_MAGIC) ? await peek(decompress(file.chunks)) : file;
  const encoding = UTF_16_MARKS[head.slice(0, 4)];
  const decoder = encoding === undefined ? undefined : new TextDecoder(encoding);
  let start = head === UTF_8_MARK ? HEAD_BYTES : 0;
  for await (const chunk of chunks) {
    // Latin-1 keeps the keys of any other encoding apart.
    yield decoder?.decode(chunk, { stream: true }) ?? chunk.toString('latin1', start);
    start = 0;
  }
}

function decompress(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  // An error destroys the returned stream, whose reader then throws it.
  return pipeline(chunks, createGunzip(), () => undefined);
}

/** Returns the first bytes in hexadecimal, and all the chunks. It does not seek, so the source may be a pipe. */
async function peek(source: AsyncIterable<Buffer>): Promise<{ head: string; chunks: AsyncIterable<Buffer> }> {
  const iterator = source[Symbol.asyncIterator]();
  let first = Buffer.alloc(0);
  while (first.length < HEAD_BYTES) {
    const next = await iterator.next();
    if (next.done === true) break;
    first = Buffer.concat([first, next.value]);
  }
  async function* chunks(): AsyncGenerator<Buffer> {
    try {
      yield first;
      yield* { [Symbol.asyncIterator]: () => iterator };
    } finally {
      await iterator.return?.();
    }
  }
  return { head: first.toString('hex', 0, HEAD_BYTES), chunks: chunks() };
}
