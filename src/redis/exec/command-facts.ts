/** What is known of a command of the Redis protocol without a client: enough to keep it in a transaction, and to carry it out where its keys are. */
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
/** As COMMAND names them. */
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
  /** Lower case. */
  readonly name: string;
  /** Words of a request, the name included; negative: at least so many. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  /** Where keys are among the words: the first, the last (negative: from the end) and the step; all 0 without keys. */
  readonly keys: readonly [first: number, last: number, step: number];
  /** Others, whose places differ from request to request. @param args without the name */
  readonly findKeys?: (args: readonly Buffer[]) => CommandFacts['keys'];
  readonly group: CommandGroup;
  /** The version of Redis that had it first. */
  readonly since: string;
  /** What follows the name. */
  readonly usage: string;
  readonly summary: string;
  /** Nothing behind it on the connection begins before it is answered. */
  readonly isBarrier?: true;
  /** Of commands about single keys, which can be a part of a transaction. May throw a CommandError. */
  readonly plan?: ((args: readonly Buffer[]) => Plan) | undefined;
  /** Of commands about single keys that have no plan: how they go where their keys are at hand, in scripts and transactions. */
  readonly handler?: (args: readonly Buffer[], context: HandlerContext) => CommandHandler;
  /**
   * Marks a consumer command, whose course asks the delivery quota. Where the whole result cannot be atomic, `upToCount` returns fewer
   * elements, and `wholeCount` takes the rest in further steps.
   */
  readonly delivers?: 'upToCount' | 'wholeCount';
  /** Whether it reads keys whose names it builds from a pattern. May throw a CommandError. */
  readonly buildsKeys?: (args: readonly Buffer[]) => boolean;
  /** Of one with a course that is about other keys than those among its words. */
  readonly keysOf?: (args: readonly Buffer[]) => readonly Buffer[];
}
