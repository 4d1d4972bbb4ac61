/** Writes a reply whose first byte, its *opening*, has been sent before the reply was known (I68 j). */
import type { PinnedValue } from '../../protocol/replies.js';
import { type ReplySink, writeLine, writeReply } from './encode-reply.js';
import type { Protocol, Reply } from './replies.js';

/** Only an aggregate can still carry an error after its first byte. */
export type Opening = '*' | '~' | '%';

/** The reads that may be large, by the RESP3 type of all their replies but errors. */
const AGGREGATE_READS: readonly (readonly [Opening, string])[] = [
  ['*', 'exec keys sort_ro mget json.mget hmget hkeys hvals lrange smismember xrange xrevrange'],
  ['*', 'zrange zrevrange zrangebyscore zrevrangebyscore zrangebylex zrevrangebylex zunion zinter zdiff zmscore'],
  ['*', 'geopos geohash geosearch georadius_ro georadiusbymember_ro'],
  ['~', 'smembers sunion sinter sdiff'],
  ['%', 'hgetall'],
];

const OPENINGS: ReadonlyMap<string, Opening> = new Map(
  AGGREGATE_READS.flatMap(([opening, names]) => names.split(' ').map((name) => [name, opening] as const)),
);

/** Returns undefined if the type of the command's reply is not known in advance. */
export function openingOf(command: string, protocol: Protocol): Opening | undefined {
  const opening = OPENINGS.get(command);
  return opening !== undefined && protocol === 2 ? '*' : opening;
}

/** Writes the rest of the reply. An error becomes the only element of the aggregate, or the value of its only entry. */
export function writeOpenedReply(sink: ReplySink, reply: Reply, protocol: Protocol, opening: Opening): void {
  writeReply(new RestSink(sink, opening), reply, protocol);
}

class RestSink implements ReplySink {
  private readonly sink: ReplySink;
  /** Undefined once the first byte has been seen. */
  private opening: Opening | undefined;

  constructor(sink: ReplySink, opening: Opening) {
    this.sink = sink;
    this.opening = opening;
  }

  text(text: string): void {
    this.sink.text(text.length > 0 && this.isSent(text.charCodeAt(0)) ? text.slice(1) : text);
  }

  bytes(bytes: Uint8Array): void {
    this.sink.bytes(bytes.length > 0 && this.isSent(bytes[0]!) ? bytes.subarray(1) : bytes);
  }

  bulk(bytes: Uint8Array, from = 0, to = bytes.length): void {
    if (this.opening === undefined) this.sink.bulk(bytes, from, to);
    else writeLine(this, `$${to - from}\r\n`, bytes.subarray(from, to));
  }

  pinned(value: PinnedValue): void {
    this.sink.pinned(value);
  }

  /** Returns whether the next byte is the opening. If the reply begins otherwise, it completes the aggregate's header. */
  private isSent(byte: number): boolean {
    const { opening } = this;
    if (opening === undefined) return false;
    this.opening = undefined;
    if (byte === opening.charCodeAt(0)) return true;
    this.sink.text(opening === '%' ? '1\r\n+error\r\n' : '1\r\n');
    return false;
  }
}
