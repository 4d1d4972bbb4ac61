/** Navigates documents in the stored form (normalize.ts). A value is a range of their bytes, so no tree is built. */
import { ByteWriter } from '../../base/byte-writer.js';
import { bytesEqual, toLatin1 } from '../../base/bytes.js';
import type { Paced } from '../../base/paced.js';
import { compareNumbers, type JsonNumber, parseNumber } from './numbers.js';
import {
  BACKSLASH,
  BYTES_PER_SLICE,
  CLOSE_ARRAY,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  OPEN_ARRAY,
  OPEN_OBJECT,
  QUOTE,
  SHORT_ESCAPES,
  VALUE_COST,
} from './syntax.js';

export interface Value {
  readonly document: Uint8Array;
  /** The start of its name if it is a member of an object, and otherwise `start`. */
  readonly memberStart: number;
  readonly start: number;
  readonly end: number;
  /** The number of containers around it. */
  readonly depth: number;
  /** Its position within its parent. */
  readonly index: number;
}

export type Kind = 'object' | 'array' | 'string' | 'number' | 'boolean' | 'null';

const KINDS: Readonly<Record<string, Kind>> = {
  '{': 'object',
  '[': 'array',
  '"': 'string',
  t: 'boolean',
  f: 'boolean',
  n: 'null',
};

export function rootOf(document: Uint8Array, depth = 0): Value {
  return { document, memberStart: 0, start: 0, end: document.length, depth, index: 0 };
}

export function kindOf({ document, start }: Value): Kind {
  return KINDS[String.fromCharCode(document[start]!)] ?? 'number';
}

export function hasChildren({ document, start, end }: Value): boolean {
  return end - start > 2 && (document[start] === OPEN_ARRAY || document[start] === OPEN_OBJECT);
}

export function textOf({ document, start, end }: Value): Uint8Array {
  return document.subarray(start, end);
}

/** Returns the name of a member, with its quotes. */
export function nameOf({ document, memberStart, start }: Value): Uint8Array {
  return document.subarray(memberStart, start - 1);
}

export function numberOf(value: Value): JsonNumber {
  return parseNumber(toLatin1(textOf(value)));
}

/** One scanner counts all the work of a command, so that many small steps pause like one large one. */
export class Scanner {
  /** The work since the last pause, in scanned bytes. */
  spent = 0;
  /** Is told of each value for which the command keeps an object, so that it can claim the memory. */
  onValueHeld?(): void;

  /** Returns whether the caller must pause. */
  spend(bytes = VALUE_COST): boolean {
    if ((this.spent += bytes) < BYTES_PER_SLICE) return false;
    this.spent = 0;
    return true;
  }

  /** Returns the child after `previous`, or the first one. */
  *next(parent: Value, previous?: Value): Paced<Value | undefined> {
    const { document } = parent;
    const memberStart = (previous?.end ?? parent.start) + 1;
    const last = parent.end - 1;
    if (memberStart >= last || !hasChildren(parent)) return undefined;
    let start = memberStart;
    let at = memberStart;
    let depth = 0;
    let isInString = false;
    for (let limit = at; at >= limit && at < last;) {
      const from = at;
      for (limit = Math.min(last, at + BYTES_PER_SLICE); at < limit; at++) {
        const byte = document[at];
        if (byte === QUOTE) isInString = !isInString;
        else if (isInString) at += byte === BACKSLASH ? 1 : 0;
        else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++;
        else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--;
        else if (depth === 0 && byte === COLON) start = at + 1;
        else if (depth === 0 && byte === COMMA) break;
      }
      if (this.spend(VALUE_COST + at - from)) yield;
    }
    return { document, memberStart, start, end: at, depth: parent.depth + 1, index: (previous?.index ?? -1) + 1 };
  }

  *find(parent: Value, isWanted: (child: Value) => boolean): Paced<Value | undefined> {
    let child = yield* this.next(parent);
    while (child !== undefined && !isWanted(child)) child = yield* this.next(parent, child);
    return child;
  }

  *count(parent: Value): Paced<number> {
    return ((yield* this.find(parent, ({ end }) => end === parent.end - 1))?.index ?? -1) + 1;
  }

  element(array: Value, index: number): Paced<Value | undefined> {
    return this.find(array, (child) => child.index === index);
  }

  /** @param name It includes its quotes. */
  member(object: Value, name: Uint8Array): Paced<Value | undefined> {
    return this.find(
      object,
      (child) => child.start - child.memberStart === name.length + 1 && bytesEqual(nameOf(child), name),
    );
  }

  /** Returns the UTF-8 of a quoted string. Each stored escape stands for one byte. */
  *unquote(text: Uint8Array): Paced<Uint8Array> {
    if (this.spend(VALUE_COST + text.length)) yield;
    if (text.length < BYTES_PER_SLICE && !text.includes(BACKSLASH)) return text.subarray(1, -1);
    const bytes = new ByteWriter(text.length);
    for (let at = 1; at < text.length - 1; at++) {
      const byte = text[at] === BACKSLASH ? SHORT_ESCAPES.get(text[++at]!) : text[at];
      bytes.uint8(byte ?? parseInt(toLatin1(text.subarray(at + 1, (at += 4) + 1)), 16));
      if (this.spend(byte === undefined ? VALUE_COST : 2)) yield;
    }
    return bytes.written();
  }

  /**
   * Ignores the order of members.
   * @param isStrict Whether 1 differs from 1.0.
   */
  *areEqual(a: Value, b: Value, isStrict: boolean): Paced<boolean> {
    const kind = kindOf(a);
    if (this.spend(4 * VALUE_COST + Math.min(a.end - a.start, b.end - b.start))) yield;
    if (bytesEqual(textOf(a), textOf(b))) return true;
    if (kind !== kindOf(b)) return false;
    if (kind === 'number') {
      const [x, y] = [numberOf(a), numberOf(b)];
      return isStrict ? x === y : compareNumbers(x, y) === 0;
    }
    if (!hasChildren(a) || (yield* this.count(a)) !== (yield* this.count(b))) return false;
    let other: Value | undefined;
    for (let child = yield* this.next(a); child !== undefined; child = yield* this.next(a, child)) {
      other = yield* this.next(b, other);
      if (kind === 'object' && (other === undefined || !bytesEqual(nameOf(other), nameOf(child))))
        other = yield* this.member(b, nameOf(child));
      if (other === undefined || !(yield* this.areEqual(child, other, isStrict))) return false;
    }
    return true;
  }
}
