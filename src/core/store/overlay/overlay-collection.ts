/** Gives a list, sorted set or stream (types/) its fields in an overlay, and undoes the changes that it does not save. */
import type { CollectionFields } from '../keyspace.js';
import type { KnownField, OverlayFields } from './overlay-fields.js';
import type { OverlayKey, RemoteKeys } from './overlay-key.js';

export interface CollectionHost {
  readonly remote: RemoteKeys | undefined;
  /** Charges the running command for one field. */
  onField(bytes: number): void;
  /** Called at the first change since the last save. */
  onUnsaved(collection: OverlayCollection): void;
  onSaved(key: OverlayKey, fields: OverlayFields): void;
}

export class OverlayCollection implements CollectionFields {
  readonly key: Uint8Array;
  readonly allowsCompactTrees = true;
  readonly allowsLargeElements = true;
  private readonly host: CollectionHost;
  private readonly owner: OverlayKey;
  private readonly fields: OverlayFields;
  /** The unsaved changes, each with the value that it replaced. */
  private undo: (readonly [KnownField, Uint8Array | undefined])[] = [];

  constructor(host: CollectionHost, owner: OverlayKey, fields: OverlayFields) {
    this.key = owner.seen.key;
    this.host = host;
    this.owner = owner;
    this.fields = fields;
  }

  get readAhead(): CollectionFields['readAhead'] {
    return this.host.remote && this.fields.stored && ((names) => this.fields.readTextsAhead(names));
  }

  get(name: string): Uint8Array | undefined {
    const { value } = this.fields.fieldOf(name);
    this.host.onField(value?.length ?? 0);
    return value;
  }

  set(name: string, value: Uint8Array | undefined): void {
    const field = this.fields.fieldOf(name);
    if (this.undo.push([field, field.value]) === 1) this.host.onUnsaved(this);
    this.fields.put(field, value);
    this.host.onField(name.length + (value?.length ?? 0));
  }

  delete(name: string): void {
    this.set(name, undefined);
  }

  save(): void {
    if (this.undo.length === 0) return;
    this.undo = [];
    this.host.onSaved(this.owner, this.fields);
  }

  dropUnsaved(): void {
    const { fields, undo } = this;
    if (undo.length === 0) return;
    for (const [field, value] of undo.toReversed()) fields.put(field, value);
    fields.changeCount -= 2 * undo.length;
    fields.opened = undefined;
    this.undo = [];
  }
}
