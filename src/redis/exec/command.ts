/** What a command of the Redis protocol is made of, and how its arguments are read. */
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
  /** @param args without the name. May throw or reject with a CommandError or a DcacheError. Left out: the plan is all there is to it. */
  readonly run?: (client: RedisClient, args: readonly Buffer[]) => Reply | Promise<Reply>;
  /** Of one with a course that is too much for one step: comes to the same in several, if its words allow that. */
  readonly inSteps?: {
    readonly suits: (args: readonly Buffer[]) => boolean;
    readonly run: (client: RedisClient, ask: Ask, args: readonly Buffer[]) => Promise<Reply>;
  };
}

/** Refused before anything was done, in Redis' words. */
export class CommandError extends Error {}

export const NO_KEYS: Command['keys'] = [0, 0, 0];
export const ONE_KEY: Command['keys'] = [1, 1, 1];
export const ALL_KEYS: Command['keys'] = [1, -1, 1];

const NOT_AN_INTEGER = 'ERR value is not an integer or out of range';
export const MAX_INT64 = 2n ** 63n - 1n;

/** @param problem if Redis names one */
export function syntaxError(problem?: string): CommandError {
  return new CommandError(`ERR syntax error${problem === undefined ? '' : `, ${problem}`}`);
}

export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value';

export function wrongType(): CommandError {
  return new CommandError(WRONG_TYPE);
}

/** How keys come into one slot. @param isCluster at the port for cluster clients: they have database 0 alone */
export function waysTogether(isCluster: boolean): string {
  const braces = 'give them a common hash tag, like {cart:7}items and {cart:7}total';
  return isCluster ? braces : `${braces}, or use one of the databases 8 to 15, whose keys are all in one slot`;
}

/** @param owners of slots, at the port for cluster clients */
export function crossSlot(owners: SlotOwners | undefined): CommandError {
  const wayOut = waysTogether(owners !== undefined);
  return new CommandError(`CROSSSLOT Keys in request don't hash to the same slot: ${wayOut}`);
}

/** A time that is given, as far as the store keeps it; one before 1970 is as long over. */
export function endOf(ms: bigint): number {
  return Math.min(Math.max(Number(ms), 0), MAX_48_BITS);
}

/** A time to live of `ms`, which is positive. One that is longer than the store takes as a duration is given as a time. */
export function lifetimeAfter(ms: bigint): Lifetime {
  if (ms <= LIMITS.maxTtlMs) return { type: 'ttl', ttlMs: Number(ms) };
  return { type: 'until', atMs: endOf(BigInt(Date.now()) + ms) };
}

/** The argument at `index`; arity has seen to it that it is there. */
export function arg(args: readonly Buffer[], index: number): Buffer {
  const found = args[index];
  if (found === undefined) throw syntaxError();
  return found;
}

/** In lower case: options and names of subcommands. */
export function word(args: readonly Buffer[], index: number): string {
  return textOf(arg(args, index)).toLowerCase();
}

/** How many of something. */
export function positive(bytes: Buffer): number {
  const text = textOf(bytes);
  if (/^(?:0|[1-9]\d{0,17})$/.test(text)) return Number(text);
  throw new CommandError('ERR value is out of range, must be positive');
}

/** @throws CommandError for what is not a 64-bit integer as Redis writes them. */
export function int64(bytes: Buffer): bigint {
  const text = textOf(bytes);
  if (!/^(?:0|-?[1-9]\d{0,18})$/.test(text)) throw new CommandError(NOT_AN_INTEGER);
  const value = BigInt(text);
  if (value > MAX_INT64 || value < -MAX_INT64 - 1n) throw new CommandError(NOT_AN_INTEGER);
  return value;
}

/** As `int64`, rounded where a double is not exact. */
export function integer(bytes: Buffer): number {
  const text = textOf(bytes);
  if (/^(?:0|-?[1-9]\d{0,14})$/.test(text)) return Number(text);
  return Number(int64(bytes));
}

/** @param problem what is told of anything else than an integer from `least` on */
export function integerFrom(least: number, bytes: Buffer, problem: string): number {
  const text = textOf(bytes);
  const value = /^(?:0|-?[1-9]\d{0,18})$/.test(text) ? Number(text) : NaN;
  if (value >= least && value <= Number(MAX_INT64)) return value;
  throw new CommandError(`ERR ${problem}`);
}

/** Behind the key of HRANDFIELD and ZRANDMEMBER. Negative: members may come several times. @param option what asks for their values as well */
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

/** `findKeys` of commands whose keys are behind their number, which is at `index`. */
export const keysBehind =
  (index: number) =>
  (args: readonly Buffer[]): Command['keys'] => {
    const count = Number(args[index]?.toString('latin1'));
    const areThere = Number.isSafeInteger(count) && count > 0 && count + index < args.length;
    return areThere ? [index + 2, index + 1 + count, 1] : NO_KEYS;
  };

/** Which role a command needs. What it may do to which keys is looked at with the requests that it makes. Undefined: whoever is not known yet may say it, too. */
export function roleOf({ flags }: Pick<Command, 'flags'>): Role | undefined {
  if (flags.includes('no_auth')) return undefined;
  if (flags.includes('admin')) return 'admin';
  return flags.includes('write') ? 'write' : 'read';
}

/** Whether it can be carried out by asking for one key after the other: it only reads, or all that it writes is one new collection. */
export function usesScatterGather(command: Command | undefined): boolean {
  if (command?.handler === undefined) return false;
  return !command.flags.includes('write') || command.name === 'sort' || /^[sz]\w+store$/.test(command.name);
}

/**
 * Whether it can run in turns as a long script does. All that changes such a collection waits for it then; a change of a set or a hash would make it begin
 * anew each time.
 */
export function isTimeSliced(command: Command | undefined): boolean {
  return command?.handler !== undefined && ['list', 'zset', 'stream'].includes(command.group);
}

/** Also where its later keys would be overtaken by what comes behind it. */
export function mustBeBarrier(command: CommandFacts, args: readonly Buffer[]): boolean {
  return command.isBarrier === true || args.length > LIMITS.maxRequestsPerRedisConnection;
}
