/** Holds what the JSON commands share: access to documents, and the reply forms of the two kinds of path. */
import { filterPaced, mapPaced, type Paced } from '../../../base/paced.js';
import type { RequestOfType } from '../../../core/store/keyspace.js';
import { ALWAYS, type Condition } from '../../../protocol/requests.js';
import { arg, CommandError } from '../../definition/command.js';
import { rewrite } from '../../json/edit.js';
import { normalizeJson, type NormalJson } from '../../json/normalize.js';
import { parsePath, type Path } from '../../json/path.js';
import { type Kind, kindOf, rootOf, Scanner, type Value } from '../../json/scanner.js';
import { select } from '../../json/select.js';
import { JsonError, VALUE_COST } from '../../json/syntax.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext, Handler } from '../../spec/handler.js';

export type JsonHandler = (call: JsonCall, args: readonly Buffer[]) => Paced<Reply>;

/** Returns the new text of a value, and the result for it. */
type Update<Result> = (value: Value) => Updated<Result> | Paced<Updated<Result>>;
export type Updated<Result> = readonly [text: Uint8Array, result: Result];

interface Results<Result> {
  /** One for each selected value, with null for a value of another kind. */
  readonly all: readonly (Result | null)[];
  /** The result for a legacy path, or undefined if no value has the kind. */
  readonly last: Result | null | undefined;
}

/** Scanning a byte takes about as long as the store takes for this many. */
const SCAN_COST = 4;
/** The memory of a match, and of the result or piece of output that a command makes of it. */
const MATCH_BYTES = 200;

export function handlerOf(event: string, handler: JsonHandler): Handler {
  return function* (context, args) {
    const call = new JsonCall(context, event, args);
    try {
      return yield* handler(call, args);
    } catch (error) {
      throw asCommandError(error);
    } finally {
      // Many small commands must also exhaust the budget of a step.
      context.charge?.(SCAN_COST * call.spent);
    }
  };
}

export function asCommandError(error: unknown): unknown {
  return error instanceof JsonError ? new CommandError(`ERR ${error.message}`) : error;
}

export function setRequest(key: Uint8Array, value: Uint8Array, condition: Condition): RequestOfType<'set'> {
  return {
    type: 'set',
    key,
    value,
    as: 'json',
    keepsType: true,
    lifetime: { type: 'keep' },
    condition,
    returnOld: false,
  };
}

export function missingKey(): never {
  throw new CommandError("ERR could not perform this operation on a key that doesn't exist");
}

export function missingPath(kind?: Kind): never {
  const alternative = kind === undefined ? '' : ` or not ${/^[ao]/.test(kind) ? 'an' : 'a'} ${kind}`;
  throw new CommandError(`ERR Path does not exist${alternative}`);
}

export function wrongKind(kind: Kind): never {
  throw new CommandError(`WRONGTYPE wrong type of path value - expected ${kind}`);
}

export function checkArity(isValid: boolean, name: string): void {
  if (!isValid) throw new CommandError(`ERR wrong number of arguments for '${name}' command`);
}

export class JsonCall extends Scanner {
  readonly context: CommandContext;
  readonly key: Uint8Array;
  private readonly event: string;

  constructor(context: CommandContext, event: string, args: readonly Buffer[]) {
    super();
    this.context = context;
    this.event = event;
    this.key = arg(args, 0);
  }

  override onValueHeld(): void {
    this.context.hold?.(MATCH_BYTES);
  }

  read(key = this.key): Value | undefined {
    const { value } = this.context.keyspace.ask({ type: 'get', key, as: 'json' });
    return value === null ? undefined : rootOf(value);
  }

  write(text: Uint8Array, key = this.key, condition = ALWAYS): boolean {
    const { applied } = this.context.keyspace.ask(setRequest(key, text, condition));
    if (applied) this.context.notify('d', this.event, key);
    return applied;
  }

  path(bytes: Buffer | undefined): Paced<Path> {
    this.spent += VALUE_COST * (bytes?.length ?? 0);
    return parsePath(bytes);
  }

  *parse(bytes: Uint8Array): Paced<NormalJson> {
    if (this.spend(4 * VALUE_COST + 4 * bytes.length)) yield;
    return yield* normalizeJson(bytes);
  }

  /** Changes the selected values of one kind. A result of null means no change. Nothing is written after an error. */
  *update<Result>(path: Path, kind: Kind, update: Update<Result>): Paced<Results<Result>> {
    const root = this.read() ?? missingKey();
    const values = yield* select(this, root, path.steps);
    const targets = yield* filterPaced(values, (value) => kindOf(value) === kind);
    const results = yield* mapPaced(targets, (): Result | null => null);
    let isChanged = false;
    const text = yield* rewrite(this, root, targets, function* (value, i) {
      const updated = update(value);
      const [changed, result] = 'next' in updated ? yield* updated : updated;
      results[i] = result;
      isChanged ||= result !== null;
      return changed;
    });
    if (isChanged) this.write(text);
    let next = 0;
    const all = yield* mapPaced(values, (value) => (kindOf(value) === kind ? (results[next++] ?? null) : null));
    return { all, last: results.at(-1) };
  }

  /** Works like `update`, and returns the usual reply. */
  *updateReply(path: Path, kind: Kind, update: Update<Reply>): Paced<Reply> {
    const { all, last } = yield* this.update(path, kind, update);
    if (!path.isLegacy) return all;
    return last === undefined ? missingPath(kind) : last;
  }
}
