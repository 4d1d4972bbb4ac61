/** Converts between the fields of a set, list or sorted set and its elements. */
import { EMPTY_BYTES } from '../base/bytes.js';
import { forEachPaced, mapPaced, type Paced, sortPaced } from '../base/paced.js';
import { eachFieldIn, type Field } from '../store/hashes/fields.js';
import { MemoryFields } from './fields.js';
import { List } from './list.js';
import { inOrder, memberIn, scoreIn, SortedSet } from './sorted-set.js';

/** An element of a set, list or sorted set. Only sorted sets have scores. */
export interface Element {
  readonly bytes: Uint8Array;
  readonly score?: number;
}

type OfElements = 'set' | 'list' | 'zset';

/**
 * Returns the elements of a collection, in order for a list.
 * @param fields The fields in the encoding of fields.ts.
 */
export function* elementsIn(of: OfElements, fields: Uint8Array): Paced<readonly Element[]> {
  if (of === 'set') return yield* mapPaced(eachFieldIn(fields), ({ name }) => ({ bytes: name }));
  if (of === 'zset') {
    const elements: Element[] = [];
    yield* forEachPaced(eachFieldIn(fields), ({ name, value }) => {
      const bytes = memberIn(name);
      if (bytes !== undefined) elements.push({ bytes, score: scoreIn(value) });
    });
    return elements;
  }
  const list = new List(yield* MemoryFields.of(eachFieldIn(fields)));
  return yield* mapPaced(yield* list.slice(0, list.length), (bytes) => ({ bytes }));
}

/**
 * Returns the fields of a new collection with these elements. The collection appears empty until the last field is
 * written.
 */
export function* fieldsOfNew(of: OfElements, elements: readonly Element[]): Paced<readonly Field[]> {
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
