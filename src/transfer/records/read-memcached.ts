/**
 * Reads records from the output of `memcached-tool HOST:PORT dump`, which consists of memcached protocol commands, each
 * followed by its value:
 *
 *   add fruit 0 1893456000 6\r\n
 *   cherry\r\n
 */
import { locate, malformed, type OnNote } from './fields.js';
import { type KvRecord, recordOf } from './record.js';

const COMMAND = /^add (\S+) \d+ (-?\d+) (\d+)\r?\n$/;
const TITLE = 'Dumping memcache contents';

/** A key has at most 250 bytes, and a number at most 20. */
const MAX_LINE_BYTES = 512;

/** In this protocol, larger expiry values are seconds since the Unix epoch. */
const MAX_RELATIVE_SECONDS = 30 * 86_400;

/** @param head The first bytes of the file. */
export function isMemcachedDump(head: Buffer): boolean {
  const [first = '', second = ''] = head.toString('latin1').split(/(?<=\n)/, 2);
  return COMMAND.test(first.startsWith(TITLE) ? second : first);
}

/**
 * @param name The file name, for messages.
 * @param nowMs The current time in ms since the Unix epoch.
 */
export async function* readMemcached(
  name: string,
  chunks: AsyncIterable<Buffer>,
  nowMs: number,
  onNote: OnNote,
): AsyncGenerator<KvRecord, void, undefined> {
  const bytes = new ByteReader(chunks);
  let expired = 0;
  let number = 0;
  for (let line = await bytes.line(); line !== ''; line = await bytes.line()) {
    number++;
    if (line.startsWith(TITLE) || line.trim() === '') continue;
    const [, key, expiresAt, length] = COMMAND.exec(line) ?? [];
    if (key === undefined)
      throw malformed(name, number, 'expected `add KEY FLAGS TIME BYTES`, as memcached-tool writes it');
    const value = await bytes.take(Number(length));
    const end = await bytes.line();
    if (value === undefined || end.trim() !== '') {
      throw malformed(name, number, `the value of ${key} is truncated, or longer than ${length} bytes`);
    }
    const seconds = Number(expiresAt);
    const leftMs = seconds > MAX_RELATIVE_SECONDS ? seconds * 1000 - nowMs : seconds * 1000;
    if (seconds !== 0 && leftMs < 1) expired++;
    else {
      const record = {
        keyBase64: Buffer.from(key, 'latin1').toString('base64'),
        valueBase64: value.toString('base64'),
      };
      yield locate(name, number, () => recordOf({ ...record, ttlMs: seconds === 0 ? undefined : leftMs }));
    }
    for (const byte of value) if (byte === 10) number++;
    number++;
  }
  if (expired > 0) onNote(`${expired} expired ${expired === 1 ? 'key' : 'keys'} skipped`);
}

class ByteReader {
  private rest = Buffer.alloc(0);
  private readonly chunks: AsyncIterator<Buffer>;

  constructor(chunks: AsyncIterable<Buffer>) {
    this.chunks = chunks[Symbol.asyncIterator]();
  }

  /**
   * Returns the next line with its terminator, one character per byte. It is empty at the end of the file, and
   * truncated if longer than any valid line.
   */
  async line(): Promise<string> {
    while (!this.rest.subarray(0, MAX_LINE_BYTES).includes(10) && this.rest.length < MAX_LINE_BYTES) {
      if (!(await this.more())) break;
    }
    const end = this.rest.subarray(0, MAX_LINE_BYTES).indexOf(10);
    return this.cut(end === -1 ? Math.min(this.rest.length, MAX_LINE_BYTES) : end + 1).toString('latin1');
  }

  /** Returns undefined if fewer than `length` bytes remain. */
  async take(length: number): Promise<Buffer | undefined> {
    while (this.rest.length < length) if (!(await this.more())) return undefined;
    return this.cut(length);
  }

  private cut(length: number): Buffer {
    const bytes = this.rest.subarray(0, length);
    this.rest = this.rest.subarray(length);
    return bytes;
  }

  private async more(): Promise<boolean> {
    const next = await this.chunks.next();
    if (next.done === true) return false;
    this.rest = Buffer.concat([this.rest, next.value]);
    return true;
  }
}
