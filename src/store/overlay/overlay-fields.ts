/**
 * This module represents a collection in an overlay: the fields that have been read or changed, layered over the stored
 * ones. A field is written once however often it changes, and other fields are never read.
 */
import { assert } from '../../base/assert.js';
import { ByteSlab, EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { Collection } from '../collection.js';
import type { ChangedFields } from '../commands/change-hash.js';
import { encodeFields, type Field, fieldBytes, fieldsIn } from '../hashes/fields.js';
import { encodeAny, encodeNamedFields, namedFieldsIn, pageIn, pageOf } from '../hashes/hash-answers.js';
import type { OpenCollection } from '../keyspace.js';
import type { FieldQuery, FieldReader, HashChange } from '../requests.js';

/** A collection as it is stored. */
export interface StoredFields {
  readonly key: Uint8Array;
  readonly fieldCount: number;
  readonly valueBytes: number;
  readonly expiresAtMs: number;
  /** Undefined if the store may change while the overlay is in use. */
  readonly reader: FieldReader | undefined;
  /** See `FieldReader`. */
  readonly overflowBytes: number;
  /** See `KeyListener`. */
  onLargeElements(bytes: number): void;
  answer(question: FieldQuery): Uint8Array | null;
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

/** An overlay's values may become part of its writes, which must not be views into the store. */
function copyOf(view: Uint8Array): Uint8Array {
  const copy = SLAB.take(view.length);
  copy.set(view);
  return copy;
}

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
  private readonly known = new Map<string, KnownField>();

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
    if (isNew && this.known.delete(text)) this.known.set(text, field);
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

  /** Answers a field query as the store would (hashes/hash-answers.ts). */
  answer(question: FieldQuery): Uint8Array | null {
    if (question.type !== 'fields') return this.answerAboutMany(question);
    this.readAhead(question.names);
    return encodeNamedFields(question.names.map((name) => this.fieldOf(toLatin1(name), name)));
  }

  /** Returns whether the collection would be small without its large elements, and fits in one reply with them. */
  admitsWholeRead(): boolean {
    let largeBytes = this.stored?.overflowBytes ?? 0;
    for (const { name, value } of this.changed())
      if (value !== undefined && name.length + value.length > LIMITS.largeElementBytes)
        largeBytes += name.length + value.length;
    return this.valueBytes <= Math.min(LIMITS.maxDeliveredBytes, largeBytes) + LIMITS.maxTransactionBytes;
  }

  private query(question: FieldQuery): Uint8Array | null {
    const { stored } = this;
    if (stored === undefined) return null;
    if (stored.overflowBytes <= LIMITS.largeElementBytes) return stored.answer(question);
    // A program that must restart in time slices does so before anything is copied, if that is predictable.
    if (question.type !== 'some' && question.type !== 'page') stored.onLargeElements(0);
    const answer = stored.answer(question);
    if (answer !== null && answer.length > LIMITS.largeElementBytes) stored.onLargeElements(answer.length);
    return answer;
  }

  private answerAboutMany(question: Exclude<FieldQuery, { type: 'fields' }>): Uint8Array | null {
    const { stored, of } = this;
    if (stored !== undefined && this.changeCount === 0) return this.query(question);
    const added = this.changed().flatMap(({ name, value, expiresAtMs, stored: old }) =>
      value && !old ? [{ name, value, expiresAtMs }] : [],
    );
    const ask = (asked: FieldQuery): Field[] => this.asTheyAre(fieldsIn(this.query(asked) ?? EMPTY_BYTES));
    switch (question.type) {
      case 'all':
        return encodeFields([...ask(question), ...added]);
      case 'any':
        return encodeAny(of, encodeFields([...ask({ type: 'all', of }), ...added]));
      case 'some': {
        // New ones have their share of the places.
        const one = added[question.at % this.fieldCount];
        return encodeFields(one === undefined ? ask(question) : [one]);
      }
      case 'page': {
        const { next, fields } = pageIn(this.query(question));
        return pageOf(next, encodeFields([...this.asTheyAre(fields), ...(next === 0 ? added : [])]));
      }
    }
  }

  /** Returns a new collection with the same fields. */
  copy(): OverlayFields {
    const copy = new OverlayFields(this.of);
    for (const field of fieldsIn(this.answer({ type: 'all', of: this.of }) ?? EMPTY_BYTES)) copy.set(field);
    return copy;
  }

  /**
   * Returns the changes that bring the stored collection to this state, or that create a new one.
   * @param isDeferred Whether the stored collection may be gone when they are applied, and must then stay so.
   */
  changes(isDeferred = false): readonly HashChange[] {
    const { of } = this;
    const fields: Field[] = [];
    const names: Uint8Array[] = [];
    for (const { name, value, expiresAtMs } of this.changed()) {
      if (value === undefined) names.push(name);
      else fields.push({ name, value, expiresAtMs });
    }
    if (fields.length + names.length === 0) return [];
    if (this.stored !== undefined && (of !== 'hash' || isDeferred)) return [{ type: 'edit', fields, names, of }];
    // In forms that release 0.2.0 knows. What is new first: a collection without fields ends, and its time to live with it.
    return [
      ...(fields.length > 0 ? [{ type: 'set', fields, of } as const] : []),
      ...(names.length > 0 ? [{ type: 'remove', names, of } as const] : []),
    ];
  }

  private changed(): readonly KnownField[] {
    const changed: KnownField[] = [];
    if (this.changeCount > 0)
      for (const field of this.known.values())
        if (field.value !== field.stored || (field.value !== undefined && field.expiresAtMs !== field.storedExpiry))
          changed.push(field);
    return changed;
  }

  private asTheyAre(stored: readonly Field[]): Field[] {
    const fields: Field[] = [];
    for (const field of stored) {
      const { name, value, expiresAtMs } = this.known.get(toLatin1(field.name)) ?? field;
      if (value !== undefined) fields.push({ name, value, expiresAtMs });
    }
    return fields;
  }

  put(field: KnownField, value: Uint8Array | undefined): void {
    const { name, value: old } = field;
    this.fieldCount += (value ? 1 : 0) - (old ? 1 : 0);
    this.valueBytes += (value ? fieldBytes({ name, value }) : 0) - (old ? fieldBytes({ name, value: old }) : 0);
    this.changeCount++;
    field.value = value;
  }

  /** @param text The name in Latin-1. */
  fieldOf(text: string, bytes?: Uint8Array): KnownField {
    let field = this.known.get(text);
    if (field !== undefined) return field;
    const name = bytes ?? fromLatin1(text);
    const found = this.stored === undefined ? null : this.stored.reader?.field(name);
    // A query finds out why a bucket is not readable, and has it rebuilt.
    if (found === undefined) [field] = this.read([name]);
    else {
      const value = found === null ? undefined : copyOf(found);
      this.known.set(text, (field = { name, stored: value, storedExpiry: undefined, value, expiresAtMs: undefined }));
    }
    assert(field !== undefined, 'each name is answered');
    return field;
  }

  private read(names: readonly Uint8Array[]): readonly KnownField[] {
    if (names.length === 0) return [];
    const answer = this.query({ type: 'fields', names, of: this.of });
    const found = namedFieldsIn(answer, names);
    return names.map((name, i) => {
      const { value, expiresAtMs } = found[i] ?? {};
      const field = { name, stored: value, storedExpiry: expiresAtMs, value, expiresAtMs };
      this.known.set(toLatin1(name), field);
      return field;
    });
  }
}
