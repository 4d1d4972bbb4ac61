/** Encodes the value of a key of any type, behind one byte for that type. */
import { type Collection, collectionNumber, collectionOf } from '../collection.js';
import { type DocumentKind, documentNumber, documentOf, isCollection } from '../data-types.js';

const ANY_DOCUMENT = 128;

/** The value of a key of any type. A string has neither `of` nor `as`. */
export interface AnyValue {
  readonly of: Collection | undefined;
  readonly as?: DocumentKind | undefined;
  readonly value: Uint8Array;
}

/** @param type Undefined for a string. */
export function encodeAny(type: Collection | DocumentKind | undefined, value: Uint8Array): Uint8Array {
  const answer = new Uint8Array(1 + value.length);
  if (type !== undefined)
    answer[0] = isCollection(type) ? 1 + collectionNumber(type) : ANY_DOCUMENT + documentNumber(type);
  answer.set(value, 1);
  return answer;
}

/** Decodes an `any` reply. The value is a view of the input. */
export function decodeAny(answer: Uint8Array): AnyValue {
  const [kind = 0] = answer;
  if (kind > ANY_DOCUMENT) return { of: undefined, as: documentOf(kind - ANY_DOCUMENT), value: answer.subarray(1) };
  return { of: kind === 0 ? undefined : collectionOf(kind - 1), value: answer.subarray(1) };
}
