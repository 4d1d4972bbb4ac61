/** Collections without a store: their fields are at hand, as in a dump, or before they are written. */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { type Field, fieldsIn } from '../../../store/hashes/fields.js';
import { encodeValues } from '../../../store/hashes/hash-answers.js';
import type { KeyRequest } from '../../../store/requests.js';
import type { KeyAnswer } from '../plan.js';
import type { Steps } from './collection-draft.js';
import { List } from './list-commands.js';
import { memberIn, scoreIn, SortedSet } from './sorted-set.js';
import { inOrder } from './sorted-set-range-commands.js';

/** Of a set, a list or a sorted set; only that has scores. */
export interface Element {
  readonly bytes: Uint8Array;
  readonly score?: number;
}

type OfElements = 'set' | 'list' | 'zset';

/** By name, in Latin-1. */
type Fields = Map<string, Uint8Array>;

/** Of a list, in their order. @param fields as fields.ts has them */
export function elementsIn(of: OfElements, fields: Uint8Array): readonly Element[] {
  const all = fieldsIn(fields);
  if (of === 'set') return all.map(({ name }) => ({ bytes: name }));
  if (of === 'zset') {
    return all.flatMap(({ name, value }) => {
      const bytes = memberIn(name);
      return bytes === undefined ? [] : [{ bytes, score: scoreIn(value) }];
    });
  }
  return readerOf(all)(function* () {
    const list = yield* List.open(EMPTY_BYTES);
    return yield* list.slice(0, list.length);
  }).map((bytes) => ({ bytes }));
}

/** Those of a collection that has these elements. Until the last field is there, it seems to be empty. */
export function fieldsOfNew(of: OfElements, elements: readonly Element[]): readonly Field[] {
  if (of === 'set') return elements.map(({ bytes }) => ({ name: bytes, value: EMPTY_BYTES }));
  return fieldsMadeBy(function* () {
    if (of === 'list') {
      const list = yield* List.open(EMPTY_BYTES);
      yield* list.push(
        'right',
        elements.map(({ bytes }) => bytes),
      );
      return yield* list.save();
    }
    const set = yield* SortedSet.open(EMPTY_BYTES);
    const members = elements.map(({ bytes, score = 0 }) => ({ member: bytes, score }));
    for (const scored of members.sort(inOrder)) yield* set.append(scored);
    return yield* set.save();
  });
}

/** Carries out steps that read the collection with these fields. */
export function readerOf(all: readonly Field[]): <Result>(work: () => Steps<Result>) => Result {
  const known: Fields = new Map(all.map(({ name, value }) => [toLatin1(name), value]));
  return (work) => run(known, work);
}

/** Those of the collection that `work` begins. */
export function fieldsMadeBy(work: () => Steps<void>): readonly Field[] {
  const fields: Fields = new Map();
  run(fields, work);
  return [...fields].map(([name, value]) => ({ name: fromLatin1(name), value }));
}

function run<Result>(fields: Fields, work: () => Steps<Result>): Result {
  const steps = work();
  let next = steps.next();
  while (next.done !== true) next = steps.next(answerTo(next.value, fields));
  return next.value;
}

function answerTo(request: KeyRequest, fields: Fields): KeyAnswer {
  if (request.type === 'get' && request.hash?.type === 'fields') {
    const values = request.hash.names.map((name) => fields.get(toLatin1(name)));
    return { type: 'get', value: encodeValues(values), version: 0 };
  }
  if (request.type !== 'change-hash' || request.change.type !== 'set')
    throw new Error(`a ${request.type} is not for fields at hand`);
  for (const { name, value } of request.change.fields) fields.set(toLatin1(name), value);
  return { type: 'change-hash', count: 0, value: null, version: 0 };
}
