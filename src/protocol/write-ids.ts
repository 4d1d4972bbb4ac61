/** Issues and encodes the IDs of writes (docs/internals/exactly-once.md). */
import { type ByteReader, MalformedBytes } from '../base/byte-reader.js';
import type { ByteWriter } from '../base/byte-writer.js';

const ACTIONS = ['execute', 'resolve', 'release'] as const;

export interface WriteId {
  readonly stream: number;
  readonly sequence: number;
  /** The issuer needs no record of the stream below this sequence number. */
  readonly acknowledged: number;
  /** `execute` for the write itself. The other actions concern its record, and their request only supplies a key. */
  readonly action: (typeof ACTIONS)[number];
}

export function encodeWriteId(writer: ByteWriter, { action, stream, sequence, acknowledged }: WriteId): ByteWriter {
  return writer
    .uint8(action === 'execute' ? 0 : ACTIONS.indexOf(action))
    .varint(stream)
    .varint(sequence)
    .varint(acknowledged);
}

/** @throws MalformedBytes */
export function decodeWriteId(reader: ByteReader): WriteId {
  const action = ACTIONS[reader.uint8()];
  if (action === undefined) throw new MalformedBytes('a write ID has an unknown action');
  return { stream: reader.varint(), sequence: reader.varint(), acknowledged: reader.varint(), action };
}

/** An issuer draws its first stream number at random from this many. */
export const STREAM_NUMBERS = 2 ** 48 - 1;

/** The most unacknowledged IDs of one stream. */
const WINDOW = 256;
/** By how much the clock of a primary may run faster than that of an issuer. */
const MAX_CLOCK_RATIO = 1.5;

class Stream {
  readonly number: number;
  next = 0;
  /** All lower sequence numbers are finished. */
  lowest = 0;
  private readonly isOpen = new Uint8Array(WINDOW);

  constructor(number: number) {
    this.number = number;
  }

  take(): WriteId {
    this.isOpen[this.next % WINDOW] = 1;
    return { stream: this.number, sequence: this.next++, acknowledged: this.lowest, action: 'execute' };
  }

  finish(sequence: number): void {
    if (sequence >= this.lowest) this.isOpen[sequence % WINDOW] = 0;
    while (this.lowest < this.next && this.isOpen[this.lowest % WINDOW] === 0) this.lowest++;
  }
}

/** One attempt of a write, as its sender knows it. Times are passed from both the monotonic and the wall clock. */
export class WriteAttempt {
  readonly id: WriteId;
  /** The encoded reply, if the issuer has executed the write itself and left the reply out of its record (I152). */
  keptReply: Uint8Array | undefined = undefined;
  private readonly sentAtMs: number;
  private readonly sentAtWallMs: number;
  private readonly stream: Stream | undefined;

  /** @param stream Omitted for an ID of another issuer. */
  constructor(id: WriteId, nowMs: number, wallMs: number, stream?: Stream) {
    this.id = id;
    this.sentAtMs = nowMs;
    this.sentAtWallMs = wallMs;
    this.stream = stream;
  }

  get isOwn(): boolean {
    return this.stream !== undefined;
  }

  /** Returns whether a table that has been complete for this long would have its record (I85). */
  isCoveredBy(completeForMs: number, nowMs: number, wallMs: number): boolean {
    // The monotonic clock stands still while a machine is suspended.
    return MAX_CLOCK_RATIO * Math.max(nowMs - this.sentAtMs, wallMs - this.sentAtWallMs) < completeForMs;
  }

  /** Lets later IDs acknowledge its record. Idempotent. */
  finish(): void {
    this.stream?.finish(this.id.sequence);
  }
}

export class WriteIds {
  private nextStream: number;
  /** The streams of each log. The first is in use. */
  private readonly streams = new Map<number, Stream[]>();

  constructor(firstStream: number) {
    this.nextStream = firstStream;
  }

  /** @param log Any number that distinguishes the logs. A wrong one only delays acknowledgements. */
  issue(log: number, nowMs: number, wallMs: number): WriteAttempt {
    let stream = this.streams.get(log)?.[0];
    if (stream === undefined || stream.next - stream.lowest === WINDOW) stream = this.switchStream(log);
    return new WriteAttempt(stream.take(), nowMs, wallMs, stream);
  }

  /** Prefers a finished stream to a new one, because its next ID acknowledges all its records. */
  private switchStream(log: number): Stream {
    const streams = this.streams.get(log) ?? [];
    const stream = streams.findLast(({ next, lowest }) => next === lowest) ?? new Stream(this.nextStream++);
    this.streams.set(log, [stream, ...streams.filter((other) => other !== stream)]);
    return stream;
  }
}
