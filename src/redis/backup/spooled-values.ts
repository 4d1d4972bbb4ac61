/** Reads the values of a spooled partition, one fragment or bucket at a time. */
import { assert, InvariantViolation } from '../../base/assert.js';
import { concatBytes, fromLatin1 } from '../../base/bytes.js';
import { type Collection, collectionOf } from '../../protocol/collection.js';
import { recordsUnder } from '../../core/store/collections/bucket-records.js';
import { bucketAt, bucketCount } from '../../core/store/collections/bucket-tables.js';
import { eachFieldIn, type Field, FieldCursor } from '../../protocol/fields.js';
import { stubAt } from '../../core/store/collections/overflow.js';
import { StoredCollection } from '../../core/store/collections/stored-collection.js';
import type { CollectionFields } from '../../core/store/keyspace.js';
import { bytesOf } from '../../protocol/replies.js';
import { visitRange } from '../../core/store/segments/extents.js';
import { decodeHeadValue, hasExtents } from '../../core/store/segments/fragments.js';
import { RECORD_HEAD, type RecordView } from '../../core/store/segments/record.js';
import type { SpooledPartition } from '../../core/store/snapshot/spooled-partition.js';
import { SortedSet } from '../../core/types/sorted-set.js';
import type { CollectionSource, StringSource } from '../rdb/write-values.js';

const RANGE_BYTES = 256 * 1024;

/** Returns whether all records under a head exist. Eviction or a loss may have removed some, which deletes the key. */
export function isComplete(partition: SpooledPartition, head: RecordView): boolean {
  const records = recordsUnder(partition, head);
  const hash = head.kind === RECORD_HEAD ? undefined : new StoredCollection(partition, head.key(), head);
  for (let index = 0; index < records.count; index++) {
    const isLost =
      hash?.hasLost(bucketAt(hash, index)) ??
      !partition.hasFragment(records.origin, records.tagOf(index), records.run, index);
    if (isLost) return false;
  }
  return true;
}

/** The result is valid while `head` is unchanged. */
export function largeString(partition: SpooledPartition, head: RecordView): StringSource {
  const { valueBytes, count } = decodeHeadValue(head);
  function* fragments(): Generator<Uint8Array> {
    const records = recordsUnder(partition, head);
    for (let number = 0; number < count; number++)
      yield partition.contents.of(present(records.find(number) === 0 ? undefined : partition.found));
  }
  function* pages(): Generator<Uint8Array> {
    for (let from = 0; from < valueBytes; from += RANGE_BYTES) {
      const parts: Uint8Array[] = [];
      visitRange(partition, head, from, from + RANGE_BYTES, (part) => parts.push(bytesOf(part)));
      yield* parts;
    }
  }
  return { of: undefined, length: valueBytes, parts: hasExtents(head) ? pages : fragments };
}

export class SpooledCollection implements CollectionSource, CollectionFields {
  readonly of: Collection;
  readonly key: Uint8Array;
  readonly hasExpiringFields: boolean;
  readonly allowsCompactTrees = false;
  readonly allowsLargeElements = false;
  readonly byName: CollectionFields = this;
  readonly set = readOnly;
  readonly delete = readOnly;
  readonly save = readOnly;
  private readonly stored: StoredCollection;
  private readonly wallMs: number;

  constructor(partition: SpooledPartition, first: RecordView) {
    this.hasExpiringFields = first.hasExpiringFields;
    this.of = first.hasExpiringFields ? 'hash' : collectionOf(first.number);
    this.key = first.key();
    this.stored = new StoredCollection(partition, this.key, first);
    this.wallMs = partition.cut.timeMs - partition.cut.clockOffsetMs;
  }

  get count(): number | undefined {
    if (this.of === 'zset') return new SortedSet(this).count;
    return this.hasExpiringFields ? undefined : this.stored.fieldCount;
  }

  /** Yields the fields that had not expired at the cut. */
  *fields(): Generator<Field> {
    const { stored } = this;
    for (let index = 0; index < bucketCount(stored); index++) {
      for (const cursor = new FieldCursor(present(stored.read(bucketAt(stored, index)))); cursor.next();) {
        if (cursor.expiresAtMs <= this.wallMs) continue;
        if (!cursor.isStub) {
          yield cursor.field;
          continue;
        }
        const [large] = eachFieldIn(concatBytes(present(stored.piecesOf(stubAt(cursor)))));
        yield { ...present(large), expiresAtMs: cursor.field.expiresAtMs };
      }
    }
  }

  get(name: string): Uint8Array | undefined {
    const value = present(this.stored.storedValue(fromLatin1(name)));
    if (value === null) return undefined;
    return value instanceof Uint8Array ? value : concatBytes(value);
  }
}

function present<Part>(part: Part | undefined): Part {
  assert(part !== undefined, 'a complete value has all its records');
  return part;
}

function readOnly(): never {
  throw new InvariantViolation('a captured collection is only read');
}
