/**
 * Converts the CBOR (RFC 8949) in which RedisJSON saves documents from Redis 8.8 on to the text that its JSON.GET returns.
 * Arrays of numbers are little-endian typed arrays (RFC 8746).
 */
import { type Token, Tokenizer, Type } from 'cborg';
import { formatNumber, type JsonNumber } from '../json/numbers.js';
import { MAX_DEPTH } from '../json/syntax.js';
import { badFormat } from './dump-strings.js';

const PART_LENGTH = 8 * 1024;

/** Yields the text in parts that take a few milliseconds at most. Throws a DumpError unless `cbor` is one document. */
export function* textOfCbor(cbor: Uint8Array): Generator<Uint8Array, void> {
  let part = '';
  for (const piece of piecesOf(new Tokenizer(cbor, { allowBigInt: true, rejectInvalidUtf8: true }))) {
    if ((part += piece).length < PART_LENGTH) continue;
    yield Buffer.from(part);
    part = '';
  }
  yield Buffer.from(part);
}

interface Container {
  readonly isObject: boolean;
  /** A member counts as two items. */
  readonly items: number;
  read: number;
}

function* piecesOf(tokens: Tokenizer): Generator<string, void> {
  const open: Container[] = [];
  do {
    const parent = open.at(-1);
    if (parent !== undefined && parent.read === parent.items) {
      open.pop();
      yield parent.isObject ? '}' : ']';
      continue;
    }
    const token = nextToken(tokens);
    if (parent !== undefined) yield separatorBefore(token, parent);
    if (token.type === Type.map || token.type === Type.array) {
      const isObject = token.type === Type.map;
      // The margin lets the import name a document that is only nested too deeply.
      if (open.push({ isObject, items: Number(token.value) * (isObject ? 2 : 1), read: 0 }) > 64 * MAX_DEPTH)
        throw badFormat();
      yield isObject ? '{' : '[';
    } else if (token.type === Type.string) yield* stringPieces(String(token.value));
    else if (token.type === Type.tag) yield* arrayPieces(Number(token.value), nextToken(tokens).value);
    else yield scalarText(token);
  } while (open.length > 0);
  if (!tokens.done()) throw badFormat();
}

function nextToken(tokens: Tokenizer): Token {
  try {
    return tokens.next();
  } catch {
    throw badFormat();
  }
}

function separatorBefore({ type }: Token, parent: Container): string {
  const index = parent.read++;
  if (parent.isObject && index % 2 === 1) return ':';
  if (parent.isObject && type !== Type.string) throw badFormat();
  return index === 0 ? '' : ',';
}

const LITERALS: ReadonlySet<Type> = new Set([Type.uint, Type.negint, Type.true, Type.false, Type.null]);

function scalarText(token: Token): string {
  if (token.type === Type.float) return numberText(Number(token.value));
  if (!LITERALS.has(token.type)) throw badFormat();
  return String(token.value);
}

const numberText = (value: JsonNumber): string => (Number.isFinite(Number(value)) ? formatNumber(value) : 'null');

/** A surrogate pair that is split becomes two escapes, which mean the same. */
function* stringPieces(text: string): Generator<string, void> {
  yield '"';
  for (let at = 0; at < text.length; at += PART_LENGTH)
    yield JSON.stringify(text.slice(at, at + PART_LENGTH)).slice(1, -1);
  yield '"';
}

type ElementFormat = readonly [bytes: number, read: (view: DataView, at: number) => JsonNumber];

/** The formats by tag. The last is RedisJSON's own tag for bfloat16. */
const ELEMENTS: ReadonlyMap<number, ElementFormat> = new Map<number, ElementFormat>([
  [64, [1, (view, at) => BigInt(view.getUint8(at))]],
  [69, [2, (view, at) => BigInt(view.getUint16(at, true))]],
  [70, [4, (view, at) => BigInt(view.getUint32(at, true))]],
  [71, [8, (view, at) => view.getBigUint64(at, true)]],
  [72, [1, (view, at) => BigInt(view.getInt8(at))]],
  [77, [2, (view, at) => BigInt(view.getInt16(at, true))]],
  [78, [4, (view, at) => BigInt(view.getInt32(at, true))]],
  [79, [8, (view, at) => view.getBigInt64(at, true)]],
  [84, [2, (view, at) => halfOf(view.getUint16(at, true), 10)]],
  [85, [4, (view, at) => singleOf(view.getFloat32(at, true))]],
  [86, [8, (view, at) => view.getFloat64(at, true)]],
  [65_536, [2, (view, at) => halfOf(view.getUint16(at, true), 7)]],
]);

function* arrayPieces(tag: number, content: unknown): Generator<string, void> {
  const [bytes = 0, read] = ELEMENTS.get(tag) ?? [];
  if (read === undefined || !(content instanceof Uint8Array) || content.length % bytes !== 0) throw badFormat();
  const view = new DataView(content.buffer, content.byteOffset, content.length);
  yield '[';
  for (let at = 0; at < content.length; at += bytes) yield (at === 0 ? '' : ',') + numberText(read(view, at));
  yield ']';
}

const singleOf = (value: number): number => shortest(value, (near) => Math.fround(near) === value);

/** Decodes a float of 16 bits. Redis prints a whole number in full. */
function halfOf(bits: number, fractionBits: number): number {
  const one = 2 ** fractionBits;
  const bias = 2 ** (14 - fractionBits) - 1;
  const magnitudeOf = (code: number): number =>
    (code < one ? code / one : 1 + (code % one) / one) * 2 ** (Math.max(1, code >> fractionBits) - bias);
  const code = bits & 0x7fff;
  if (code >> fractionBits > 2 * bias) return NaN;
  const exact = magnitudeOf(code);
  const isNearest = (near: number): boolean =>
    magnitudeOf(code - 1) + exact < 2 * near && 2 * near < exact + magnitudeOf(code + 1);
  return (code === bits ? 1 : -1) * (Number.isInteger(exact) ? exact : shortest(exact, isNearest));
}

/** Returns the decimal with the fewest digits that stands for a narrow float: 0.3 instead of 0.30000001192092896. */
function shortest(value: number, standsFor: (near: number) => boolean): number {
  for (let digits = 1; digits <= 9 && value !== 0; digits++) {
    const near = Number(value.toPrecision(digits));
    if (standsFor(near)) return near;
  }
  return value;
}
