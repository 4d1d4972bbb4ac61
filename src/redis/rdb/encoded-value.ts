/** Represents a value of an RDB file that is decoded only while it is used, so that it may exceed the memory. */
import { assert } from '../../base/assert.js';
import { asBuffer, bytesEqual } from '../../base/bytes.js';
import type { Collection } from '../../protocol/collection.js';
import type { Field } from '../../protocol/fields.js';
import { type DataType, isCollection } from '../../protocol/data-types.js';
import { MAX_48_BITS } from '../../protocol/codecs/field-bytes.js';
import type { PacedFields } from '../../core/types/fields.js';
import type { Scratch } from '../scratch/scratch.js';
import { type CollectionCodec, dataTypeOf, RDB_CODECS, type StringCodec } from './codecs.js';
import { HeadReader } from './decode-collections.js';
import { isExpiringHash } from './dump-expiring-hashes.js';
import type { DecodeOptions } from './dump-streams.js';
import { badFormat, DumpReader } from './dump-strings.js';

export interface EncodedValueDeps extends Omit<DecodeOptions, 'onChange'> {
  readonly type: number;
  readonly body: Buffer | Scratch;
  /** An upper bound of the strings in `body`, after decompression. It may ignore those of a few bytes. */
  readonly maxStringBytes: number;
  /** The field TTLs that precede a hash in a backup (write-rdb.ts), in the order of its fields. */
  readonly fieldExpiry?: Scratch | undefined;
  /** Converts an error of the decoder into one that names the file's key. */
  readonly explain: (error: unknown) => unknown;
}

/** The first elements of a collection, as the fields of a collection of their own. */
interface CollectionHead {
  readonly fields: readonly Field[];
  /** Their share of the encoded value, from 0 to 1. */
  readonly share: number;
}

export class EncodedValue {
  readonly dataType: DataType;
  /** Undefined unless the value is a collection. */
  readonly of: Collection | undefined;
  private readonly deps: EncodedValueDeps;
  private foundChanges: Set<string> | undefined;

  constructor(deps: EncodedValueDeps) {
    this.deps = deps;
    this.dataType = dataTypeOf(deps.type, deps.body);
    this.of = isCollection(this.dataType) ? this.dataType : undefined;
    if (deps.fieldExpiry !== undefined && this.of !== 'hash') throw badFormat();
  }

  /** What the store's form cannot keep. It is complete once the value has been decoded. */
  get changes(): Set<string> {
    return (this.foundChanges ??= new Set());
  }

  get encodedBytes(): number {
    return this.deps.body.length;
  }

  get maxStringBytes(): number {
    return this.deps.maxStringBytes;
  }

  /** Whether the value can still be decoded after its reader has moved on. */
  get isInMemory(): boolean {
    return Buffer.isBuffer(this.deps.body) && this.deps.fieldExpiry === undefined;
  }

  get hasExpiringFields(): boolean {
    return this.deps.fieldExpiry !== undefined || isExpiringHash(this.deps.type);
  }

  /** The length of a string. */
  get length(): number {
    try {
      return this.openString().length;
    } catch (error) {
      throw this.deps.explain(error);
    }
  }

  /** Returns a whole string, as a view of the input unless it is encoded. */
  bytes(): Buffer {
    try {
      if (this.dataType === 'string') return asBuffer(this.open().string());
    } catch (error) {
      throw this.deps.explain(error);
    }
    return Buffer.concat([...this.parts()]);
  }

  /** Yields the bytes of a string. */
  *parts(): Generator<Uint8Array, void> {
    try {
      yield* this.openString().parts;
    } catch (error) {
      throw this.deps.explain(error);
    }
  }

  /** Yields the fields of a collection. */
  *fields(): PacedFields {
    const { type, fieldExpiry, explain } = this.deps;
    try {
      const fields = this.codec.decode(type, this.open(), this.options);
      yield* fieldExpiry === undefined ? fields : withExpiry(fields, new DumpReader(fieldExpiry, Infinity));
    } catch (error) {
      throw explain(error);
    }
  }

  /** Decodes about `maxBytes` of a collection. The field TTLs of a backup are left out. */
  head(maxBytes: number): CollectionHead {
    try {
      const head = new HeadReader(() => this.open(), maxBytes);
      const fields = [...this.codec.decodeHead(this.deps.type, head, this.options)];
      return { fields: fields.filter((field) => field !== undefined), share: head.share };
    } catch (error) {
      throw this.deps.explain(error);
    }
  }

  /** Throws what decoding would. */
  validate(): void {
    const { type, explain } = this.deps;
    try {
      if (this.of === undefined) for (const _ of this.openString().parts);
      else for (const _ of this.codec.validate?.(type, this.open(), this.options) ?? this.fields());
    } catch (error) {
      throw explain(error);
    }
  }

  private get options(): DecodeOptions {
    return { scratch: this.deps.scratch, onChange: (change) => this.changes.add(change) };
  }

  private get codec(): CollectionCodec {
    assert(this.of !== undefined, 'only a collection has fields');
    return RDB_CODECS[this.of];
  }

  private openString(): ReturnType<StringCodec['open']> {
    assert(!isCollection(this.dataType), 'a collection is read by its fields');
    return RDB_CODECS[this.dataType].open(this.open());
  }

  private open(): DumpReader {
    return new DumpReader(this.deps.body, Infinity);
  }
}

function* withExpiry(fields: PacedFields, times: DumpReader): PacedFields {
  const nextName = (): Uint8Array | undefined => (times.isAtEnd ? undefined : times.string());
  let name = nextName();
  for (const field of fields) {
    if (field === undefined || name === undefined || !bytesEqual(name, field.name)) yield field;
    else {
      yield { ...field, expiresAtMs: Math.min(Math.max(1, Number(times.take(8).readBigInt64LE())), MAX_48_BITS) };
      name = nextName();
    }
  }
  if (name !== undefined) throw badFormat();
}
