/** Changes values within a document. The text around them is copied unchanged. */
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { filterPaced, mapPaced, type Paced, sortPaced } from '../../base/paced.js';
import { mapKeyOf } from './normalize.js';
import { checkResultBytes, Output } from './output.js';
import { kindOf, nameOf, rootOf, type Scanner, textOf, type Value } from './scanner.js';
import {
  checkDocumentBytes,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  JsonError,
  MAX_DEPTH,
  OPEN_OBJECT,
  VALUE_COST,
} from './syntax.js';

/** Returns the new text of the target with this index. `value` includes the changes to the targets within it. */
export type Change = (value: Value, index: number) => Uint8Array | Paced<Uint8Array>;

/** Returns the document with all targets changed, inner ones first. A target that is listed twice is changed twice. */
export function* rewrite(scanner: Scanner, root: Value, targets: readonly Value[], change: Change): Paced<Uint8Array> {
  const { document } = root;
  const order = yield* sortPaced(
    yield* mapPaced(targets.keys(), Number),
    (a, b) => targets[a]!.start - targets[b]!.start,
  );
  let next = 0;
  /** It bounds the unfinished texts of all levels together. */
  let growth = 0;
  const startsBefore = (offset: number): boolean => next < order.length && targets[order[next]!]!.start < offset;
  function* rewritten(value: Value): Paced<Uint8Array> {
    const first = next;
    while (startsBefore(value.start + 1)) next++;
    const own = order.slice(first, next);
    let text = textOf(value);
    if (startsBefore(value.end)) {
      const output = new Output(scanner);
      let at = value.start;
      while (startsBefore(value.end)) {
        const inner = targets[order[next]!]!;
        checkDocumentBytes(output.add(document.subarray(at, inner.start), yield* rewritten(inner)).length);
        at = inner.end;
      }
      text = yield* output.add(document.subarray(at, value.end)).finish();
    }
    for (const index of own) {
      growth -= text.length;
      const changed = change(rootOf(text, value.depth), index);
      text = changed instanceof Uint8Array ? changed : yield* changed;
      checkResultBytes((growth += text.length));
      if (scanner.spend(8 * VALUE_COST)) yield;
    }
    checkDocumentBytes(text.length);
    return text;
  }
  return yield* rewritten(root);
}

/** Checks that the target may be replaced with a value of this depth. */
export function checkDepth(target: Value, depth: number): void {
  if (target.depth + depth > MAX_DEPTH) throw new JsonError(`recursion limit exceeded: more than ${MAX_DEPTH} levels`);
}

/** Returns the values that no other one contains, once each and in the order of the document. */
export function* outermost(values: readonly Value[]): Paced<readonly Value[]> {
  let end = 0;
  return yield* filterPaced(yield* sortPaced(values, (a, b) => a.start - b.start), (value) => {
    const isOutside = value.start >= end;
    end = Math.max(end, value.end);
    return isOutside;
  });
}

/** @param values The result of `outermost`, without the root. */
export function* without(scanner: Scanner, { document }: Value, values: readonly Value[]): Paced<Uint8Array> {
  const output = new Output(scanner);
  let at = 0;
  for (const { memberStart, end, index } of values) {
    // A value takes the comma before it along, or else the one after it.
    const isFirst = index === 0 || at === memberStart;
    output.add(document.subarray(at, isFirst ? memberStart : memberStart - 1));
    at = isFirst && document[end] === COMMA ? end + 1 : end;
    if (scanner.spend()) yield;
  }
  return yield* output.add(document.subarray(at)).finish();
}

/**
 * Applies a merge patch (RFC 7396). Only the members of the patch are indexed.
 * @param indexed The number of members in the enclosing objects of the patch.
 */
export function* merge(scanner: Scanner, target: Value | undefined, patch: Value, indexed = 0): Paced<Uint8Array> {
  if (kindOf(patch) !== 'object') return textOf(patch);
  /** An applied change becomes undefined. */
  const changes = new LargeMap<Value | undefined>();
  for (let child = yield* scanner.next(patch); child !== undefined; child = yield* scanner.next(patch, child)) {
    if (++indexed > LIMITS.maxAtomicItems)
      throw new JsonError(`the patch has more than ${LIMITS.maxAtomicItems} members; split it`);
    changes.set(yield* mapKeyOf(nameOf(child)), child);
    if (scanner.spend(4 * VALUE_COST)) yield;
  }
  const output = new Output(scanner).add(OPEN_OBJECT);
  function* add(change: Value | undefined, old?: Value): Paced<void> {
    if (change !== undefined && kindOf(change) !== 'null')
      output.addChild(nameOf(change), COLON, yield* merge(scanner, old, change, indexed));
    if (scanner.spend(4 * VALUE_COST)) yield;
  }
  if (target !== undefined && kindOf(target) === 'object') {
    let [at, left] = [target.start + 1, changes.size];
    const keepUntil = (end: number): unknown => at < end && output.addChild(target.document.subarray(at, end));
    for (let old = yield* scanner.next(target); old && left > 0; old = yield* scanner.next(target, old)) {
      if (scanner.spend(4 * VALUE_COST)) yield;
      const name = yield* mapKeyOf(nameOf(old));
      const change = changes.get(name);
      if (change === undefined) continue;
      changes.set(name, undefined);
      left--;
      keepUntil(old.memberStart - 1);
      yield* add(change, old);
      at = old.end + 1;
    }
    keepUntil(target.end - 1);
  }
  for (const [, change] of changes) yield* add(change);
  return yield* output.add(CLOSE_OBJECT).finish();
}
