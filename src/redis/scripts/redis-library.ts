/** Implements the `redis` table of scripts: command calls and reply helpers. */
import { createHash } from 'node:crypto';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { type Arguments, type Builtin, pausable } from '../lua/arguments.js';
import { formatGeneral, formattingSteps } from '../lua/number-text.js';
import { PIECE_LENGTH } from '../lua/text-builder.js';
import { LuaTable, LuaError, NOTHING, type Value, type Values } from '../lua/values.js';
import { isError, type Protocol, type Reply } from '../resp/replies.js';
import { REDIS_VERSION } from '../spec/command-spec.js';
import { luaValue, luaValuePaced } from './lua-values.js';

/** The logger for `redis.log`. */
export type ScriptLog = Pick<Logger, 'debug' | 'info' | 'warn'>;

/** The services that the host provides to the running script. */
export interface ScriptHost {
  /** Executes a command. A failure is returned as an error reply. */
  command(words: readonly Buffer[]): Reply;
  /** Works like `command`, for a staged script. */
  commandTimeSliced(words: readonly Buffer[]): Paced<Reply>;
  readonly log: ScriptLog;
  /** The protocol version of the commands' replies. */
  protocol: Protocol;
}

const LOG_LEVELS = { LOG_DEBUG: 0, LOG_VERBOSE: 1, LOG_NOTICE: 2, LOG_WARNING: 3 } as const;
const REPLICATION = { REPL_NONE: 0, REPL_AOF: 1, REPL_SLAVE: 2, REPL_REPLICA: 2, REPL_ALL: 3 } as const;

export const REDIS_CONSTANTS = {
  ...LOG_LEVELS,
  ...REPLICATION,
  REDIS_VERSION,
  REDIS_VERSION_NUM: 0x00070204,
} as const;

const DIGITS = 17;
/** The cost in steps of a command and of each of its arguments. */
const COMMAND_STEPS = 40;
const ARG_STEPS = 20;
/** The cost in steps of each string in a list reply. */
const ITEM_STEPS = 5;
const BYTES_PER_STEP = 4;

/** Returns the cost in steps of the bytes and fields that a command processes. */
export function workSteps(bytes: number, fields: number): number {
  return bytes / 128 + fields * 16;
}

/** Up to this length a loop is faster than a native call. */
const SHORT_ARG_BYTES = 48;

function bytesOf(text: string): Buffer {
  if (text.length > SHORT_ARG_BYTES) return Buffer.from(text, 'latin1');
  const bytes = Buffer.allocUnsafe(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

function toArgument(value: Value): Buffer | undefined {
  if (typeof value === 'string') return bytesOf(value);
  if (typeof value !== 'number') return undefined;
  const isPlain = Number.isSafeInteger(value) && !Object.is(value, -0);
  return bytesOf(isPlain ? String(value) : formatGeneral(value, DIGITS));
}

function toLuaError(args: Arguments, err: string): LuaError {
  return new LuaError(LuaTable.of({ err }), args.machine.line);
}

/** @param host Returns the host of the running script. */
export function redisLibrary(host: () => ScriptHost): Readonly<Record<string, Builtin>> {
  /** Converts Lua arguments to command arguments, or returns the reason why they are invalid. */
  const wordsOf = (args: Arguments): readonly Buffer[] | Refusal => {
    const { values, machine } = args;
    let bytes = 0;
    let chargedBytes = 0;
    for (const value of values) {
      if (typeof value !== 'string') continue;
      bytes += value.length;
      // The command charges for the rest of a large element.
      chargedBytes += Math.min(value.length, LIMITS.maxTransactionBytes);
    }
    // The arguments are charged before they are copied, because they may repeat one long string.
    const isLarge = machine.isPausable && bytes > LIMITS.maxTransactionBytes;
    machine.step(COMMAND_STEPS + values.length * ARG_STEPS + (isLarge ? 0 : chargedBytes / BYTES_PER_STEP));
    if (isLarge) machine.make(bytes);
    const words = new Array<Buffer>(values.length);
    let count = 0;
    for (const value of values) {
      if (typeof value === 'number') machine.step(formattingSteps(value));
      const word = toArgument(value);
      if (word !== undefined) words[count++] = word;
    }
    if (values.length === 0) return refusal('Please specify at least one argument for this redis lib call');
    if (count < values.length) return refusal('Lua redis lib command arguments must be strings or integers');
    return words;
  };
  const deliver = ({ machine, mayPause }: Arguments, value: Value, raises: boolean): Values => {
    if (typeof value === 'string') machine.make(value.length);
    if (value instanceof LuaTable)
      machine.step(Math.min(value.length, mayPause ? ITEMS_PER_SLICE : Infinity) * ITEM_STEPS);
    if (raises) throw new LuaError(value, machine.line);
    return [value];
  };
  const callPaced = function* (args: Arguments, words: readonly Buffer[], raises: boolean): Paced<Values> {
    const { protocol } = host();
    if (args.machine.isPauseDue) yield;
    const reply = yield* host().commandTimeSliced(words);
    return deliver(args, yield* luaValuePaced(reply, protocol), raises && isError(reply, protocol));
  };
  /** @param raises Whether a failed command raises an error in the script. */
  const call = (raises: boolean): Builtin => {
    return (args) => {
      const words = wordsOf(args);
      if (args.mayPause && !('type' in words)) return args.machine.runPausable(callPaced(args, words, raises));
      const reply = 'type' in words ? words : host().command(words);
      return deliver(args, luaValue(reply, host().protocol), raises && isError(reply, host().protocol));
    };
  };
  const answer = (field: 'err' | 'ok'): Builtin => {
    return (args) => {
      const [text] = args.values;
      if (args.count !== 1 || typeof text !== 'string')
        return [LuaTable.of({ err: 'ERR wrong number or type of arguments' })];
      if (field === 'ok') return [LuaTable.of({ ok: text })];
      const message = text.startsWith('-') ? text.slice(1) : text;
      return [LuaTable.of({ err: message.includes(' ') ? message : `ERR ${message}` })];
    };
  };
  return {
    call: call(true),
    pcall: call(false),
    error_reply: answer('err'),
    status_reply: answer('ok'),
    sha1hex: pausable(function* (args) {
      if (args.count !== 1) throw toLuaError(args, 'ERR wrong number of arguments');
      const [text, hash] = [args.text(0), createHash('sha1')];
      args.machine.step(COMMAND_STEPS);
      for (let at = 0; at < text.length; at += PIECE_LENGTH) {
        const piece = text.slice(at, at + PIECE_LENGTH);
        args.machine.step(piece.length / BYTES_PER_STEP);
        hash.update(piece, 'latin1');
        if (args.machine.isPauseDue) yield;
      }
      return [hash.digest('hex')];
    }),
    log(args) {
      if (args.count < 2) throw toLuaError(args, 'ERR redis.log() requires two arguments or more.');
      const level = args.values[0];
      if (typeof level !== 'number') throw toLuaError(args, 'ERR First argument must be a number (log level).');
      if (level < LOG_LEVELS.LOG_DEBUG || level > LOG_LEVELS.LOG_WARNING)
        throw toLuaError(args, 'ERR Invalid debug level.');
      const message = args.values
        .slice(1)
        .map((_, i) => args.text(i + 1))
        .join(' ');
      host().log[level < LOG_LEVELS.LOG_NOTICE ? 'debug' : level < LOG_LEVELS.LOG_WARNING ? 'info' : 'warn'](
        {},
        message,
      );
      return NOTHING;
    },
    setresp(args) {
      if (args.count !== 1) throw toLuaError(args, 'ERR redis.setresp() requires one argument.');
      const version = args.integer(0);
      if (version !== 2 && version !== 3) throw toLuaError(args, 'ERR RESP version must be 2 or 3.');
      host().protocol = version;
      return NOTHING;
    },
    /** Effects are always replicated. */
    replicate_commands: () => [true],
    set_repl(args) {
      if (args.count !== 1) throw toLuaError(args, 'ERR redis.set_repl() requires two arguments.');
      const flags = args.integer(0);
      if ((flags & ~REPLICATION.REPL_ALL) !== 0) {
        throw toLuaError(args, 'ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.');
      }
      return NOTHING;
    },
  };
}

type Refusal = Extract<Reply, { readonly type: 'error' }>;

function refusal(text: string): Refusal {
  return { type: 'error', text: `ERR ${text}` };
}
