/**
 * Copies large old values ahead of the write that returns them. Like every request, a write that returns the value that
 * it replaces, deletes or gives a TTL executes within one event-loop iteration. Most of its work is copying that value,
 * so a large one is copied in the preceding iterations. If the value changes meanwhile, the write copies the new one
 * itself.
 */
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { PieceSizes } from '../../data/piece-sizes.js';
import type { KeyedRequest } from './decisions.js';

/** The number of pieces copied per event-loop iteration. */
const PIECES_PER_ITERATION = 16;

interface Copy {
  readonly version: number;
  readonly bytes: Uint8Array;
  copiedBytes: number;
}

export class OldValues {
  private readonly primary: PrimaryPartition;
  private readonly sizes: PieceSizes;
  private readonly attemptLater: (pending: PendingRequest) => void;
  private readonly copies = new WeakMap<PendingRequest, Copy>();

  constructor(primary: PrimaryPartition, sizes: PieceSizes, attemptLater: (pending: PendingRequest) => void) {
    this.primary = primary;
    this.sizes = sizes;
    this.attemptLater = attemptLater;
  }

  /**
   * Continues copying a value whose records are local. Returns the key's current value once the copy is complete,
   * `in progress` if the request will be attempted again, and undefined if it needs no copy or must do without one.
   */
  of(pending: PendingRequest, request: KeyedRequest, nowMs: number): Uint8Array | 'in progress' | undefined {
    const wantsOld = request.type === 'expire' ? request.returnValue : 'returnOld' in request && request.returnOld;
    if (wantsOld !== true) return undefined;
    const { store } = this.primary;
    if (store.lookUp(request.key, nowMs) !== 'hit' || !store.entry.isString) return undefined;
    const { valueBytes, version } = store.entry;
    if (valueBytes <= this.sizes.largeValueBytes || store.entry.isLongString) return undefined;
    const copy = this.copies.get(pending) ?? { version, bytes: new Uint8Array(valueBytes), copiedBytes: 0 };
    if (copy.version !== version) return undefined;
    const { bytes, copiedBytes: from } = copy;
    if (from === valueBytes) return bytes;
    copy.copiedBytes = Math.min(valueBytes, from + PIECES_PER_ITERATION * this.sizes.pieceBytes);
    store.entry.part(from, copy.copiedBytes, bytes.subarray(from, copy.copiedBytes));
    this.copies.set(pending, copy);
    this.attemptLater(pending);
    return 'in progress';
  }
}
