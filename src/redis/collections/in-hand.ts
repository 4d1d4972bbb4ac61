/** Works on collections without a store, whose fields are all in memory, as in a dump or before they are written. */
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import { eachFieldIn, type Field } from '../../store/hashes/fields.js';
import { encodeValues } from '../../store/hashes/hash-answers.js';
import type { KeyRequest } from '../../store/requests.js';
import { forEachPaced, mapPaced, type Paced, sortPaced } from '../exec/pacing.js';
import { type KeyAnswer, NOTHING } from '../exec/plan.js';
import type { Steps } from './collection-draft.js';
import { List } from './list-commands.js';
import { memberIn, scoreIn, SortedSet } from './sorted-set.js';
import { inOrder } from './sorted-set-range-commands.js';

/** An element of a set, list or sorted set. Only sorted sets have scores. */
export interface Element {
  readonly bytes: Uint8Array;
  readonly score?: number;
}

type OfElements = 'set' | 'list' | 'zset';

/** The fields by name, in Latin-1. */
type Fields = LargeMap<Uint8Array>;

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
  const read = yield* readerOf(fields);
  return yield* read(function* () {
    const list = yield* List.open(EMPTY_BYTES);
    return yield* mapPaced(yield* list.slice(0, list.length), (bytes) => ({ bytes }));
  });
}

/**
 * Returns the fields of a new collection with these elements. The collection appears empty until the last field is
 * written.
 */
export function* fieldsOfNew(of: OfElements, elements: readonly Element[]): Paced<readonly Field[]> {
  if (of === 'set') return yield* mapPaced(elements, ({ bytes }) => ({ name: bytes, value: EMPTY_BYTES }));
  return yield* fieldsMadeBy(function* () {
    if (of === 'list') {
      const list = yield* List.open(EMPTY_BYTES);
      yield* list.push('right', yield* mapPaced(elements, ({ bytes }) => bytes));
      return yield* list.save();
    }
    const set = yield* SortedSet.open(EMPTY_BYTES);
    const members = yield* mapPaced(elements, ({ bytes, score = 0 }) => ({ member: bytes, score }));
    yield* set.fill(yield* sortPaced(members, inOrder));
    return yield* set.save();
  });
}

/**
 * Returns a function that runs read-only steps against the collection with these fields.
 * @param all The fields in the encoding of fields.ts.
 */
export function* readerOf(all: Uint8Array): Paced<<Result>(work: () => Steps<Result>) => Paced<Result>> {
  const known: Fields = new LargeMap();
  yield* forEachPaced(eachFieldIn(all), ({ name, value }) => known.set(toLatin1(name), value));
  return (work) => run(work, (request) => answerTo(request, known));
}

/** Returns the fields of the collection that `work` creates and saves once. */
export function* fieldsMadeBy(work: () => Steps<void>): Paced<readonly Field[]> {
  let fields: readonly Field[] = [];
  yield* run(work, (request) => {
    if (request.type !== 'change-hash') return NOTHING;
    if (request.change.type === 'set') fields = fields.concat(request.change.fields);
    return { type: 'change-hash', count: 0, value: null, version: 0 };
  });
  return fields;
}

/** The number of pages read between two pauses. */
const PAGES_A_PIECE = 50;

function* run<Result>(work: () => Steps<Result>, answer: (request: KeyRequest) => KeyAnswer): Paced<Result> {
  const steps = work();
  let next = steps.next();
  for (let pages = 0; next.done !== true;) {
    pages += next.value?.type === 'get' && next.value.hash?.type === 'fields' ? next.value.hash.names.length : 1;
    if (next.value === undefined || pages >= PAGES_A_PIECE) {
      pages = 0;
      yield;
    }
    next = steps.next(next.value === undefined ? NOTHING : answer(next.value));
  }
  return next.value;
}

function answerTo(request: KeyRequest, fields: Fields): KeyAnswer {
  assert(request.type === 'get' && request.hash?.type === 'fields', 'fields at hand are read by their names');
  const values = request.hash.names.map((name) => fields.get(toLatin1(name)));
  return { type: 'get', value: encodeValues(values), version: 0 };
}
