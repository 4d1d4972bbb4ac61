/**
 * This module represents a collection in an overlay: the fields that have been read or changed, layered over the stored
 * ones. A field is written once however often it changes, and other fields are never read.
 */
import { assert } from '../../../base/assert.js';
import { ByteSlab, EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { LargeMap } from '../../../base/large-map.js';
import { LIMITS } from '../../../base/limits.js';
import { finished, forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { Collection } from '../../../protocol/collection.js';
import { eachFieldIn, encodeFields, type Field, fieldBytes, fieldsIn, writeField } from '../../../protocol/fields.js';
import { encodeNamedFields, decodeNamedFields, decodePage, pageOf } from '../collections/hash-answers.js';
import { encodeAny } from '../../../protocol/codecs/any-value.js';
import type { OpenCollection } from '../keyspace.js';
import type { ChangedFields } from '../operations/change-hash.js';
import type { FieldReader } from '../../../protocol/replies.js';
import type { FieldQuery, HashChange } from '../../../protocol/requests.js';

/** A collection as it is stored. */
export interface StoredFields {
  readonly key: Uint8Array;
  readonly fieldCount: number;
  /** The part of `fieldCount` that has expired. Reads treat those fields as missing. */
  readonly expiredCount: number;
  readonly valueBytes: number;
  readonly expiresAtMs: number;
  /** Undefined if the store may change while the overlay is in use. */
  readonly reader: FieldReader | undefined;
  /** See `FieldReader`. */
  readonly overflowBytes: number;
  /** See `KeyListener`. */
  onLargeElements(bytes: number): void;
  answer(query: FieldQuery): Uint8Array | null;
}

export interface KnownField {
  readonly name: Uint8Array;
  /** Undefined if the field does not exist. */
  readonly stored: Uint8Array | undefined;
  readonly storedExpiry: number | undefined;
  value: Uint8Array | undefined;
  expiresAtMs: number | undefined;
}

const SLAB = new ByteSlab();

export class OverlayFields implements ChangedFields {
  readonly of: Collection;
  /** The stored collection, or undefined if the collection was created in the overlay. */
  readonly stored: StoredFields | undefined;
  fieldCount: number;
  valueBytes: number;
  /** The number of times that a field was set or removed. */
  changeCount = 0;
  /** The decoded form that the last command left, which is valid while the fields change only through it. */
  opened: OpenCollection | undefined;
  /** The fields by name in Latin-1. New fields are in insertion order. */
  private readonly known = new LargeMap<KnownField>();
  /** The number and size of the fields whose values differ from the stored ones. */
  changedCount = 0;
  changedBytes = 0;
  private addedCount = 0;
  /** False while the fields of a new collection are only in `listed`. Until `index` has run, they can only be read whole. */
  isIndexed = true;
  /** The results of `added`, `listAll` and `encodeAll`, until the next change. */
  private addedFields: readonly Field[] | undefined;
  private listed: readonly Field[] | undefined;
  private encoded: Uint8Array | undefined;

  constructor(of: Collection, stored?: StoredFields) {
    this.of = of;
    this.stored = stored;
    this.fieldCount = stored?.fieldCount ?? 0;
    this.valueBytes = stored?.valueBytes ?? 0;
  }

  get(name: Uint8Array): Uint8Array | undefined {
    return this.fieldOf(toLatin1(name), name).value;
  }

  expiryOf(name: Uint8Array): number | undefined {
    return this.fieldOf(toLatin1(name), name).expiresAtMs;
  }

  set({ name, value, expiresAtMs }: Field): boolean {
    const text = toLatin1(name);
    const field = this.fieldOf(text, name);
    const isNew = field.value === undefined;
    if (isNew) this.known.setLast(text, field);
    this.put(field, value);
    field.expiresAtMs = expiresAtMs;
    return isNew;
  }

  delete(name: Uint8Array): boolean {
    const field = this.fieldOf(toLatin1(name), name);
    if (field.value === undefined) return false;
    this.put(field, undefined);
    return true;
  }

  /** Prefetches the fields that are not known yet, with one query. */
  readAhead(names: readonly Uint8Array[]): void {
    if (names.length > 1 && this.stored !== undefined && this.stored.reader === undefined)
      this.read(names.filter((name) => !this.known.has(toLatin1(name))));
  }

  /** Works like `readAhead`, for names in Latin-1. Returns the size of the values. */
  readTextsAhead(texts: readonly string[]): number {
    if (texts.length <= 1 || this.stored === undefined || this.stored.reader !== undefined) return 0;
    const fields = this.read(texts.filter((text) => !this.known.has(text)).map((text) => SLAB.fromLatin1(text)));
    return fields.reduce((bytes, { value }) => bytes + (value?.length ?? 0), 0);
  }

  /** Answers a field query as the store would (collections/hash-answers.ts). */
  answer(query: FieldQuery): Uint8Array | null {
    if (query.type !== 'fields') return this.answerWideQuery(query);
    this.readAhead(query.names);
    return encodeNamedFields(query.names.map((name) => this.fieldOf(toLatin1(name), name)));
  }

  private query(query: FieldQuery): Uint8Array | null {
    const { stored } = this;
    if (stored === undefined) return null;
    const sample = query.type === 'some' ? stored.reader?.sample(query.at) : undefined;
    if (sample !== undefined) return SLAB.copyOf(sample);
    if (stored.overflowBytes <= LIMITS.largeElementBytes) return stored.answer(query);
    // A program that must restart in time slices does so before anything is copied, if that is predictable.
    if (query.type !== 'some' && query.type !== 'page') stored.onLargeElements(0);
    const answer = stored.answer(query);
    if (answer !== null && answer.length > LIMITS.largeElementBytes) stored.onLargeElements(answer.length);
    return answer;
  }

  private answerWideQuery(query: Exclude<FieldQuery, { type: 'fields' }>): Uint8Array | null {
    const { stored, of } = this;
    if (stored !== undefined && this.changeCount === 0) return this.query(query);
    switch (query.type) {
      case 'all':
        return finished(this.encodeAll());
      case 'any':
        return encodeAny(of, finished(this.encodeAll()));
      case 'some': {
        // New fields get their share of the positions.
        const at = query.at % this.fieldCount;
        return encodeFields(
          at < this.addedCount
            ? this.added().slice(at, at + 1)
            : this.withChangesApplied(fieldsIn(this.query(query) ?? EMPTY_BYTES)),
        );
      }
      case 'page': {
        const { next, fields } = decodePage(this.query(query));
        return pageOf(next, encodeFields([...this.withChangesApplied(fields), ...(next === 0 ? this.added() : [])]));
      }
    }
  }

  get knownCount(): number {
    return this.known.size;
  }

  get isSlowToList(): boolean {
    return this.listed === undefined && this.isLarge;
  }

  get isSlowToEncode(): boolean {
    return this.encoded === undefined && this.changeCount > 0 && this.isLarge;
  }

  private get isLarge(): boolean {
    return this.fieldCount + this.known.size > ITEMS_PER_SLICE || this.valueBytes > THRESHOLDS.encodedFieldBytes;
  }

  /** Returns the current fields. */
  *listAll(): Paced<readonly Field[]> {
    if (this.listed !== undefined) return this.listed;
    const fields: Field[] = [];
    const { known, changeCount } = this;
    yield* forEachPaced(eachFieldIn(this.query({ type: 'all', of: this.of }) ?? EMPTY_BYTES), (field) =>
      pushExisting(fields, (changeCount > 0 && known.get(toLatin1(field.name))) || field),
    );
    yield* forEachPaced(known.values(), (field) => field.stored ?? pushExisting(fields, field));
    return (this.listed = fields);
  }

  *encodeAll(): Paced<Uint8Array> {
    if (this.encoded !== undefined) return this.encoded;
    const fields = yield* this.listAll();
    let [size, at, pausedAt] = [0, 0, 0];
    yield* forEachPaced(fields, (field) => (size += fieldBytes(field)));
    const bytes = new Uint8Array(size);
    for (const field of fields) {
      for (at = writeField(bytes, at, field); at > pausedAt + THRESHOLDS.encodedFieldBytes; pausedAt = at) yield;
    }
    return (this.encoded = bytes);
  }

  /**
   * Fills a new collection. Most large ones are written without being read, so they are not indexed yet.
   * @param fields Their names must be distinct.
   */
  adopt(fields: readonly Field[], bytes: number): this {
    this.listed = fields;
    this.isIndexed = false;
    this.fieldCount = this.changeCount = this.changedCount = this.addedCount = fields.length;
    this.valueBytes = this.changedBytes = bytes;
    return this;
  }

  *index(): Paced<void> {
    yield* forEachPaced(this.listed ?? [], ({ name, value, expiresAtMs }) =>
      this.known.set(toLatin1(name), { name, stored: undefined, storedExpiry: undefined, value, expiresAtMs }),
    );
    this.isIndexed = true;
  }

  /**
   * Returns the changes that bring the stored collection to this state, or that create a new one.
   * @param isDeferred Whether the stored collection may be gone when they are applied, and must then stay so.
   */
  *changes(isDeferred: boolean): Paced<readonly HashChange[]> {
    const { of } = this;
    if (!this.isIndexed) return [{ type: 'set', fields: this.listed ?? [], of }];
    const fields: Field[] = [];
    const names: Uint8Array[] = [];
    let count = 0;
    for (const field of this.known.values()) {
      if (++count % ITEMS_PER_SLICE === 0) yield;
      if (!isChanged(field)) continue;
      if (field.value === undefined) names.push(field.name);
      else pushExisting(fields, field);
    }
    if (fields.length + names.length === 0) return [];
    if (this.stored !== undefined && (of !== 'hash' || isDeferred)) return [{ type: 'edit', fields, names, of }];
    // Additions come first, because an empty collection is deleted with its TTL.
    return [
      ...(fields.length > 0 ? [{ type: 'set', fields, of } as const] : []),
      ...(names.length > 0 ? [{ type: 'remove', names, of } as const] : []),
    ];
  }

  private added(): readonly Field[] {
    if (this.addedFields !== undefined) return this.addedFields;
    const fields: Field[] = [];
    if (this.addedCount > 0)
      for (const field of this.known.values()) if (field.stored === undefined) pushExisting(fields, field);
    return (this.addedFields = fields);
  }

  private withChangesApplied(stored: readonly Field[]): Field[] {
    const fields: Field[] = [];
    for (const field of stored) pushExisting(fields, this.known.get(toLatin1(field.name)) ?? field);
    return fields;
  }

  put(field: KnownField, value: Uint8Array | undefined): void {
    this.count(field, -1);
    field.value = value;
    this.count(field, 1);
    this.changeCount++;
    this.addedFields = this.listed = this.encoded = undefined;
  }

  private count({ name, value, stored }: KnownField, sign: 1 | -1): void {
    const bytes = value === undefined ? name.length : fieldBytes({ name, value });
    if (value !== stored) {
      this.changedCount += sign;
      this.changedBytes += sign * bytes;
    }
    if (value === undefined) return;
    this.fieldCount += sign;
    this.valueBytes += sign * bytes;
    if (stored === undefined) this.addedCount += sign;
  }

  /** @param text The name in Latin-1. */
  fieldOf(text: string, bytes?: Uint8Array): KnownField {
    let field = this.known.get(text);
    if (field !== undefined) return field;
    const name = bytes ?? SLAB.fromLatin1(text);
    const found = this.stored === undefined ? null : this.stored.reader?.field(name);
    // A query finds out why a bucket is not readable, and has it rebuilt.
    if (found === undefined) [field] = this.read([name]);
    else {
      // An overlay's values may become part of its writes, which must not be views into the store.
      const value = found === null ? undefined : SLAB.copyOf(found);
      this.known.set(text, (field = { name, stored: value, storedExpiry: undefined, value, expiresAtMs: undefined }));
    }
    assert(field !== undefined, 'each name is answered');
    return field;
  }

  private read(names: readonly Uint8Array[]): readonly KnownField[] {
    if (names.length === 0) return [];
    const answer = this.query({ type: 'fields', names, of: this.of });
    const found = decodeNamedFields(answer, names);
    return names.map((name, i) => {
      const { value, expiresAtMs } = found[i] ?? {};
      const field = { name, stored: value, storedExpiry: expiresAtMs, value, expiresAtMs };
      this.known.set(toLatin1(name), field);
      return field;
    });
  }
}

function isChanged({ value, stored, expiresAtMs, storedExpiry }: KnownField): boolean {
  return value !== stored || (value !== undefined && expiresAtMs !== storedExpiry);
}

function pushExisting(fields: Field[], { name, value, expiresAtMs }: Field | KnownField): void {
  if (value !== undefined) fields.push({ name, value, expiresAtMs });
}
