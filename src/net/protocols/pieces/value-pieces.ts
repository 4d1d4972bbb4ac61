/**
 * Transfers large values on a Session or a link, at either end: it splits outgoing values into pieces and reassembles incoming
 * ones.
 *
 * A value is announced with its request or reply, and sent once the other end has granted it. The values in flight are
 * sent piece by piece, round-robin. The other end grants only what it has memory for. A large value therefore blocks
 * neither small requests nor other large values.
 */
import type { BufferPool } from '../../../base/buffer-pool.js';
import { concatBytes } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { UndecodableValue } from '../../../core/compression/undecodable-value.js';
import { copyParts, isScattered } from '../../../protocol/pinned-values.js';
import { bytesOf, type PinnedValue } from '../../../protocol/replies.js';

/** A value is released if its client has not received it this long after the request's deadline. */
export const DOWNLOAD_GRACE_MS = 1_000;
const MIN_PIECE_BYTES = LIMITS.valuePieceBytes / 2;

interface Outgoing {
  readonly value: PinnedValue;
  /** The part to continue with, and how much of it has been sent. */
  part: number;
  at: number;
  /** The bytes of that part, once it has been started. */
  bytes?: Uint8Array | undefined;
}

export interface OutgoingPiece {
  readonly id: number;
  /** The start of the target, if there is one. Otherwise a view into the value, or a copy of several small parts. */
  readonly data: Uint8Array;
  readonly isLast: boolean;
}

export interface TakenPiece extends OutgoingPiece {
  /** Whether `data` may be a view, which is valid only until the value is dropped. */
  readonly isBorrowed: boolean;
}

/** Returns the next bytes of the current part, and moves on. */
function takeBytes(outgoing: Outgoing, maxBytes: number): Uint8Array {
  const part = (outgoing.bytes ??= bytesOf(outgoing.value.parts[outgoing.part] ?? new Uint8Array()));
  const data = part.subarray(outgoing.at, outgoing.at + maxBytes);
  outgoing.at += data.length;
  if (outgoing.at === part.length) {
    outgoing.part++;
    outgoing.at = 0;
    outgoing.bytes = undefined;
  }
  return data;
}

/** Returns the next piece, without a copy if it lies within one part. */
function takeView(outgoing: Outgoing): Uint8Array {
  const head = takeBytes(outgoing, LIMITS.valuePieceBytes);
  const slices = [head];
  // A collection has a part for each bucket, and a message for each would take far longer than copying them.
  for (let bytes = head.length; bytes < MIN_PIECE_BYTES && outgoing.part < outgoing.value.parts.length;) {
    const slice = takeBytes(outgoing, LIMITS.valuePieceBytes - bytes);
    slices.push(slice);
    bytes += slice.length;
  }
  return slices.length === 1 ? head : concatBytes(slices);
}

/** Copies or decompresses the next piece into `target`. It splits only parts that are longer than that. */
function takeInto(outgoing: Outgoing, target: Uint8Array): Uint8Array {
  const { parts } = outgoing.value;
  let bytes = 0;
  for (let part = parts[outgoing.part]; part !== undefined && bytes < target.length; part = parts[outgoing.part]) {
    if (part.length > target.length) part = takeBytes(outgoing, target.length - bytes);
    else if (bytes + part.length > target.length) break;
    else outgoing.part++;
    copyParts(target, bytes, [part]);
    bytes += part.length;
  }
  return target.subarray(0, bytes);
}

export class OutgoingValues {
  /** The total size of the pieces so far. Callers only read it. */
  takenBytes = 0;
  private readonly announced = new Map<number, PinnedValue>();
  /** The granted values in the order in which they are served. */
  private readonly granted = new Map<number, Outgoing>();
  /** The values whose pieces have all been handed out but may not have been copied yet. */
  private readonly sent = new Map<number, PinnedValue>();

  get count(): number {
    return this.announced.size + this.granted.size + this.sent.size;
  }

  get hasGranted(): boolean {
    return this.granted.size > 0;
  }

  /** Returns the values that still have pieces to send, by id. */
  unsent(): readonly (readonly [number, PinnedValue])[] {
    return [...Array.from(this.granted, ([id, { value }]) => [id, value] as const), ...this.announced];
  }

  /** Takes ownership of `value`, which must have at least one byte and is released by `drop`. */
  announce(id: number, value: PinnedValue): void {
    // A collection may have buckets without fields, and no piece is empty.
    const parts = value.parts.filter(({ length }) => length > 0);
    this.announced.set(id, { ...value, parts, release: () => value.release() });
  }

  /** Records the other end's grant. Has no effect on a dropped value. */
  grant(id: number): void {
    const value = this.announced.get(id);
    if (value === undefined) return;
    this.announced.delete(id);
    this.granted.set(id, { value, part: 0, at: 0 });
  }

  /** Releases a value, whether or not it was sent. */
  drop(id: number): void {
    const value = this.announced.get(id) ?? this.granted.get(id)?.value ?? this.sent.get(id);
    this.announced.delete(id);
    this.granted.delete(id);
    this.sent.delete(id);
    value?.release();
  }

  dropAll(): void {
    for (const id of [...this.announced.keys(), ...this.granted.keys(), ...this.sent.keys()]) this.drop(id);
  }

  /**
   * Returns the next piece to send, or undefined if there is none.
   * @param onUndecodable Called for a stored value that cannot be sent, which has been dropped.
   * @param target Receives a copy of the piece. All targets must have the same length.
   */
  next(onUndecodable?: (id: number, error: UndecodableValue) => void, target?: Uint8Array): TakenPiece | undefined {
    for (const [id, outgoing] of this.granted) {
      try {
        return this.takePiece(id, outgoing, target);
      } catch (error) {
        if (!(error instanceof UndecodableValue) || onUndecodable === undefined) throw error;
        this.drop(id);
        onUndecodable(id, error);
      }
    }
    return undefined;
  }

  private takePiece(id: number, outgoing: Outgoing, target: Uint8Array | undefined): TakenPiece {
    const { parts } = outgoing.value;
    // A stalled receiver must not keep all segments of a scattered value for one piece.
    const isBorrowed = target === undefined && !isScattered(outgoing.value);
    const data = isBorrowed ? takeView(outgoing) : takeInto(outgoing, target ?? new Uint8Array(LIMITS.valuePieceBytes));
    this.takenBytes += data.length;
    this.granted.delete(id);
    const isLast = outgoing.part >= parts.length;
    if (isLast) this.sent.set(id, outgoing.value);
    else this.granted.set(id, outgoing);
    return { id, data, isLast, isBorrowed };
  }
}

interface Incoming {
  readonly value: Uint8Array;
  received: number;
}

export class IncomingValues {
  private readonly values = new Map<number, Incoming>();

  /** Allocates or borrows the memory for a value of `bytes` bytes. */
  expect(id: number, bytes: number, buffers?: BufferPool): void {
    this.values.set(id, { value: buffers?.take(bytes) ?? new Uint8Array(bytes), received: 0 });
  }

  drop(id: number): void {
    this.values.delete(id);
  }

  dropAll(): void {
    this.values.clear();
  }

  /**
   * Copies `data` into the value. Pieces of a dropped value are ignored.
   * @returns The complete value, which the caller then owns, after its last piece.
   * @throws DcacheError with INVALID_ARGUMENT if more bytes arrive than were announced.
   */
  add(id: number, data: Uint8Array): Uint8Array | undefined {
    const incoming = this.values.get(id);
    if (incoming === undefined) return undefined;
    const { value, received } = incoming;
    if (data.length === 0 || received + data.length > value.length) {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `a chunk of ${data.length} bytes does not fit: ${received} of the ${value.length} announced bytes have arrived`,
      );
    }
    value.set(data, received);
    incoming.received += data.length;
    if (incoming.received < value.length) return undefined;
    this.values.delete(id);
    return value;
  }
}
