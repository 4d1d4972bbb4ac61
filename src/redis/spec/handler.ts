/**
 * Defines a command as one function from a context and arguments to a reply. The same function serves a lone command,
 * EXEC and `redis.call` (docs/internals/architecture.md).
 */
import { DcacheError } from '../../base/errors.js';
import { finished, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import type { Keyspace } from '../../core/store/keyspace.js';
import { ALWAYS, type EventClass } from '../../protocol/requests.js';
import type { StreamWriter } from '../../core/types/stream.js';
import type { Reply } from '../resp/replies.js';

export interface CommandContext extends StreamWriter {
  readonly keyspace: Keyspace;
  /** The wall-clock time in ms since 1970. It stands still during a script or transaction. */
  readonly nowMs: number;
  /** Expiry times up to this one have passed. It is `nowMs`, except on an overlay while expiry is paused. */
  readonly expiredUpToMs: number;
  /** Whether the command is part of a staged program, where the limits of one step do not apply. */
  readonly isStaged?: boolean;
  /** Whether the command runs on an overlay and is staged if it is large. */
  readonly canBeStaged: boolean;
  /** Whether the requests since the last pause have handled so much that the handler should pause. */
  readonly isPauseDue?: boolean;
  /**
   * Charges computation that takes about as long as processing this many bytes, and throws if that exceeds the budget of
   * the transaction or script. It is absent where the handler's pauses bound the work.
   */
  charge?(bytes: number): void;
  /** Called before a command takes this many elements. The fast path throws if they are too many for it. */
  checkCount?(count: number): void;
  /** Reports memory that the command has taken beyond the values that it reads and writes. */
  hold?(bytes: number): void;
  /** Emits a keyspace event, which is published once the command's writes are committed. */
  readonly notify: (of: EventClass, name: string, key: Uint8Array) => void;
}

/**
 * A command whose work is unbounded is a generator, which yields only to pause. A handler may run more than once, and
 * may throw a CommandError.
 * @param args The arguments without the name, with keys in the store's form.
 */
export type Handler = (context: CommandContext, args: readonly Buffer[]) => Reply | Paced<Reply>;

export function isPaced(result: Reply | Paced<Reply>): result is Paced<Reply> {
  return typeof result === 'object' && result !== null && 'next' in result;
}

/** Runs a handler's result to the end without pausing. */
export function replyOf(result: Reply | Paced<Reply>): Reply {
  return isPaced(result) ? finished(result) : result;
}

/** The number of values that `mapRequests` asks for in one round trip. */
const MAX_UNFETCHED = 32;

/** Returns whether a request has failed because its answer is still in another partition. The command then runs again. */
export function isUnfetched(error: unknown): error is DcacheError {
  return error instanceof DcacheError && error.code === 'OVERLOADED';
}

/** Works like `mapPaced`, for requests whose values may be large. Those of other partitions are fetched together. */
export function* mapRequests<Item, Result>(
  context: CommandContext,
  items: Iterable<Item>,
  make: (item: Item) => Result,
): Paced<Result[]> {
  const made: Result[] = [];
  let unfetched: DcacheError | undefined;
  let missed = 0;
  for (const item of items) {
    try {
      made.push(make(item));
    } catch (error) {
      if (!isUnfetched(error) || ++missed === MAX_UNFETCHED) throw error;
      unfetched = error;
    }
    if ((made.length + missed) % ITEMS_PER_SLICE === 0 || context.isPauseDue === true) yield;
  }
  if (unfetched !== undefined) throw unfetched;
  return made;
}

/** Returns the context for a handler that runs away from its keys. It emits no events. */
export function remoteContext(keyspace: Keyspace): CommandContext {
  return {
    keyspace,
    get nowMs() {
      return Date.now();
    },
    get expiredUpToMs() {
      return Date.now();
    },
    indexesGroups: false,
    canBeStaged: false,
    random: Math.random,
    notify: () => undefined,
  };
}

/** Emits the event of a command that has removed elements, and `del` if they were the last ones. */
export function notifyRemoval(
  context: CommandContext,
  of: EventClass,
  name: string,
  key: Uint8Array,
  left: number,
): void {
  context.notify(of, name, key);
  if (left === 0) context.notify('g', 'del', key);
}

/** Deletes the destination of a command such as SUNIONSTORE, and emits the event for a result of `count` elements. */
export function clearDestination(
  context: CommandContext,
  of: EventClass,
  name: string,
  key: Uint8Array,
  count: number,
): void {
  const { deleted } = context.keyspace.ask({ type: 'delete', key, condition: ALWAYS });
  if (count > 0) context.notify(of, name, key);
  else if (deleted) context.notify('g', 'del', key);
}
