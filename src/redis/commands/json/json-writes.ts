/** Implements the JSON commands that set, merge and remove values of any kind. */
import { toLatin1 } from '../../../base/bytes.js';
import { LargeMap } from '../../../base/large-map.js';
import { filterPaced, type Paced } from '../../../base/paced.js';
import { ALWAYS, type Condition } from '../../../protocol/requests.js';
import { arg, CommandError, syntaxError, word, wrongType } from '../../definition/command.js';
import { checkDepth, merge as mergePatch, outermost, rewrite, without } from '../../json/edit.js';
import type { NormalJson } from '../../json/normalize.js';
import { checkResultBytes, Output } from '../../json/output.js';
import type { Path, Step } from '../../json/path.js';
import { hasChildren, kindOf, numberOf, rootOf, textOf, type Value } from '../../json/scanner.js';
import { select } from '../../json/select.js';
import { CLOSE_OBJECT, COLON } from '../../json/syntax.js';
import { OK } from '../../resp/replies.js';
import { checkArity, type JsonCall, type JsonHandler, missingKey } from './json-call.js';

/** Parses the options after the value of JSON.SET. */
export function conditionOf(args: readonly Buffer[]): Condition {
  if (args.length === 3) return ALWAYS;
  const option = word(args, 3);
  if (args.length > 4 || (option !== 'nx' && option !== 'xx')) throw syntaxError();
  return { type: option === 'nx' ? 'absent' : 'present' };
}

function isDefinite({ selector, isDeep }: Step): boolean {
  const choices = selector.type === 'names' ? selector.names : selector.type === 'indexes' ? selector.indexes : [];
  return !isDeep && choices.length === 1;
}

/** Returns the document with the value at the path, or undefined if nothing is to be changed. */
function* put(
  call: JsonCall,
  root: Value | undefined,
  { steps }: Path,
  json: NormalJson,
  mode: Condition['type'] | 'merge',
): Paced<Uint8Array | undefined> {
  if (root === undefined) {
    if (mode === 'present') return undefined;
    if (steps.length > 0) throw new CommandError('ERR new objects must be created at the root');
    return json.text;
  }
  const found = yield* select(call, root, steps);
  if (found.length > 0 && mode !== 'absent') {
    const targets = mode === 'merge' ? found : yield* outermost(found);
    return yield* rewrite(call, root, targets, (value) => {
      checkDepth(value, json.depth);
      return mode === 'merge' ? mergePatch(call, value, rootOf(json.text)) : json.text;
    });
  }
  if (mode === 'present') return undefined;
  if (!steps.every(isDefinite)) throw new CommandError('ERR wrong static path: only a path to one member can add it');
  if (found.length > 0) return undefined;
  const last = steps.at(-1)?.selector;
  if (last?.type !== 'names') throw new CommandError('ERR array index out of range');
  const [parent] = yield* select(call, root, steps.slice(0, -1));
  if (parent === undefined || kindOf(parent) !== 'object') return undefined;
  checkDepth(parent, 1 + json.depth);
  const object = new Output(call).add(textOf(parent).subarray(0, -1)).addChild(...last.names, COLON, json.text);
  return yield* rewrite(call, root, [parent], () => object.add(CLOSE_OBJECT).finish());
}

export const set: JsonHandler = function* (call, args) {
  const [condition, path] = [conditionOf(args), yield* call.path(args[1])];
  const root = path.steps.length === 0 ? undefined : call.read();
  const json = yield* call.parse(arg(args, 2));
  if (path.steps.length === 0) return call.write(json.text, call.key, condition) ? OK : null;
  const text = yield* put(call, root, path, json, condition.type);
  return text !== undefined && call.write(text) ? OK : null;
};

export const merge: JsonHandler = function* (call, args) {
  if (args.length > 3) throw syntaxError();
  const text = yield* put(call, call.read(), yield* call.path(args[1]), yield* call.parse(arg(args, 2)), 'merge');
  return text !== undefined && call.write(text) ? OK : null;
};

/** Nothing is written until every change has succeeded. */
export const mset: JsonHandler = function* (call, args) {
  checkArity(args.length % 3 === 0, 'json.mset');
  const changed = new LargeMap<{ readonly key: Buffer; readonly root: Value }>();
  let bytes = 0;
  for (let i = 0; i < args.length; i += 3) {
    const [key, path] = [arg(args, i), yield* call.path(args[i + 1])];
    const stored = call.context.keyspace.ask({ type: 'inspect', key });
    if (stored.found && stored.as !== 'json') throw wrongType();
    const earlier = changed.get(toLatin1(key))?.root;
    const root = path.steps.length === 0 ? undefined : (earlier ?? call.read(key));
    const text = yield* put(call, root, path, yield* call.parse(arg(args, i + 2)), 'always');
    if (text === undefined) continue;
    checkResultBytes((bytes += text.length - (earlier?.end ?? 0)));
    changed.set(toLatin1(key), { key, root: rootOf(text) });
  }
  for (const [, { key, root }] of changed) {
    call.write(root.document, key);
    if (call.spend() || call.context.isPauseDue === true) yield;
  }
  return OK;
};

export const del: JsonHandler = function* (call, args) {
  const { context, key } = call;
  const { steps } = yield* call.path(args[1]);
  if (steps.length === 0) {
    const stored = context.keyspace.ask({ type: 'inspect', key });
    if (!stored.found) return 0;
    if (stored.as !== 'json') throw wrongType();
    context.keyspace.ask({ type: 'delete', key, condition: ALWAYS });
    context.notify('d', 'json.del', key);
    return 1;
  }
  const root = call.read();
  if (root === undefined) return 0;
  const values = yield* outermost(yield* select(call, root, steps));
  if (values.length > 0) call.write(yield* without(call, root, values));
  return values.length;
};

export const clear: JsonHandler = function* (call, args) {
  checkArity(args.length <= 2, 'json.clear');
  const root = call.read() ?? missingKey();
  const found = yield* select(call, root, (yield* call.path(args[1])).steps);
  const targets = yield* outermost(
    yield* filterPaced(found, (value) =>
      kindOf(value) === 'number' ? Number(numberOf(value)) !== 0 : hasChildren(value),
    ),
  );
  const cleared = (value: Value): Buffer =>
    Buffer.from(kindOf(value) === 'number' ? '0' : kindOf(value) === 'array' ? '[]' : '{}');
  if (targets.length > 0) call.write(yield* rewrite(call, root, targets, cleared));
  return targets.length;
};
