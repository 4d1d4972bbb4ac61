/**
 * Queues large values on the leader and uploads them one at a time. Each value is proposed piece by piece, up to the
 * in-flight limit, followed by the write that makes it visible (store/log/logged-writes.ts). Nothing has happened until
 * that write is proposed, so an upload abandoned for any reason is definitely not applied; the store is told to drop
 * its pieces. For a write with large collection elements, the pieces are those of the whole encoded write.
 */
import { assertNever } from '../../base/assert.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { writesLargeElements } from '../../protocol/atomic-limit.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import { WRITE_OVERHEAD_BYTES } from '../../core/store/log/write-batch.js';
import { encodeWrite } from '../../core/store/operations/commands.js';
import type { WriteRequest } from '../../protocol/requests.js';
import type { PendingRequest } from '../data/pending-request.js';
import type { PieceSizes } from '../data/piece-sizes.js';

export type PendingLarge = PendingRequest<WriteRequest>;

/** Returns a piece of the key's value as packed blocks, or undefined if it is logged unchanged. */
export type PackPiece = (key: Uint8Array, piece: Uint8Array) => Uint8Array | undefined;

export interface Upload {
  readonly number: number;
  readonly pending: PendingLarge;
  /** Whether all other writes wait for it, so that none of them can invalidate its condition. */
  readonly isSoleMember: boolean;
  /** What is uploaded, once the upload has begun. */
  content?: Uint8Array;
  /** The bytes proposed so far. */
  proposedBytes: number;
  /** The bytes proposed but not yet applied. */
  inFlightBytes: number;
}

export type UploadStep =
  | {
      readonly type: 'piece';
      readonly upload: Upload;
      readonly at: number;
      readonly bytes: number;
      readonly write: LoggedWrite;
    }
  | { readonly type: 'finish'; readonly upload: Upload; readonly write: LoggedWrite }
  | { readonly type: 'drop'; readonly number: number; readonly write: LoggedWrite };

export class UploadQueue {
  private readonly sizes: PieceSizes;
  private readonly allowsWrites: () => boolean;
  private readonly pack: PackPiece | undefined;
  private uploads: Upload[] = [];
  /** The numbers of abandoned uploads whose pieces are still in the store. */
  private dropped: number[] = [];
  private nextNumber = 1;

  /** @param allowsWrites Returns whether all nodes apply uploaded writes. */
  constructor(sizes: PieceSizes, allowsWrites: () => boolean, pack?: PackPiece) {
    this.pack = pack;
    this.allowsWrites = allowsWrites;
    this.sizes = sizes;
  }

  /** Queues the write if it is large, and returns whether it did. */
  maybeAdd(pending: PendingLarge, isSoleMember = false): boolean {
    const { request } = pending;
    const isLarge =
      request.type === 'set' || request.type === 'append'
        ? request.value.length > this.sizes.largeValueBytes
        : pending.bytes > LIMITS.maxTransactionBytes && mayBeUploaded(request) && this.allowsWrites();
    if (!isLarge) return false;
    this.uploads.push({ number: this.nextNumber++, pending, isSoleMember, proposedBytes: 0, inFlightBytes: 0 });
    return true;
  }

  get hasExclusive(): boolean {
    return this.uploads.some(({ isSoleMember, pending }) => isSoleMember && !pending.settled);
  }

  /** The upload that `next` works on. */
  get first(): Upload | undefined {
    return this.uploads[0];
  }

  get isEmpty(): boolean {
    return this.uploads.length + this.dropped.length === 0;
  }

  /**
   * Takes back all unfinished uploads when this node loses leadership. Their pieces in the log are discarded when the
   * term ends.
   */
  takeAll(): PendingLarge[] {
    this.dropped = [];
    return this.uploads.splice(0).map(({ pending }) => pending);
  }

  /** Returns the next step to propose, or undefined while enough is in flight. */
  next(): UploadStep | undefined {
    const dropped = this.dropped.shift();
    if (dropped !== undefined) return { type: 'drop', number: dropped, write: { type: 'drop', upload: dropped } };
    const [upload] = this.uploads;
    if (upload === undefined) return undefined;
    if (upload.pending.settled) {
      this.abandon(upload);
      return this.next();
    }
    const { number, pending, proposedBytes } = upload;
    const { request } = pending;
    const isValue = request.type === 'set' || request.type === 'append';
    const content = (upload.content ??= isValue ? request.value : encoded(pending));
    if (proposedBytes === content.length) {
      // A piece that the log does not take has to be proposed again before the end.
      if (upload.inFlightBytes > 0) return undefined;
      this.uploads.shift();
      if (!isValue) return { type: 'finish', upload, write: { type: 'execute', upload: number } };
      const write = { ...request, value: EMPTY_BYTES };
      return { type: 'finish', upload, write: { type: 'finish', upload: number, totalBytes: proposedBytes, write } };
    }
    const bytes = content.subarray(proposedBytes, proposedBytes + this.sizes.pieceBytes);
    if (upload.inFlightBytes + bytes.length > this.sizes.maxInFlightBytes) return undefined;
    upload.proposedBytes += bytes.length;
    upload.inFlightBytes += bytes.length;
    const key = isValue ? request.key : EMPTY_BYTES;
    const packed = request.type === 'set' ? this.pack?.(key, bytes) : undefined;
    const write = {
      type: 'piece',
      upload: number,
      key,
      totalBytes: content.length,
      at: proposedBytes,
      ...(packed === undefined ? { bytes } : ({ bytes: packed, isCompressed: true } as const)),
    } as const;
    return { type: 'piece', upload, at: proposedBytes, bytes: bytes.length, write };
  }

  onApplied(upload: Upload, bytes: number): void {
    upload.inFlightBytes -= bytes;
  }

  /**
   * Requeues a step that the log cannot accept for now. Later pieces that were already proposed may be proposed twice;
   * the store accepts each once, in order.
   */
  onBlocked(step: UploadStep): void {
    switch (step.type) {
      case 'piece':
        step.upload.inFlightBytes -= step.bytes;
        step.upload.proposedBytes = Math.min(step.upload.proposedBytes, step.at);
        return;
      case 'finish':
        this.uploads.unshift(step.upload);
        return;
      case 'drop':
        this.dropped.push(step.number);
        return;
      default:
        assertNever(step, 'upload step');
    }
  }

  /**
   * Handles a step that the log refused from this node, which may nevertheless continue in its term.
   * @returns The requests to reroute.
   */
  onRefused(step: UploadStep): readonly PendingLarge[] {
    switch (step.type) {
      case 'piece':
        return this.abandon(step.upload) ? [step.upload.pending] : [];
      case 'finish':
        this.dropped.push(step.upload.number);
        return [step.upload.pending];
      case 'drop':
        this.dropped.push(step.number);
        return [];
      default:
        return assertNever(step, 'upload step');
    }
  }

  /**
   * Abandons an upload.
   * @returns Whether it was still queued.
   */
  abandon(upload: Upload): boolean {
    const at = this.uploads.indexOf(upload);
    if (at < 0) return false;
    this.uploads.splice(at, 1);
    if (upload.proposedBytes > 0) this.dropped.push(upload.number);
    return true;
  }
}

/** A write that depends on a noted miss is decided when it is proposed, so it cannot be uploaded. */
function mayBeUploaded(request: WriteRequest): boolean {
  if (request.type !== 'transaction') return request.type === 'change-hash';
  const { requests } = request;
  const hasMiss = requests.some(
    (part) => part.type === 'set' && part.condition.type === 'absent' && part.condition.miss !== undefined,
  );
  return !hasMiss && writesLargeElements(requests);
}

function encoded({ request, bytes }: PendingLarge): Uint8Array {
  const writer = new ByteWriter(bytes + WRITE_OVERHEAD_BYTES);
  encodeWrite(writer, request);
  return writer.finishView();
}
