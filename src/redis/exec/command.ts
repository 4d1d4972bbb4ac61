/** Defines a Redis command, and the functions that parse its arguments. */
import { LIMITS } from '../../base/limits.js';
import type { Ask } from '../../service/ask.js';
import type { Role } from '../../cluster/users/users.js';
import { MAX_48_BITS } from '../../store/segments/record.js';
import type { Lifetime } from '../../store/requests.js';
import type { CommandFacts, CommandFlag, CommandGroup } from './command-facts.js';
import type { RedisClient } from '../server/redis-client.js';
import type { Reply } from '../resp/replies.js';
import { textOf } from '../scripts/program.js';
import type { SlotOwners } from '../server/slot-owners.js';

export type { CommandFlag, CommandGroup };

export interface Command extends CommandFacts {
  /**
   * Runs the command. It may throw or reject with a CommandError or a DcacheError. If omitted, the command runs by its
   * plan.
   * @param args The arguments without the name.
   */
  readonly run?: (client: RedisClient, args: readonly Buffer[]) => Reply | Promise<Reply>;
  /**
   * For a command whose handler is too large for one step: reaches the same result in several, if its arguments allow
   * that.
   */
  readonly inSteps?: {
    readonly suits: (args: readonly Buffer[]) => boolean;
    readonly run: (client: RedisClient, ask: Ask, args: readonly Buffer[]) => Promise<Reply>;
  };
}

/** An error with Redis's message text, raised before the command has had any effect. */
export class CommandError extends Error {}

export const NO_KEYS: Command['keys'] = [0, 0, 0];
export const ONE_KEY: Command['keys'] = [1, 1, 1];
export const ALL_KEYS: Command['keys'] = [1, -1, 1];

const NOT_AN_INTEGER = 'ERR value is not an integer or out of range';
export const MAX_INT64 = 2n ** 63n - 1n;

/** @param problem The detail, if Redis gives one. */
export function syntaxError(problem?: string): CommandError {
  return new CommandError(`ERR syntax error${problem === undefined ? '' : `, ${problem}`}`);
}

export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value';

export function wrongType(): CommandError {
  return new CommandError(WRONG_TYPE);
}

/**
 * Returns advice on how to put keys in the same hash slot.
 * @param isCluster Whether this is the Redis Cluster port, whose clients have only database 0.
 */
export function waysTogether(isCluster: boolean): string {
  const braces = 'give them a common hash tag, like {cart:7}items and {cart:7}total';
  return isCluster ? braces : `${braces}, or use one of the databases 8 to 15, whose keys are all in one slot`;
}

/** @param owners The slot owners, on the Redis Cluster port. */
export function crossSlot(owners: SlotOwners | undefined): CommandError {
  const wayOut = waysTogether(owners !== undefined);
  return new CommandError(`CROSSSLOT Keys in request don't hash to the same slot: ${wayOut}`);
}

/**
 * Clamps an absolute expiry time to the store's range. A time before the Unix epoch becomes 0, which is equally in the
 * past.
 */
export function endOf(ms: bigint): number {
  return Math.min(Math.max(Number(ms), 0), MAX_48_BITS);
}

/** Returns a TTL of `ms`, which must be positive. A TTL above the store's maximum duration becomes an absolute time. */
export function lifetimeAfter(ms: bigint): Lifetime {
  if (ms <= LIMITS.maxTtlMs) return { type: 'ttl', ttlMs: Number(ms) };
  return { type: 'until', atMs: endOf(BigInt(Date.now()) + ms) };
}

/** Returns the argument at `index`, whose presence the arity check has ensured. */
export function arg(args: readonly Buffer[], index: number): Buffer {
  const found = args[index];
  if (found === undefined) throw syntaxError();
  return found;
}

/** Returns an argument in lower case, for options and subcommand names. */
export function word(args: readonly Buffer[], index: number): string {
  return textOf(arg(args, index)).toLowerCase();
}

/** Parses a non-negative count. */
export function positive(bytes: Buffer): number {
  const text = textOf(bytes);
  if (/^(?:0|[1-9]\d{0,17})$/.test(text)) return Number(text);
  throw new CommandError('ERR value is out of range, must be positive');
}

/** @throws CommandError unless the bytes are a 64-bit integer in Redis's canonical form. */
export function int64(bytes: Buffer): bigint {
  const text = textOf(bytes);
  if (!/^(?:0|-?[1-9]\d{0,18})$/.test(text)) throw new CommandError(NOT_AN_INTEGER);
  const value = BigInt(text);
  if (value > MAX_INT64 || value < -MAX_INT64 - 1n) throw new CommandError(NOT_AN_INTEGER);
  return value;
}

/** Works like `int64`, but rounds values that a double cannot represent exactly. */
export function integer(bytes: Buffer): number {
  const text = textOf(bytes);
  if (/^(?:0|-?[1-9]\d{0,14})$/.test(text)) return Number(text);
  return Number(int64(bytes));
}

/** @param problem The error message for anything but an integer of at least `least`. */
export function integerFrom(least: number, bytes: Buffer, problem: string): number {
  const text = textOf(bytes);
  const value = /^(?:0|-?[1-9]\d{0,18})$/.test(text) ? Number(text) : NaN;
  if (value >= least && value <= Number(MAX_INT64)) return value;
  throw new CommandError(`ERR ${problem}`);
}

/**
 * Parses the arguments after the key of HRANDFIELD and ZRANDMEMBER. A negative count allows repeats.
 * @param option The option that also requests the values.
 */
export function randomCount(
  args: readonly Buffer[],
  option: string,
): { readonly count: number; readonly withValues: boolean } {
  const count = int64(arg(args, 1));
  const withValues = args.length > 2;
  if (args.length > 3 || (withValues && word(args, 2) !== option)) throw syntaxError();
  if (count < -MAX_INT64) {
    throw new CommandError(`ERR value is out of range, value must between ${-MAX_INT64} and ${MAX_INT64}`);
  }
  if (withValues && (count < -MAX_INT64 / 2n || count > MAX_INT64 / 2n)) {
    throw new CommandError('ERR value is out of range');
  }
  return { count: Number(count), withValues };
}

/** Returns `findKeys` for commands whose keys follow `numkeys`, which is at `index`. */
export const keysBehind =
  (index: number) =>
  (args: readonly Buffer[]): Command['keys'] => {
    const count = Number(args[index]?.toString('latin1'));
    const areThere = Number.isSafeInteger(count) && count > 0 && count + index < args.length;
    return areThere ? [index + 2, index + 1 + count, 1] : NO_KEYS;
  };

/**
 * Returns the role that a command requires, or undefined if unauthenticated clients may run it. Access to individual
 * keys is checked on the requests that it makes.
 */
export function roleOf({ flags }: Pick<Command, 'flags'>): Role | undefined {
  if (flags.includes('no_auth')) return undefined;
  if (flags.includes('admin')) return 'admin';
  return flags.includes('write') ? 'write' : 'read';
}

/**
 * Returns whether a command can run by requesting its keys one after another: it only reads, or writes nothing but one
 * new collection.
 */
export function usesScatterGather(command: Command | undefined): boolean {
  if (command?.handler === undefined) return false;
  return !command.flags.includes('write') || command.name === 'sort' || /^[sz]\w+store$/.test(command.name);
}

/**
 * Returns whether a command can be time-sliced like a long script. All writes to such a collection then wait for it,
 * whereas each write to a set or hash would restart it.
 */
export function isTimeSliced(command: Command | undefined): boolean {
  return command?.handler !== undefined && ['list', 'zset', 'stream'].includes(command.group);
}

/**
 * Returns whether a command must be a barrier. That includes one with so many keys that following commands would
 * overtake the later ones.
 */
export function mustBeBarrier(command: CommandFacts, args: readonly Buffer[]): boolean {
  return command.isBarrier === true || args.length > LIMITS.maxRequestsPerRedisConnection;
}
