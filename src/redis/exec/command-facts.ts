/**
 * Describes a Redis command independently of any client: enough to queue it in a transaction and to execute it on the
 * node that owns its keys.
 */
import type { CommandHandler, HandlerContext, Plan } from './plan.js';

export type CommandGroup =
  | 'string'
  | 'hash'
  | 'set'
  | 'zset'
  | 'list'
  | 'stream'
  | 'generic'
  | 'connection'
  | 'server'
  | 'transactions'
  | 'scripting'
  | 'cluster'
  | 'pubsub';
/** The command flags, as COMMAND names them. */
export type CommandFlag =
  | 'readonly'
  | 'write'
  | 'denyoom'
  | 'fast'
  | 'admin'
  | 'no_auth'
  | 'loading'
  | 'stale'
  | 'skip_slowlog'
  | 'noscript'
  | 'pubsub'
  | 'blocking'
  | 'movablekeys';

export interface CommandFacts {
  /** The name in lower case. */
  readonly name: string;
  /** The number of arguments including the name. A negative number is a minimum. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  /**
   * The positions of the keys among the arguments: first, last (negative counts from the end) and step. All are 0 if
   * there are no keys.
   */
  readonly keys: readonly [first: number, last: number, step: number];
  /**
   * Returns the positions of further keys, which vary between requests.
   * @param args The arguments without the name.
   */
  readonly findKeys?: (args: readonly Buffer[]) => CommandFacts['keys'];
  readonly group: CommandGroup;
  /** The Redis version that introduced the command. */
  readonly since: string;
  /** The syntax of the arguments after the name. */
  readonly usage: string;
  readonly summary: string;
  /** If set, no later command on the connection starts until this one has replied. */
  readonly isBarrier?: true;
  /** Builds the plan of a command on individual keys, which can be part of a transaction. May throw a CommandError. */
  readonly plan?: ((args: readonly Buffer[]) => Plan) | undefined;
  /**
   * For a command on individual keys that has no plan: its handler, which runs on the node that owns the keys, in
   * scripts and transactions.
   */
  readonly handler?: (args: readonly Buffer[], context: HandlerContext) => CommandHandler;
  /**
   * Marks a consumer command, whose handler uses the delivery quota. If the whole result cannot be atomic, `upToCount`
   * returns fewer elements, and `wholeCount` takes the rest in further steps.
   */
  readonly delivers?: 'upToCount' | 'wholeCount';
  /** Returns whether the command reads keys whose names it builds from a pattern. May throw a CommandError. */
  readonly buildsKeys?: (args: readonly Buffer[]) => boolean;
  /** Returns the keys of a command whose handler uses other keys than those among its arguments. */
  readonly keysOf?: (args: readonly Buffer[]) => readonly Buffer[];
}
