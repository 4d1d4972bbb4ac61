/** Provides views of a collection's fields, and fields that are all in memory, as in a dump or before they are written. */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import { forEachPaced, type Paced } from '../../base/paced.js';
import type { Field } from '../../protocol/fields.js';
import type { CollectionFields, Fields } from '../store/keyspace.js';

/** Returns a view of the fields with this prefix, addressed by the rest of their names. */
export const fieldsWith = (fields: Fields, prefix: string): Fields => ({
  // The views hold the trees of consumer groups, whose elements are short.
  allowsLargeElements: false,
  isWriteOnly: fields.isWriteOnly,
  get: (name) => fields.get(prefix + name),
  set: (name, value) => fields.set(prefix + name, value),
  delete: (name) => fields.delete(prefix + name),
});

/** Yields fields, and undefined wherever it may be interrupted (base/paced.ts). */
export type PacedFields = Generator<Field | undefined, void, undefined>;

/** Receives the fields of a new collection, which are taken away while it is being built. */
export class FieldQueue implements CollectionFields {
  readonly key = EMPTY_BYTES;
  /** The fields may be sent to a cluster of any version. */
  readonly allowsCompactTrees = false;
  allowsLargeElements = false;
  readonly isWriteOnly = true;
  private ready: Field[] = [];
  /** The root, and a stream's state and list of groups. They may be set again, and make the rest visible. */
  private last: Map<string, Uint8Array> | undefined;

  get hasReady(): boolean {
    return this.ready.length > 0;
  }

  get(): undefined {
    return undefined;
  }

  set(name: string, value: Uint8Array): void {
    if (name.length === 1) (this.last ??= new Map()).set(name, value);
    else this.ready.push({ name: fromLatin1(name), value });
  }

  delete(): void {
    // Only a root that was never set is deleted.
  }

  save(): void {
    // Changes take effect immediately.
  }

  takeReady(): Field[] {
    const { ready } = this;
    this.ready = [];
    return ready;
  }

  /** Call it once the collection has been saved. */
  takeAll(): Field[] {
    for (const [name, value] of this.last ?? []) this.ready.push({ name: fromLatin1(name), value });
    return this.takeReady();
  }
}

export class MemoryFields implements CollectionFields {
  readonly key: Uint8Array;
  /** The fields may be sent to a cluster of any version. */
  readonly allowsCompactTrees = false;
  readonly allowsLargeElements = false;
  /** Undefined marks a deleted field. */
  private readonly values = new LargeMap<Uint8Array | undefined>();

  constructor(key = EMPTY_BYTES) {
    this.key = key;
  }

  static *of(all: Iterable<Field>, key?: Uint8Array): Paced<MemoryFields> {
    const fields = new MemoryFields(key);
    yield* forEachPaced(all, ({ name, value }) => fields.set(toLatin1(name), value));
    return fields;
  }

  /** Whether no field has ever been set, as for a missing key. */
  get isEmpty(): boolean {
    return this.values.size === 0;
  }

  get(name: string): Uint8Array | undefined {
    return this.values.get(name);
  }

  set(name: string, value: Uint8Array): void {
    this.values.set(name, value);
  }

  delete(name: string): void {
    this.values.set(name, undefined);
  }

  save(): void {
    // Changes take effect immediately.
  }

  /** Returns the fields in the order in which they were first set. */
  *all(): Paced<readonly Field[]> {
    const fields: Field[] = [];
    yield* forEachPaced(this.values, ([name, value]) => value && fields.push({ name: fromLatin1(name), value }));
    return fields;
  }
}
