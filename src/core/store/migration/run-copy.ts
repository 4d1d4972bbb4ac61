/**
 * This module tracks which fragments or buckets of one large value a migration has sent, and which it still has to send
 * (I72 b). The value may change meanwhile, so the buckets are listed by ID, and always from the newest head.
 */
import { BucketRecords, bucketOfNumber, KEY_POINTER, type NumberedRecords } from '../collections/bucket-records.js';
import { FIRST_PAGE_BUCKET, ROOT_BUCKET } from '../collections/bucket-tables.js';
import { numbersOf } from '../collections/overflow.js';
import { NumberSet } from './number-set.js';

export interface RunCopyName {
  /** The index of the partition that receives it, and the run that it has there. */
  readonly stream: number;
  readonly run: number;
  readonly originTag: number;
  /** The key, if the collection has been renamed, so that its buckets carry another. */
  readonly key: Uint8Array | undefined;
}

export class RunCopy {
  readonly name: RunCopyName;
  readonly sent = new NumberSet();
  /** What the target counts for the numbered records in its bytes with a TTL. */
  expiringBytes = 0;
  /** The numbers whose records the target lacks, or has in an older form. Most values are idle, and have no set. */
  private due: Set<number> | undefined;
  /** The next fragment or bucket to list, or undefined once all have been. */
  private cursor: number | undefined = 0;
  /** The buckets that have changed while the value is listed. A merge moves stubs into buckets behind the cursor. */
  private changedBuckets: Set<number> | undefined;

  constructor(name: RunCopyName) {
    this.name = name;
  }

  /** Notes a record that is written or removed, and returns whether it was not due already. */
  onChanged(number: number, isBucket: boolean): boolean {
    const bucket = isBucket && this.cursor !== undefined ? bucketOfNumber(number) : undefined;
    if (bucket !== undefined) (this.changedBuckets ??= new Set()).add(bucket);
    const due = (this.due ??= new Set());
    return due.size < due.add(number).size;
  }

  /**
   * Calls `send` for each number that is due, until that returns false. Returns whether none is left.
   * @param verify Checks a record before it is parsed, and returns false to stop.
   */
  drain(records: NumberedRecords, send: (number: number) => boolean, verify: (number: number) => boolean): boolean {
    const due = (this.due ??= new Set());
    for (;;) {
      for (const number of due) {
        due.delete(number);
        if (!send(number)) return false;
      }
      if (this.cursor === undefined) break;
      const numbers = this.listNext(records, this.cursor, verify);
      if (numbers === undefined) return false;
      for (const number of numbers) if (!this.sent.has(number)) due.add(number);
    }
    this.due = this.changedBuckets = undefined;
    return true;
  }

  private listNext(
    records: NumberedRecords,
    cursor: number,
    verify: (number: number) => boolean,
  ): readonly number[] | undefined {
    if (!(records instanceof BucketRecords)) {
      this.cursor = cursor + 1 < records.count ? cursor + 1 : undefined;
      return [cursor];
    }
    const bucket = records.has(cursor) || cursor >= ROOT_BUCKET ? cursor : FIRST_PAGE_BUCKET;
    if (records.has(bucket)) {
      this.cursor = bucket + 1;
      return numbersIn(records, [bucket], verify);
    }
    this.cursor = undefined;
    const changed = records.hasOverflow ? (this.changedBuckets ?? []) : [];
    const numbers = numbersIn(records, [ROOT_BUCKET, ...changed], verify);
    return numbers && [...numbers, KEY_POINTER];
  }
}

function numbersIn(
  records: BucketRecords,
  buckets: readonly number[],
  verify: (number: number) => boolean,
): readonly number[] | undefined {
  const numbers: number[] = [];
  for (const bucket of buckets) {
    const own = records.recordsOfBucket(bucket);
    // Without overflow records, only the bucket's own record is parsed, and it is verified next, when it is sent.
    if (records.hasOverflow && !own.every(verify)) return undefined;
    numbers.push(...own, ...records.stubsOf(bucket).flatMap(numbersOf));
  }
  return numbers;
}
