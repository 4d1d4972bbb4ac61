/**
 * Buffers the fields of one collection while a command works on it. Each field is read once, on demand, and changes are
 * written at the end. The command runs on the node that owns its key (plan.ts), so it is atomic.
 */
import { assert } from '../../base/assert.js';
import { bytesEqual, fromLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import type { CountedBTree } from '../../order/counted-btree.js';
import type { Collection } from '../../store/collection.js';
import type { Field } from '../../store/hashes/fields.js';
import { valuesIn } from '../../store/hashes/hash-answers.js';
import type { KeyRequest, OpenCollectionCache } from '../../store/requests.js';
import { forEachPaced, ITEMS_A_PIECE } from '../exec/pacing.js';
import type { KeyAnswer } from '../exec/plan.js';

/** A part of a command handler that produces a result. */
export type Steps<Result> = Generator<KeyRequest | undefined, Result, KeyAnswer>;

/** A counted B-tree whose pages are stored as fields. */
export type Order = CountedBTree<KeyRequest | undefined, KeyAnswer>;

/** The field operations that an `Order` needs. */
export type Fields = Pick<CollectionDraft, 'get' | 'read' | 'set' | 'delete'>;

/** Returns a view of the fields with this prefix, addressed by the rest of their names. */
export const fieldsWith = (draft: Fields, prefix: string): Fields => ({
  get: (name) => draft.get(prefix + name),
  read: (names) => draft.read(names.map((name) => prefix + name)),
  set: (name, value) => draft.set(prefix + name, value),
  delete: (name) => draft.delete(prefix + name),
});

/** The one-letter names, such as that of a root page, indexed by character code. They must not be modified. */
const LETTERS = Array.from({ length: 256 }, (_, code) => Uint8Array.of(code));

const bytesOfName = (name: string): Uint8Array =>
  (name.length === 1 ? LETTERS[name.charCodeAt(0)] : undefined) ?? fromLatin1(name);

/** The fields to set and the names to remove. */
interface Changes {
  readonly fields: Field[];
  readonly names: Uint8Array[];
}

/**
 * The most fields that a cached collection may hold. With more, a command could do much work that its script is not
 * charged for.
 */
const MOST_SHELVED_FIELDS = 8;

interface Opened {
  readonly draft: CollectionDraft;
  readonly order: Order;
}

/**
 * Opens a collection with `open`, or reuses the one that an earlier command left on the same copy of the keys. Queue
 * scripts keep returning to the same few collections, and rereading their roots and ends is a third of a command's
 * cost.
 */
export function* openCollection<Made extends Opened>(
  key: Uint8Array,
  of: Collection,
  open: (draft: CollectionDraft) => Steps<Made>,
): Steps<Made> {
  const answer = yield { type: 'get', key, hash: { type: 'fields', names: [], of } };
  const openCollections = answer.type === 'get' ? answer.openCollections : undefined;
  // Only what is opened here is left there, and a collection keeps its kind.
  const left = openCollections?.opened as Made | undefined;
  if (left?.order.isSaved === true && left.draft.isCurrentFor(key)) return left;
  const made = yield* open(new CollectionDraft(key, of, openCollections));
  if (openCollections !== undefined) openCollections.opened = made;
  return made;
}

export class CollectionDraft {
  readonly key: Uint8Array;
  readonly of: Collection;
  /** The fields by name in Latin-1. Undefined means that the field does not exist. */
  private readonly fields = new LargeMap<Uint8Array | undefined>();
  private readonly changed = new LargeMap<true>();
  private readonly openCollections: OpenCollectionCache | undefined;
  /** The change count of the open-collection cache at the time when this draft reflected exactly its changes. */
  private knownCount: number | undefined;

  constructor(key: Uint8Array, of: Collection, openCollections?: OpenCollectionCache) {
    this.key = key;
    this.of = of;
    this.openCollections = openCollections;
    this.knownCount = openCollections?.changeCount;
  }

  /**
   * Returns whether another command may reuse this object. A collection's cache entry moves with it when it is renamed.
   */
  isCurrentFor(key: Uint8Array): boolean {
    const isSame = this.knownCount === this.openCollections?.changeCount && bytesEqual(this.key, key);
    return isSame && this.changed.size === 0 && this.fields.size <= MOST_SHELVED_FIELDS;
  }

  *get(name: string): Steps<Uint8Array | undefined> {
    if (!this.fields.has(name)) this.take([name], yield this.questionFor([name]));
    return this.fields.get(name);
  }

  /** Reads the fields that are not yet known, with one request. */
  *read(names: readonly string[]): Steps<void> {
    const missing = names.filter((name) => !this.fields.has(name));
    if (missing.length > 0) this.take(missing, yield this.questionFor(missing));
  }

  set(name: string, value: Uint8Array): void {
    this.fields.set(name, value);
    this.changed.set(name, true);
  }

  delete(name: string): void {
    this.fields.set(name, undefined);
    this.changed.set(name, true);
  }

  /** Writes the changes, additions first, because a collection without fields is deleted and loses its TTL. */
  *save(): Steps<void> {
    const { changed } = this;
    if (changed.size === 0) return;
    const changes: Changes = { fields: [], names: [] };
    if (changed.size > ITEMS_A_PIECE) yield* forEachPaced(changed.keys(), (name) => this.addTo(changes, name));
    else for (const name of changed.keys()) this.addTo(changes, name);
    changed.clear();
    const wasCurrent = this.knownCount === this.openCollections?.changeCount;
    // A request may be refused.
    this.knownCount = undefined;
    for (const request of this.requestsFor(changes)) yield request;
    if (wasCurrent) this.knownCount = this.openCollections?.changeCount;
  }

  // Generators take memory for all that they may need, at each call: so the work is done beside them.

  private questionFor(names: readonly string[]): KeyRequest {
    return { type: 'get', key: this.key, hash: { type: 'fields', names: names.map(bytesOfName), of: this.of } };
  }

  private take(names: readonly string[], answer: KeyAnswer): void {
    assert(answer.type === 'get', 'a get is answered by a get');
    const values = valuesIn(answer.value, names.length);
    for (let i = 0; i < names.length; i++) this.fields.set(names[i] ?? '', values[i] ?? undefined);
  }

  private addTo({ fields, names }: Changes, name: string): void {
    const value = this.fields.get(name);
    if (value === undefined) names.push(bytesOfName(name));
    else fields.push({ name: bytesOfName(name), value });
  }

  private requestsFor({ fields, names }: Changes): readonly KeyRequest[] {
    const { key, of } = this;
    const requests: KeyRequest[] = [];
    if (fields.length > 0) requests.push({ type: 'change-hash', key, change: { type: 'set', fields, of } });
    if (names.length > 0) requests.push({ type: 'change-hash', key, change: { type: 'remove', names, of } });
    return requests;
  }
}
