/**
 * A write that answers with the value that it replaces, ends or gives a lifetime is decided in one turn, as every request is. Most of its work is to copy
 * that value: a large one is copied in the turns before. If it changes meanwhile, the decision copies the new one itself.
 */
import type { PendingRequest } from '../../data/pending-request.js';
import type { PieceSizes } from '../../data/piece-sizes.js';
import type { LedPartition } from '../replica.js';
import type { KeyedRequest } from './decisions.js';

/** Pieces that are copied in a turn. */
const PIECES_A_TURN = 16;

interface Copy {
  readonly version: number;
  readonly bytes: Uint8Array;
  copiedBytes: number;
}

export class OldValues {
  private readonly primary: LedPartition;
  private readonly sizes: PieceSizes;
  private readonly attemptLater: (pending: PendingRequest) => void;
  private readonly copies = new WeakMap<PendingRequest, Copy>();

  constructor(primary: LedPartition, sizes: PieceSizes, attemptLater: (pending: PendingRequest) => void) {
    this.primary = primary;
    this.sizes = sizes;
    this.attemptLater = attemptLater;
  }

  /**
   * Goes on with the copy, of a value whose segments are at hand. Once it is whole: the value that the key has now. `under way`: the request is attempted
   * again. Undefined: it needs none, or has to do without.
   */
  of(pending: PendingRequest, request: KeyedRequest, nowMs: number): Uint8Array | 'under way' | undefined {
    const wantsOld = request.type === 'expire' ? request.returnValue : 'returnOld' in request && request.returnOld;
    if (wantsOld !== true) return undefined;
    const { store } = this.primary;
    if (store.lookUp(request.key, nowMs) !== 'hit' || store.entry.isHash) return undefined;
    const { valueBytes, version } = store.entry;
    if (valueBytes <= this.sizes.largeValueBytes) return undefined;
    const copy = this.copies.get(pending) ?? { version, bytes: new Uint8Array(valueBytes), copiedBytes: 0 };
    if (copy.version !== version) return undefined;
    const { bytes, copiedBytes: from } = copy;
    if (from === valueBytes) return bytes;
    copy.copiedBytes = Math.min(valueBytes, from + PIECES_A_TURN * this.sizes.pieceBytes);
    store.entry.part(from, copy.copiedBytes, bytes.subarray(from, copy.copiedBytes));
    this.copies.set(pending, copy);
    this.attemptLater(pending);
    return 'under way';
  }
}
