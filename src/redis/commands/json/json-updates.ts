/** Implements the JSON commands that change numbers, booleans, strings and arrays. */
import { mapPaced, type Paced } from '../../../base/paced.js';
import { arg, CommandError, integer } from '../../definition/command.js';
import { checkDepth, without } from '../../json/edit.js';
import { formatNumber, isExactInteger, type JsonNumber } from '../../json/numbers.js';
import { arrayOf, join, Output } from '../../json/output.js';
import { kindOf, numberOf, rootOf, textOf } from '../../json/scanner.js';
import { clampIndex } from '../../json/select.js';
import { CLOSE_ARRAY, OPEN_ARRAY } from '../../json/syntax.js';
import { errorReply, type Reply } from '../../resp/replies.js';
import { checkArity, type JsonCall, type JsonHandler, type Updated, wrongKind } from './json-call.js';
import { numberReply } from './json-reads.js';

/** This is the exact text of Redis. */
const NO_NUMBER = errorReply('ERR Path does not exist or does not contains a number');

function calculate(a: JsonNumber, operator: '+' | '*', b: JsonNumber): JsonNumber {
  if (typeof a === 'bigint' && typeof b === 'bigint') {
    const exact = operator === '+' ? a + b : a * b;
    if (!isExactInteger(exact)) throw new CommandError('ERR numeric overflow');
    return exact;
  }
  const result = operator === '+' ? Number(a) + Number(b) : Number(a) * Number(b);
  if (!Number.isFinite(result)) throw new CommandError('ERR result is not a number');
  return result;
}

const numberText = (value: JsonNumber | null): Buffer => Buffer.from(value === null ? 'null' : formatNumber(value));

export function arithmetic(operator: '+' | '*'): JsonHandler {
  return function* (call, args) {
    const path = yield* call.path(args[1]);
    const operand = rootOf((yield* call.parse(arg(args, 2))).text);
    const { all, last } = yield* call.update(path, 'number', (value): Updated<JsonNumber> => {
      if (kindOf(operand) !== 'number') throw new CommandError('ERR bad input number');
      const result = calculate(numberOf(value), operator, numberOf(operand));
      return [numberText(result), result];
    });
    const legacy = last === undefined ? NO_NUMBER : numberText(last);
    return {
      type: 'by-protocol',
      2: path.isLegacy ? legacy : yield* arrayOf(call, all, numberText),
      3: yield* mapPaced(all, (result) => (result === null ? null : numberReply(result))),
    };
  };
}

export const toggle: JsonHandler = function* (call, args) {
  const path = yield* call.path(args[1]);
  return yield* call.updateReply(path, 'boolean', (value) => {
    const result = textOf(value).length === 'false'.length;
    return [Buffer.from(String(result)), path.isLegacy ? String(result) : Number(result)];
  });
};

export const strappend: JsonHandler = function* (call, args) {
  checkArity(args.length <= 3, 'json.strappend');
  const path = yield* call.path(args.length === 3 ? args[1] : undefined);
  const { text } = yield* call.parse(arg(args, args.length - 1));
  return yield* call.updateReply(path, 'string', function* (value): Paced<Updated<Reply>> {
    if (kindOf(rootOf(text)) !== 'string') wrongKind('string');
    const longer = yield* join(call, textOf(value).subarray(0, -1), text.subarray(1));
    return [longer, (yield* call.unquote(longer)).length];
  });
};

/** @param index Undefined for the end. */
function* insert(call: JsonCall, path: Buffer, index: number | undefined, values: readonly Buffer[]): Paced<Reply> {
  const list = new Output(call).add(OPEN_ARRAY);
  let depth = 0;
  for (const value of values) {
    const json = yield* call.parse(value);
    list.addChild(json.text);
    depth = Math.max(depth, json.depth);
  }
  const elements = (yield* list.finish()).subarray(1);
  return yield* call.updateReply(yield* call.path(path), 'array', function* (array): Paced<Updated<Reply>> {
    checkDepth(array, 1 + depth);
    const length = yield* call.count(array);
    if (Math.abs(index ?? 0) > length) throw new CommandError('ERR index out of bounds');
    const next = index === undefined ? undefined : yield* call.element(array, clampIndex(index, length));
    const { document, start, end } = array;
    const before = document.subarray(start, Math.max(start + 1, (next?.start ?? end) - 1));
    const output = new Output(call).add(before).addChild(elements);
    if (next !== undefined) output.addChild(document.subarray(next.start, end - 1));
    return [yield* output.add(CLOSE_ARRAY).finish(), length + values.length];
  });
}

export const arrappend: JsonHandler = (call, args) => insert(call, arg(args, 1), undefined, args.slice(2));

export const arrinsert: JsonHandler = (call, args) => insert(call, arg(args, 1), integer(arg(args, 2)), args.slice(3));

export const arrpop: JsonHandler = function* (call, args) {
  checkArity(args.length <= 3, 'json.arrpop');
  const index = args.length === 3 ? integer(arg(args, 2)) : -1;
  return yield* call.updateReply(yield* call.path(args[1]), 'array', function* (array): Paced<Updated<Reply>> {
    const length = yield* call.count(array);
    const popped = yield* call.element(array, clampIndex(index, length, length - 1));
    if (popped === undefined) return [textOf(array), null];
    // A view would keep each version of an array alive that the path selects repeatedly.
    return [yield* without(call, array, [popped]), yield* join(call, textOf(popped))];
  });
};

export const arrtrim: JsonHandler = function* (call, args) {
  const [start, stop] = [integer(arg(args, 2)), integer(arg(args, 3))];
  return yield* call.updateReply(yield* call.path(args[1]), 'array', function* (array): Paced<Updated<Reply>> {
    const length = yield* call.count(array);
    const first = yield* call.element(array, clampIndex(start, length));
    const last = yield* call.element(array, clampIndex(stop, length, length - 1));
    if (first === undefined || last === undefined || first.index > last.index) return [Buffer.from('[]'), 0];
    const kept = array.document.subarray(first.start, last.end);
    return [yield* join(call, OPEN_ARRAY, kept, CLOSE_ARRAY), last.index - first.index + 1];
  });
};
