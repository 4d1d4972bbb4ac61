/**
 * Records of what `memcached-tool HOST:PORT dump` writes: commands of memcached's protocol, each with its value behind it.
 *
 *   add fruit 0 1893456000 6\r\n
 *   cherry\r\n
 */
import { locate, malformed, type Tell } from './fields.js';
import { type KvRecord, recordOf } from './record.js';

const COMMAND = /^add (\S+) \d+ (-?\d+) (\d+)\r?\n$/;
const TITLE = 'Dumping memcache contents';

/** A key has at most 250 bytes, a number 20. */
const MAX_LINE_BYTES = 512;

/** Longer ones are seconds since 1970 in this protocol. */
const MAX_SECONDS_LEFT = 30 * 86_400;

/** @param head the first bytes of a file */
export function isMemcachedDump(head: Buffer): boolean {
  const [first = '', second = ''] = head.toString('latin1').split(/(?<=\n)/, 2);
  return COMMAND.test(first.startsWith(TITLE) ? second : first);
}

/** @param name of the file, for messages. @param nowMs since 1970 */
export async function* readMemcached(
  name: string,
  chunks: AsyncIterable<Buffer>,
  nowMs: number,
  tell: Tell,
): AsyncGenerator<KvRecord, void, undefined> {
  const bytes = new ByteReader(chunks);
  let ended = 0;
  let number = 0;
  for (let line = await bytes.line(); line !== ''; line = await bytes.line()) {
    number++;
    if (line.startsWith(TITLE) || line.trim() === '') continue;
    const [, key, endsAt, length] = COMMAND.exec(line) ?? [];
    if (key === undefined)
      throw malformed(name, number, 'expected `add KEY FLAGS TIME BYTES`, as memcached-tool writes it');
    const value = await bytes.take(Number(length));
    const end = await bytes.line();
    if (value === undefined || end.trim() !== '') {
      throw malformed(name, number, `the value of ${key} is truncated, or longer than ${length} bytes`);
    }
    const seconds = Number(endsAt);
    const leftMs = seconds > MAX_SECONDS_LEFT ? seconds * 1000 - nowMs : seconds * 1000;
    if (seconds !== 0 && leftMs < 1) ended++;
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
  if (ended > 0) tell(`${ended} expired ${ended === 1 ? 'key' : 'keys'} skipped`);
}

class ByteReader {
  private rest = Buffer.alloc(0);
  private readonly chunks: AsyncIterator<Buffer>;

  constructor(chunks: AsyncIterable<Buffer>) {
    this.chunks = chunks[Symbol.asyncIterator]();
  }

  /** With its end, one character a byte; empty at the end of the file, cut off where it is longer than any that is right. */
  async line(): Promise<string> {
    while (!this.rest.subarray(0, MAX_LINE_BYTES).includes(10) && this.rest.length < MAX_LINE_BYTES) {
      if (!(await this.more())) break;
    }
    const end = this.rest.subarray(0, MAX_LINE_BYTES).indexOf(10);
    return this.cut(end === -1 ? Math.min(this.rest.length, MAX_LINE_BYTES) : end + 1).toString('latin1');
  }

  /** Undefined where the file has no more so many. */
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
