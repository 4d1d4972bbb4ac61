/**
 * Describes a Redis command independently of any client: enough to queue it in a transaction and to execute it on the
 * node that owns its keys.
 */
import type { DataType } from '../../protocol/data-types.js';
import type { KeyspaceHandler } from './database-view.js';
import type { Handler } from './handler.js';

/** The Redis version that dcache reports. Clients use it to decide which commands they may send. */
export const REDIS_VERSION = '7.2.4';

export type CommandGroup =
  | DataType
  | 'bitmap'
  | 'hyperloglog'
  | 'geo'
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

/**
 * The keys of a command that count as a hit or a miss (command-lookups.ts). With `twice`, each counts again if the
 * command succeeds, as those of XREAD do in Valkey.
 */
export type LookupRule = 'none' | 'first' | 'each' | 'twice';

export interface CommandSpec {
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
  readonly findKeys?: (args: readonly Buffer[]) => CommandSpec['keys'];
  readonly group: CommandGroup;
  /** The Redis version that introduced the command. */
  readonly since: string;
  /** The syntax of the arguments after the name. */
  readonly usage: string;
  readonly summary: string;
  /** If set, no later command on the connection starts until this one has replied. */
  readonly isBarrier?: true;
  /** The function of a command on individual keys. */
  readonly handler?: Handler;
  /** The function of a command on the whole keyspace, which runs in a staged batch. */
  readonly onKeyspace?: KeyspaceHandler;
  /**
   * Marks a handler whose requests follow from its arguments alone. As a lone command it needs no overlay: its requests
   * go straight to the store (direct-command.ts). Its events are those that the store derives from them.
   */
  readonly isDirect?: true;
  /** Marks a handler whose only write replaces one key with its result. */
  readonly storesResult?: true;
  /** By default, each key counts that a `readonly`, direct or storing command reads, and none of another command. */
  readonly lookups?: LookupRule | ((args: readonly Buffer[]) => LookupRule);
  /** Returns whether the command reads keys whose names it builds from a pattern. May throw a CommandError. */
  readonly buildsKeys?: (args: readonly Buffer[]) => boolean;
  /** Returns the keys of a command whose handler uses other keys than those among its arguments. */
  readonly keysOf?: (args: readonly Buffer[]) => readonly Buffer[];
}
