/** This module implements changes to a hash, such as HSET. */
import { EMPTY_BYTES, fromLatin1 } from '../../../base/bytes.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { largeBytesFor, stepsFor } from '../collections/bucket-sizes.js';
import type { CollectionDraft } from '../collections/collection-draft.js';
import { type Field, fieldBytes } from '../../../protocol/fields.js';
import { decodeChange, encodeChange } from '../../../protocol/codecs/hash-codec.js';
import { type PreparedEdit, prepareEdit } from '../collections/hash-edits.js';
import type { StoredCollection } from '../collections/stored-collection.js';
import { encodeInteger } from '../../../protocol/number-values.js';
import type { Rejection } from '../../../protocol/replies.js';
import type { HashChange, RequestOf } from '../../../protocol/requests.js';
import type { SegmentStore } from '../segments/segment-store.js';
import type { HexRule, KeyWriteCommand } from './command.js';
import { added, incremented } from './increment.js';

const KIND = 19;
/** The maximum length of a sum. */
const SUM_BYTES = 330;
/**
 * The bytes assumed for each field that an edit removes. The field may be a page, and each removal may merge a bucket.
 */
const REMOVED_BYTES = 512;

/** It changes a collection of any type. The name is public, in gRPC and in the reports of slow requests. */
export const changeHash = {
  kinds: [KIND],
  writes: 'fields',
  writtenBytes: ({ change }) =>
    (change.type === 'edit' ? change.fields.map(fieldBytes) : changedBytes(change)).reduce(
      (sum, bytes) => sum + bytes,
      0,
    ),
  replyBytes: () => 0,
  decide(keys, { key, change }) {
    if (change.type === 'rename')
      return { type: 'change-hash', count: 0, value: null, version: keys.renameHash(change.from, key) };
    const { result, version } = keys.editHash(
      key,
      changedBytes(change),
      (draft) => applyChange(draft, change, keys),
      change.of,
    );
    return 'type' in result ? result : { type: 'change-hash', ...result, version };
  },
  encode(writer, { key, change }) {
    writer.uint8(KIND).lengthAndBytes(key);
    encodeChange(writer, change);
  },
  decode(reader) {
    const key = reader.lengthAndBytes();
    return { type: 'change-hash', key, change: decodeChange(reader) };
  },
} satisfies KeyWriteCommand<'change-hash'>;

/**
 * Returns the maximum size of each field that a change affects. A field that an edit removes counts as the size of a
 * bucket.
 */
export function changedBytes(change: HashChange): readonly number[] {
  switch (change.type) {
    case 'set':
      return change.fields.map(fieldBytes);
    case 'remove':
      return change.names.map(({ length }) => length);
    case 'edit':
      return [...change.fields.map(fieldBytes), ...change.names.map(() => REMOVED_BYTES)];
    case 'rename':
    case 'sweep':
      return [];
    case 'increment':
    case 'add':
      return [change.name.length + SUM_BYTES];
  }
}

/** Returns the names of the fields that a change affects. */
export function namesOf(change: HashChange): readonly Uint8Array[] {
  if (change.type === 'set') return change.fields.map(({ name }) => name);
  if (change.type === 'edit') return [...change.fields.map(({ name }) => name), ...change.names];
  if (change.type === 'rename' || change.type === 'sweep') return [];
  return change.type === 'remove' ? change.names : [change.name];
}

interface Changed {
  readonly count: number;
  readonly value: Uint8Array | null;
}

export type PreparedChange = PreparedEdit<Changed | Rejection>;

/** Computes a change without writing it, like `prepareEdit`. */
export function prepareChange(
  store: SegmentStore,
  { key, change }: RequestOf<'change-hash'>,
  before: StoredCollection | undefined,
): PreparedChange | undefined {
  const steps = stepsFor(changedBytes(change), largeBytesFor(store.partition.table.layout, key));
  return prepareEdit(store, key, before, steps, (draft) => applyChange(draft, change, store.limiter), change.of);
}

/** The operations that a change needs from a collection. */
export type ChangedFields = Pick<CollectionDraft, 'fieldCount' | 'get' | 'expiryOf' | 'set' | 'delete'> &
  Partial<Pick<CollectionDraft, 'sweep' | 'sweepStep' | 'batched'>>;

/** Returns the number of new fields. */
function setEach(draft: ChangedFields, fields: readonly Field[], onlyNew: boolean): number {
  let count = 0;
  for (const field of fields) if (!(onlyNew && draft.get(field.name) !== undefined) && draft.set(field)) count++;
  return count;
}

function setBatched(draft: ChangedFields, fields: readonly Field[], onlyNew: boolean): number | undefined {
  return draft.batched?.(() => setEach(draft, fields, onlyNew));
}

function setAll(draft: ChangedFields, fields: readonly Field[], onlyNew = false): number {
  return (
    (fields.length < THRESHOLDS.batchedFields ? undefined : setBatched(draft, fields, onlyNew)) ??
    setEach(draft, fields, onlyNew)
  );
}

export function applyChange(draft: ChangedFields, change: HashChange, rule?: HexRule): Changed | Rejection {
  let count = 0;
  switch (change.type) {
    case 'set':
      return { count: setAll(draft, change.fields, change.onlyNew), value: null };
    case 'edit':
      if (draft.fieldCount === 0) return { count, value: null };
      setAll(draft, change.fields);
      for (const name of change.names) draft.delete(name);
      return { count, value: null };
    case 'sweep':
      count = draft.sweepStep?.() ?? 0;
      return { count, value: (draft.sweep?.position ?? 0) > 0 ? EMPTY_BYTES : null };
    case 'rename':
      return { count, value: null };
    case 'remove':
      for (const name of change.names) if (draft.delete(name)) count++;
      return { count, value: null };
    case 'increment':
    case 'add': {
      const { name } = change;
      const before = draft.get(name);
      const sum = change.type === 'add' ? added(before, change.delta, rule) : incremented(before, change.delta);
      if (typeof sum === 'object') return sum;
      const value = typeof sum === 'bigint' ? encodeInteger(sum) : fromLatin1(sum);
      if (draft.set({ name, value, expiresAtMs: before && draft.expiryOf(name) })) count++;
      return { count, value };
    }
  }
}
