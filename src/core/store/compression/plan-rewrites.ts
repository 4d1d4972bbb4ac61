/** This module computes the stored forms that records should have now. It changes nothing. */
import { bytesEqual } from '../../../base/bytes.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { looksCompressible, MAX_RATIO } from '../../compression/compressibility.js';
import { unlessUndecodable } from '../../compression/undecodable-value.js';
import { findHead, KEY_POINTER } from '../collections/bucket-records.js';
import { Extents } from '../segments/extents.js';
import type { Location, SegmentLayout } from '../segments/layout.js';
import { mayHavePages } from '../segments/patches.js';
import { isNumbered, RECORD_BUCKET, RECORD_FRAGMENT, recordBytes, RecordView } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import {
  mayBeCompressed,
  minCompressedBucketBytes,
  type RecordCompression,
  type RewrittenRecord,
  type StoredForm,
} from './record-compression.js';

/** The memory of an index entry, which each new page adds. */
const INDEX_ENTRY_BYTES = 12;

/** Returns whether an uncompressed record is worth an attempt. The record need not have been verified. */
export function isCandidate(record: RecordView, layout: SegmentLayout): boolean {
  const { kind, number } = record;
  if (kind === RECORD_BUCKET && record.valueBytes < minCompressedBucketBytes(layout)) return false;
  const mayCompress = isNumbered(kind) ? number !== KEY_POINTER : mayBeCompressed(kind, number);
  return mayCompress && looksCompressible(record.bytes, record.keyEnd, record.valueEnd);
}

/** Reads the first record of the key that a readable record belongs to. Returns false if that key no longer exists. */
export function readKeyOf(store: SegmentStore, location: Location, record: RecordView, first: RecordView): boolean {
  const { partition } = store;
  const firstAt = isNumbered(record.kind) ? findHead(partition, record) : location;
  if (firstAt === 0 || !partition.isVerified(firstAt)) return false;
  partition.readAt(firstAt, first);
  return !partition.isFlushed(first) && (first.expiresAtMs === 0 || first.expiresAtMs > store.clockMs);
}

export class RewritePlanner {
  readonly rewrites: { readonly key: Uint8Array; readonly records: RewrittenRecord[] }[] = [];
  /** The uncompressed size of the keys and values that have been tried. */
  triedBytes = 0;
  /** Whether a record was left as it is for lack of headroom. */
  hasPostponed = false;
  private headroomBytes: number;
  private readonly store: SegmentStore;
  private readonly compression: RecordCompression;
  private readonly record = new RecordView();
  private readonly first = new RecordView();
  private triedAtLastRewrite = 0;

  constructor(store: SegmentStore, compression: RecordCompression, headroomBytes: number) {
    this.headroomBytes = headroomBytes;
    this.store = store;
    this.compression = compression;
  }

  /** Plans the rewrite of a readable record, unless it gains nothing or belongs to no key. */
  add(location: Location): void {
    const { record, first } = this;
    const { partition, limiter } = this.store;
    partition.readAt(location, record);
    if (!readKeyOf(this.store, location, record, first)) return;
    const isWanted = this.compression.isWantedFor(first.key());
    if (!isWanted && !record.isCompressed) return;
    // In ecc mode a node that is short of memory evicts rather than cleans the scattered dead bytes of a pass (I79).
    const mayEvict = limiter.usesNodeLimit && limiter.policy !== 'noeviction';
    if (record.isCompressed && mayEvict && this.headroomBytes === 0) return void (this.hasPostponed = true);
    const forms = this.formsOf(isWanted);
    const number = isNumbered(record.kind) ? record.number : undefined;
    if (forms !== undefined && this.tryTakeHeadroom(forms)) this.push(first.key(), { number, forms });
    this.triedBytes += record.contentBytes + first.keyEnd - first.keyStart;
  }

  /** Takes the growth of the record from the headroom, or returns false if there is too little (I79). */
  private tryTakeHeadroom([form]: readonly StoredForm[]): boolean {
    const growthBytes = Math.max(0, (form?.bytes.length ?? 0) - this.record.valueBytes);
    // The margin covers the headers of fragments, so that no rewrite is logged only to be refused.
    const fits = 2 * growthBytes <= this.headroomBytes;
    if (fits) this.headroomBytes -= growthBytes;
    else this.hasPostponed = true;
    return fits;
  }

  private formsOf(isWanted: boolean): readonly StoredForm[] | undefined {
    const { record, first } = this;
    const { partition } = this.store;
    const { layout } = partition.table;
    if (record.kind === RECORD_FRAGMENT && !record.isCompressed) {
      const extents = mayHavePages(layout, first) ? Extents.of(partition, first) : undefined;
      if (extents === undefined) return undefined;
      if (extents.undividedSpan(record.number) !== undefined) return this.divided(record.value());
    }
    const content = unlessUndecodable(() => partition.contents.copyOf(record));
    if (content === undefined) return undefined;
    if (record.kind === RECORD_FRAGMENT && content.length > layout.fragmentAboveBytes) {
      // A block stays compressed even if it now gains little, since growing would need headroom.
      const block = isWanted ? this.compression.blocks.compress(content, content.length) : undefined;
      return [{ bytes: block ?? content, isCompressed: block !== undefined }];
    }
    const form = this.formOf(content, isWanted);
    const fits = record.kind === RECORD_BUCKET || form.bytes.length <= layout.fragmentAboveBytes;
    if (form.isCompressed && fits) return [form];
    return record.isCompressed ? [{ bytes: content, isCompressed: false }] : undefined;
  }

  /** Returns the blocks of a fragment, or undefined if they would not be much smaller with their overhead. */
  private divided(content: Uint8Array): readonly StoredForm[] | undefined {
    const { keyStart, keyEnd, sizeBytes } = this.record;
    const forms = this.compression.blocks.blocksOf(this.first.key(), content);
    if (forms === undefined) return undefined;
    let bytes = 0;
    for (const form of forms)
      bytes += recordBytes(RECORD_FRAGMENT, keyEnd - keyStart, form.bytes.length, false) + INDEX_ENTRY_BYTES;
    if (bytes > sizeBytes * MAX_RATIO) return undefined;
    return forms.map((form) => (form.isCompressed ? form : { bytes: form.bytes.slice(), isCompressed: false }));
  }

  private formOf(content: Uint8Array, isWanted: boolean): StoredForm {
    const compressed = isWanted ? this.compression.compress(content) : undefined;
    return { bytes: compressed ?? content, isCompressed: compressed !== undefined };
  }

  private push(key: Uint8Array, record: RewrittenRecord): void {
    const last = this.rewrites.at(-1);
    const hasSpace = this.triedBytes - this.triedAtLastRewrite < THRESHOLDS.rewriteBytes;
    if (last !== undefined && hasSpace && bytesEqual(last.key, key)) {
      // Records whose tags collide are offered once for each of them.
      if (last.records.every(({ number }) => number !== record.number)) last.records.push(record);
      return;
    }
    this.rewrites.push({ key: key.slice(), records: [record] });
    this.triedAtLastRewrite = this.triedBytes;
  }
}
