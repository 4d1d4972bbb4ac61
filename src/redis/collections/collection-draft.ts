/**
 * The fields of one collection while a command works on it: each is read once, when it is needed, and what has changed is written at the end. The command
 * runs where its key is at hand (plan.ts), so nobody sees the middle.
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

/** A part of a course that comes to a result. */
export type Steps<Result> = Generator<KeyRequest | undefined, Result, KeyAnswer>;

/** One whose pages are fields. */
export type Order = CountedBTree<KeyRequest | undefined, KeyAnswer>;

/** What an order needs of them. */
export type Fields = Pick<CollectionDraft, 'get' | 'read' | 'set' | 'delete'>;

/** Those whose names begin like that, known by the rest. */
export const fieldsWith = (draft: Fields, prefix: string): Fields => ({
  get: (name) => draft.get(prefix + name),
  read: (names) => draft.read(names.map((name) => prefix + name)),
  set: (name, value) => draft.set(prefix + name, value),
  delete: (name) => draft.delete(prefix + name),
});

/** Names of one letter, such as that of a root, by its code. Nobody writes to them. */
const LETTERS = Array.from({ length: 256 }, (_, code) => Uint8Array.of(code));

const bytesOfName = (name: string): Uint8Array =>
  (name.length === 1 ? LETTERS[name.charCodeAt(0)] : undefined) ?? fromLatin1(name);

/** What is set, and what is removed. */
interface Changes {
  readonly fields: Field[];
  readonly names: Uint8Array[];
}

/** With more at hand, a command could go through much that its script is not charged for. */
const MOST_SHELVED_FIELDS = 8;

interface Opened {
  readonly draft: CollectionDraft;
  readonly order: Order;
}

/**
 * A collection as `open` makes it, or as an earlier command on the same copy of the keys has left it: scripts of queues come back to the same few all the
 * time, and reading their roots and ends anew is a third of what a command costs.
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
  /** By name, in Latin-1; undefined: there is no such field. */
  private readonly fields = new LargeMap<Uint8Array | undefined>();
  private readonly changed = new LargeMap<true>();
  private readonly openCollections: OpenCollectionCache | undefined;
  /** The shelf's count when this had all of its changes, and no others. */
  private knownCount: number | undefined;

  constructor(key: Uint8Array, of: Collection, openCollections?: OpenCollectionCache) {
    this.key = key;
    this.of = of;
    this.openCollections = openCollections;
    this.knownCount = openCollections?.changeCount;
  }

  /** Whether another command may go on with it. A collection takes its shelf along when it is renamed. */
  isCurrentFor(key: Uint8Array): boolean {
    const isSame = this.knownCount === this.openCollections?.changeCount && bytesEqual(this.key, key);
    return isSame && this.changed.size === 0 && this.fields.size <= MOST_SHELVED_FIELDS;
  }

  *get(name: string): Steps<Uint8Array | undefined> {
    if (!this.fields.has(name)) this.take([name], yield this.questionFor([name]));
    return this.fields.get(name);
  }

  /** Those that are not known yet, with one request. */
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

  /** What is new first: a collection without fields ends, and its time to live with it. */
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
