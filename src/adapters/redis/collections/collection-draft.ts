/**
 * The fields of one collection while a command works on it: each is read once, when it is needed, and what has changed is written at the end. The command
 * runs where its key is at hand (plan.ts), so nobody sees the middle.
 */
import { fromLatin1 } from '../../../base/bytes.js';
import type { Ordered } from '../../../order/ordered.js';
import type { Collection } from '../../../store/collection.js';
import type { Field } from '../../../store/hashes/fields.js';
import { valuesIn } from '../../../store/hashes/hash-answers.js';
import type { KeyRequest } from '../../../store/requests.js';
import { asked, type KeyAnswer } from '../plan.js';

/** A part of a course that comes to a result. */
export type Steps<Result> = Generator<KeyRequest, Result, KeyAnswer>;

/** One whose pages are fields. */
export type Order = Ordered<KeyRequest, KeyAnswer>;

/** What an order needs of them. */
export type Fields = Pick<CollectionDraft, 'get' | 'set' | 'delete'>;

/** Those whose names begin like that, known by the rest. */
export const fieldsWith = (draft: Fields, prefix: string): Fields => ({
  get: (name) => draft.get(prefix + name),
  set: (name, value) => draft.set(prefix + name, value),
  delete: (name) => draft.delete(prefix + name),
});

export class CollectionDraft {
  readonly key: Uint8Array;
  readonly of: Collection;
  /** By name, in Latin-1; undefined: there is no such field. */
  private readonly fields = new Map<string, Uint8Array | undefined>();
  private readonly changed = new Set<string>();

  constructor(key: Uint8Array, of: Collection) {
    this.key = key;
    this.of = of;
  }

  *get(name: string): Steps<Uint8Array | undefined> {
    if (!this.fields.has(name)) yield* this.read([name]);
    return this.fields.get(name);
  }

  /** Those that are not known yet, with one request. */
  *read(names: readonly string[]): Steps<void> {
    const missing = names.filter((name) => !this.fields.has(name));
    if (missing.length === 0) return;
    const hash = { type: 'fields', names: missing.map(fromLatin1), of: this.of } as const;
    const { value } = yield* asked({ type: 'get', key: this.key, hash });
    valuesIn(value, missing.length).forEach((found, i) => this.fields.set(missing[i] ?? '', found ?? undefined));
  }

  set(name: string, value: Uint8Array): void {
    this.fields.set(name, value);
    this.changed.add(name);
  }

  delete(name: string): void {
    this.fields.set(name, undefined);
    this.changed.add(name);
  }

  /** What is new first: a collection without fields ends, and its time to live with it. */
  *save(): Steps<void> {
    const { key, of } = this;
    const fields: Field[] = [];
    const names: Uint8Array[] = [];
    for (const name of this.changed) {
      const value = this.fields.get(name);
      if (value === undefined) names.push(fromLatin1(name));
      else fields.push({ name: fromLatin1(name), value });
    }
    this.changed.clear();
    if (fields.length > 0) yield* asked({ type: 'change-hash', key, change: { type: 'set', fields, of } });
    if (names.length > 0) yield* asked({ type: 'change-hash', key, change: { type: 'remove', names, of } });
  }
}
