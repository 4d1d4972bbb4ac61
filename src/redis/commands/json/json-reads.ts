/** Implements the JSON commands that only read. */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { Paced } from '../../../base/paced.js';
import { arg, CommandError, integer, MAX_INT64, unlessWrongType, word } from '../../definition/command.js';
import type { JsonNumber } from '../../json/numbers.js';
import { arrayOf, checkResultBytes, layOut, type Layout, Output } from '../../json/output.js';
import { isLegacyPath, type Path } from '../../json/path.js';
import { type Kind, kindOf, nameOf, numberOf, rootOf, textOf, type Value } from '../../json/scanner.js';
import { checkValueCount, clampIndex, select } from '../../json/select.js';
import { CLOSE_OBJECT, COLON, OPEN_OBJECT, quoted, VALUE_COST } from '../../json/syntax.js';
import type { Reply } from '../../resp/replies.js';
import { isPaced, mapRequests } from '../../spec/handler.js';
import { checkArity, type JsonCall, type JsonHandler, missingKey, missingPath, wrongKind } from './json-call.js';

const MAX_LAYOUT_BYTES = 1_024;
const MAX_BYTES_OF_PATHS = 1024 * 1024;

/** Returns the text of the first value for a legacy path, and otherwise that of an array of all. */
function* selectedText(call: JsonCall, root: Value, { steps, isLegacy }: Path): Paced<Uint8Array | undefined> {
  if (call.spend()) yield;
  const values = yield* select(call, root, steps);
  return isLegacy ? values[0] && textOf(values[0]) : yield* arrayOf(call, values, textOf);
}

export const get: JsonHandler = function* (call, args) {
  const layout: Layout = { indent: EMPTY_BYTES, newline: EMPTY_BYTES, space: EMPTY_BYTES };
  const paths = new Map<string, Buffer>();
  let [count, bytes, isLegacy] = [0, 0, true];
  for (let i = 1; i < args.length; i++) {
    const option = arg(args, i).length <= 'noescape'.length ? word(args, i) : '';
    if (call.spend()) yield;
    if (option === 'indent' || option === 'newline' || option === 'space') {
      checkArity(++i < args.length, 'json.get');
      if ((layout[option] = arg(args, i)).length > MAX_LAYOUT_BYTES)
        throw new CommandError(`ERR ${option.toUpperCase()} may have at most ${MAX_LAYOUT_BYTES} bytes`);
    } else if (option === 'format') {
      if (word(args, ++i) !== 'string') throw new CommandError('ERR wrong reply format: only STRING is supported');
    } else if (option !== 'noescape') {
      if ((bytes += arg(args, i).length) > MAX_BYTES_OF_PATHS)
        throw new CommandError(`ERR the paths may have at most ${MAX_BYTES_OF_PATHS} bytes together`);
      const name = arg(args, i).toString();
      paths.set(name, arg(args, i));
      isLegacy &&= isLegacyPath(name);
      count++;
    }
  }
  const root = call.read();
  const output = new Output(call).add(OPEN_OBJECT);
  // A parsed path takes a hundred times the memory of its text, so only one exists at a time.
  for (const [name, path] of count === 0 ? [['.'] as const] : paths) {
    const { steps } = yield* call.path(path);
    if (call.spend()) yield;
    if (root === undefined) continue;
    const text = (yield* selectedText(call, root, { steps, isLegacy })) ?? missingPath();
    if (count <= 1) return yield* layOut(call, text, layout);
    output.addChild(quoted(name), COLON, text);
  }
  return root === undefined ? null : yield* layOut(call, yield* output.add(CLOSE_OBJECT).finish(), layout);
};

export const mget: JsonHandler = function* (call, args) {
  const path = yield* call.path(args.at(-1));
  const replies: Reply[] = [];
  let bytes = 0;
  for (const root of yield* mapRequests(call.context, args.slice(0, -1), (key) =>
    unlessWrongType(() => call.read(key)),
  )) {
    const text = root && (yield* selectedText(call, root, path));
    checkResultBytes((bytes += text?.length ?? 0));
    replies.push(text ?? null);
  }
  return replies;
};

/** The replies of Redis to the exceptional cases follow no rule, so each command lists its own. */
interface Query {
  /** Values of other kinds have no result. */
  readonly kind?: Kind;
  readonly resultOf: (value: Value) => Reply | Paced<Reply>;
  /** By default a legacy path gets null, and another an error. */
  readonly ifNoKey?: (path: Path) => Reply;
  /** These two concern only legacy paths. By default both are errors. */
  readonly ifNoValue?: () => Reply;
  readonly ifOtherKind?: (kind: Kind) => Reply;
}

const nothing = (): null => null;

function* query(call: JsonCall, [key, text]: readonly Buffer[], spec: Query): Paced<Reply> {
  const { kind, resultOf, ifNoKey, ifNoValue = missingPath, ifOtherKind = wrongKind } = spec;
  const root = call.read(key);
  const path = yield* call.path(text);
  if (root === undefined) return ifNoKey ? ifNoKey(path) : path.isLegacy ? null : missingKey();
  const replies: Reply[] = [];
  for (const value of yield* select(call, root, path.steps)) {
    const isOther = kind !== undefined && kindOf(value) !== kind;
    if (isOther && path.isLegacy) return ifOtherKind(kind);
    const result = isOther ? null : resultOf(value);
    const reply = isPaced(result) ? yield* result : result;
    if (path.isLegacy) return reply;
    replies.push(reply);
    if (call.spend(4 * VALUE_COST)) yield;
  }
  return path.isLegacy ? ifNoValue() : replies;
}

function typeOf(value: Value): string {
  return kindOf(value) === 'number' && typeof numberOf(value) === 'bigint' ? 'integer' : kindOf(value);
}

export const type: JsonHandler = function* (call, args) {
  const types = yield* query(call, args, { resultOf: typeOf, ifNoKey: nothing, ifNoValue: nothing });
  return { type: 'by-protocol', 2: types, 3: [types] };
};

export const strlen: JsonHandler = (call, args) =>
  query(call, args, {
    kind: 'string',
    *resultOf(value) {
      return (yield* call.unquote(textOf(value))).length;
    },
  });

export const arrlen: JsonHandler = (call, args) =>
  query(call, args, { kind: 'array', resultOf: (value) => call.count(value), ifOtherKind: missingPath });

export const objlen: JsonHandler = (call, args) =>
  query(call, args, {
    kind: 'object',
    resultOf: (value) => call.count(value),
    ifNoKey: ({ isLegacy }) => (isLegacy ? null : missingPath('object')),
    ifNoValue: nothing,
  });

export const objkeys: JsonHandler = (call, args) => {
  let [count, bytes] = [0, 0];
  function* resultOf(object: Value): Paced<Reply> {
    const names: Reply[] = [];
    for (let child = yield* call.next(object); child !== undefined; child = yield* call.next(object, child)) {
      checkValueCount(++count);
      call.onValueHeld();
      checkResultBytes((bytes += child.start - child.memberStart));
      names.push(yield* call.unquote(nameOf(child)));
    }
    return names;
  }
  return query(call, args, { kind: 'object', resultOf, ifNoValue: nothing, ifOtherKind: missingPath });
};

export const arrindex: JsonHandler = function* (call, args) {
  checkArity(args.length <= 5, 'json.arrindex');
  const [start = 0, stop = 0] = args.slice(3).map(integer);
  const wanted = rootOf((yield* call.parse(arg(args, 2))).text);
  function* resultOf(array: Value): Paced<number> {
    const length = start === 0 && stop >= 0 ? Infinity : yield* call.count(array);
    const end = clampIndex(stop || length, length);
    let child = yield* call.element(array, clampIndex(start, length, length - 1));
    for (; child !== undefined && child.index < end; child = yield* call.next(array, child))
      if (yield* call.areEqual(child, wanted, true)) return child.index;
    return -1;
  }
  return yield* query(call, args, { kind: 'array', resultOf, ifNoKey: () => missingPath() });
};

/** The integers of RESP are signed. */
export function numberReply(value: JsonNumber): Reply {
  return typeof value === 'bigint' && value <= MAX_INT64 ? value : { type: 'double', value: Number(value) };
}

export const resp: JsonHandler = (call, args) => {
  let [count, bytes] = [0, 0];
  function* resultOf(value: Value): Paced<Reply> {
    const kind = kindOf(value);
    checkValueCount(++count);
    call.onValueHeld();
    checkResultBytes((bytes += (kind === 'string' ? value.end : value.start) - value.memberStart));
    if (call.spend(4 * VALUE_COST)) yield;
    if (kind === 'null') return null;
    if (kind === 'number') return numberReply(numberOf(value));
    if (kind === 'string') return yield* call.unquote(textOf(value));
    if (kind === 'boolean') return { type: 'status', text: String.fromCharCode(...textOf(value)) };
    const items: Reply[] = [{ type: 'status', text: kind === 'array' ? '[' : '{' }];
    for (let child = yield* call.next(value); child !== undefined; child = yield* call.next(value, child)) {
      if (kind === 'object') items.push(yield* call.unquote(nameOf(child)));
      items.push(yield* resultOf(child));
    }
    return items;
  }
  return query(call, args, { resultOf, ifNoKey: nothing });
};

export const debug: JsonHandler = (call, args) => {
  if (word(args, 0) !== 'memory') throw new CommandError('ERR unknown subcommand - try `JSON.DEBUG HELP`');
  checkArity(args.length > 1, 'json.debug');
  return query(call, args.slice(1), {
    resultOf: ({ start, end }) => end - start,
    ifNoKey: ({ isLegacy }) => (isLegacy ? 0 : []),
  });
};
