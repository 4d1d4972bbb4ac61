/** Defines a Redis command, and the functions that parse its arguments. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Role } from '../../core/cluster/users/users.js';
import { NO_EXPIRY, type KeyRequest, type Lifetime, type LifetimeCondition } from '../../protocol/requests.js';
import { MAX_48_BITS } from '../../protocol/codecs/field-bytes.js';
import type { KvAnswer } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { textOf } from '../program/program.js';
import type { Reply } from '../resp/replies.js';
import type { CommandSpec, CommandFlag, CommandGroup } from '../spec/command-spec.js';

export type { CommandFlag, CommandGroup };

/** The two halves of a handler that makes one request, so that the connection can skip running it twice. */
export interface FastPath {
  /** Returns undefined if the arguments need the general path. May throw a CommandError. */
  readonly requestOf: (args: readonly Buffer[]) => KeyRequest | undefined;
  readonly replyTo: (answer: KvAnswer) => Reply;
}

export interface Command extends CommandSpec {
  /** Returns the command to run instead, if an option changes how it is executed. `words` include the name. */
  readonly variantFor?: (words: readonly Buffer[]) => Command | undefined;
  /** Set for GET and SET. */
  readonly fastPath?: FastPath;
  /**
   * Runs a command that needs its connection. It may throw or reject with a CommandError or a DcacheError. If omitted,
   * the handler runs (run-command.ts).
   * @param args The arguments without the name.
   */
  readonly run?: (client: RedisClient, args: readonly Buffer[]) => Reply | Promise<Reply>;
  /** Set for a command that a staged program runs in chunks if it names many elements (command-chunks.ts). */
  readonly elements?: RepeatedElements;
}

/** Describes the elements with which the arguments of a command on one key end. */
export interface RepeatedElements {
  /**
   * Returns the index of the first element.
   * @throws CommandError if the arguments before it are invalid, or the last element is incomplete.
   */
  readonly start: (args: readonly Buffer[]) => number;
  /** The number of arguments per element. */
  readonly width: number;
  /** Throws a CommandError if the element that begins at this index is invalid. */
  readonly check?: (args: readonly Buffer[], at: number) => unknown;
  /** Whether the handler sorts the elements to work page by page. It pauses, and so gets many more at a time. */
  readonly isSorted?: true;
  /** Whether the reply is the sum of the replies to the chunks, or the largest or last of them. */
  readonly reply: 'sum' | 'max' | 'last';
}

/** The elements of a command whose arguments after the key are one element each, and that replies with a count. */
export const COUNTED_ELEMENTS: RepeatedElements = { start: () => 1, width: 1, reply: 'sum' };

/** A row of a command table. */
export type CommandRow = Omit<Command, 'group' | 'keys'> & Partial<Pick<Command, 'keys'>>;

export function toCommand(group: CommandGroup, row: CommandRow): Command {
  return { keys: ONE_KEY, ...row, group };
}

/** @param words The number of arguments including the name. */
export function hasArity({ arity }: CommandSpec, words: number): boolean {
  return arity > 0 ? words === arity : words >= -arity;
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

/** Returns the result of a read, or null if its key holds another type. */
export function unlessWrongType<Result>(read: () => Result): Result | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'WRONG_TYPE') return null;
    throw error;
  }
}

const CONDITIONS: ReadonlyMap<string, LifetimeCondition> = new Map([
  ['nx', 'none'],
  ['xx', 'some'],
  ['gt', 'longer'],
  ['lt', 'shorter'],
]);

export function parseExpireConditions(options: readonly Buffer[]): readonly LifetimeCondition[] {
  const conditions = options.map((option, i) => {
    const condition = CONDITIONS.get(word(options, i));
    if (condition === undefined) throw new CommandError(`ERR Unsupported option ${option.toString()}`);
    return condition;
  });
  if (conditions.includes('none') && conditions.some((condition) => condition !== 'none')) {
    throw new CommandError('ERR NX and XX, GT or LT options at the same time are not compatible');
  }
  if (conditions.includes('longer') && conditions.includes('shorter')) {
    throw new CommandError('ERR GT and LT options at the same time are not compatible');
  }
  return conditions;
}

/**
 * Clamps an absolute expiry time to the store's range. A time before the Unix epoch becomes 0, which is equally in the
 * past.
 */
export function clampExpiry(ms: bigint): number {
  return Math.min(Math.max(Number(ms), 0), MAX_48_BITS);
}

/** Returns a TTL of `ms`, which must be positive. A TTL above the store's maximum duration becomes an absolute time. */
export function lifetimeAfter(ms: bigint): Lifetime {
  if (ms <= LIMITS.maxTtlMs) return { type: 'ttl', ttlMs: Number(ms) };
  return { type: 'until', atMs: clampExpiry(BigInt(Date.now()) + ms) };
}

export function lifetimeUntil(expiresAtMs: number | null): Lifetime {
  return expiresAtMs === null ? NO_EXPIRY : { type: 'until', atMs: expiresAtMs };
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

const ZERO = 0x30;

/** The fast path for parsing: returns a canonical non-negative integer of up to nine digits, and otherwise undefined. */
export function tryParseSmallInt(bytes: Uint8Array): number | undefined {
  if (bytes.length === 0 || bytes.length > 9 || (bytes[0] === ZERO && bytes.length > 1)) return undefined;
  let value = 0;
  for (let i = 0; i < bytes.length; i++) {
    const digit = (bytes[i] ?? 0) - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    value = 10 * value + digit;
  }
  return value;
}

/** Works like `int64`, but rounds values that a double cannot represent exactly. */
export function integer(bytes: Buffer): number {
  const small = tryParseSmallInt(bytes);
  if (small !== undefined) return small;
  const text = textOf(bytes);
  if (/^(?:0|-?[1-9]\d{0,14})$/.test(text)) return Number(text);
  return Number(int64(bytes));
}

/** @param problem The error message for anything but an integer of at least `min`. */
export function integerAtLeast(min: number, bytes: Buffer, problem: string): number {
  const text = textOf(bytes);
  const value = /^(?:0|-?[1-9]\d{0,18})$/.test(text) ? Number(text) : NaN;
  if (value >= min && value <= Number(MAX_INT64)) return value;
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
export const keysAfterNumkeys =
  (index: number) =>
  (args: readonly Buffer[]): Command['keys'] => {
    const count = Number(args[index]?.toString('latin1'));
    const arePresent = Number.isSafeInteger(count) && count > 0 && count + index < args.length;
    return arePresent ? [index + 2, index + 1 + count, 1] : NO_KEYS;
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
 * Returns whether a command must be a barrier. That includes one with so many keys that following commands would
 * overtake the later ones.
 */
export function mustBeBarrier(command: CommandSpec, args: readonly Buffer[]): boolean {
  return command.isBarrier === true || args.length > LIMITS.maxRequestsPerRedisConnection;
}
