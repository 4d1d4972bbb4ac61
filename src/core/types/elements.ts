/** Converts between the fields of a set, list or sorted set and its elements. */
import { MalformedBytes } from '../../base/byte-reader.js';
import { bytesEqual, EMPTY_BYTES } from '../../base/bytes.js';
import { forEachPaced, mapPaced, type Paced, sortPaced } from '../../base/paced.js';
import { eachFieldIn, type Field } from '../../protocol/fields.js';
import { MemoryFields } from './fields.js';
import { List } from './list.js';
import { inOrder, membersIn, SortedSet } from './sorted-set.js';
import { ROOT_NAME, TreeRoot } from './tree-root.js';

/** An element of a set, list or sorted set. Only sorted sets have scores. */
export interface Element {
  readonly bytes: Uint8Array;
  readonly score?: number;
}

type ElementCollection = 'set' | 'list' | 'zset';

/**
 * Returns the elements of a collection, in order for a list.
 * @param fields The fields in the encoding of fields.ts.
 */
export function* elementsIn(of: ElementCollection, fields: Uint8Array): Paced<readonly Element[]> {
  if (of === 'set') return yield* mapPaced(eachFieldIn(fields), ({ name }) => ({ bytes: name }));
  if (of === 'zset') {
    const elements: Element[] = [];
    yield* forEachPaced(eachFieldIn(fields), (field) => {
      for (const { member, score } of membersIn(field)) elements.push({ bytes: member, score });
    });
    return elements;
  }
  const list = new List(yield* MemoryFields.of(eachFieldIn(fields)));
  return yield* mapPaced(yield* list.slice(0, list.length), (bytes) => ({ bytes }));
}

/**
 * Returns the fields of a new collection with these elements, in the plain form. The collection appears empty until the last field is
 * written.
 */
export function* fieldsOfNew(of: ElementCollection, elements: readonly Element[]): Paced<readonly Field[]> {
  if (of === 'set') return yield* mapPaced(elements, ({ bytes }) => ({ name: bytes, value: EMPTY_BYTES }));
  const fields = new MemoryFields();
  if (of === 'list') {
    const list = new List(fields);
    yield* list.pushAll('right', yield* mapPaced(elements, ({ bytes }) => bytes));
    list.save();
  } else {
    const set = new SortedSet(fields);
    const members = yield* mapPaced(elements, ({ bytes, score = 0 }) => ({ member: bytes, score }));
    yield* set.fill(yield* sortPaced(members, inOrder));
    set.save();
  }
  return yield* fields.all();
}

/** Returns the compact form if these are all the fields of a small, plain sorted set, and otherwise the same fields. */
export function compacted(fields: readonly Field[]): readonly Field[] {
  let root: TreeRoot;
  try {
    root = new TreeRoot(fields.find(({ name }) => bytesEqual(name, ROOT_NAME))?.value);
  } catch (error) {
    // The fields may come from a client. The commands that use them report the damage.
    if (error instanceof MalformedBytes) return fields;
    throw error;
  }
  if (root.form !== 'plain' || root.height > 0 || root.count === 0 || fields.length !== root.count + 1) return fields;
  root.form = 'compact';
  return [{ name: ROOT_NAME, value: root.encode(root.page) }];
}
