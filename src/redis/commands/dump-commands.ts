/** Implements DUMP and RESTORE, which tools use to copy keys between servers. */
import { anyIn } from '../../store/hashes/hash-answers.js';
import type { Collection } from '../../store/collection.js';
import {
  ALWAYS,
  FOREVER,
  type KeyRequest,
  type Lifetime,
  type PinnedValue,
  type SeenKey,
} from '../../store/requests.js';
import { asDcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { CONSUMERS_CLUSTER_VERSION } from '../../cluster/cluster-version.js';
import { putCollection } from '../collections/put-collection.js';
import { arg, CommandError, endOf, integer, lifetimeAfter, syntaxError, word, type Command } from '../exec/command.js';
import {
  decodeInPieces,
  DumpError,
  dumpInPieces,
  dumpOfParts,
  encodeDump,
  encodeCollectionDump,
  type DumpedValue,
} from '../dump/dump-format.js';
import { ask, type Plan } from '../exec/plan.js';
import { executePlan, toCommand, type CommandRow } from '../exec/planned-command.js';
import { joined } from '../resp/large-replies.js';
import type { RedisClient } from '../server/redis-client.js';
import { finished, Pace } from '../exec/pacing.js';
import { OK, type Pieces, type Reply } from '../resp/replies.js';

/** The size above which processing takes more than about a millisecond. */
const LARGE_BYTES = 256 * 1024;

const dump = (args: readonly Buffer[]): Plan =>
  ask({ type: 'get', key: arg(args, 0), hash: { type: 'any' } }, ({ value: answer }) => {
    if (answer === null) return null;
    const { of, value } = anyIn(answer);
    return dumpOf(of, value);
  });

function dumpOf(of: Collection | undefined, value: Uint8Array): Reply {
  const whole = (): Buffer => (of === undefined ? encodeDump(value) : encodeCollectionDump(of, value));
  if (value.length < LARGE_BYTES) return whole();
  return { type: 'large', whole, inPieces: () => dumpInPieces(of, value) };
}

/**
 * Runs `dump` as a standalone command. A large string is sent without copying, and the connection's other requests for
 * the key wait until its type is known.
 */
function dumpInPlace(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const key = arg(args, 0);
  return client.requests.change(key, async (askNow) => {
    try {
      const answer = await askNow({ type: 'get', key, pin: true });
      if (answer.type === 'pinned') return pinnedDump(answer.value);
      return answer.type === 'get' && answer.value !== null ? dumpOf(undefined, answer.value) : null;
    } catch (error) {
      if (asDcacheError(error).code !== 'WRONG_TYPE') throw error;
      const found = await askNow({ type: 'inspect', key });
      const of = (found.type === 'inspect' && found.of) || 'hash';
      const answer = await askNow({ type: 'get', key, hash: { type: 'all', of }, pin: true });
      if (answer.type === 'pinned') return largeDump(of, answer.value);
      return answer.type === 'get' && answer.value !== null ? dumpOf(of, answer.value) : null;
    }
  });
}

function largeDump(of: Collection, value: PinnedValue): Reply {
  function* inPieces(): Pieces {
    return yield* dumpInPieces(of, yield* joined(value));
  }
  return { type: 'large', whole: () => finished(inPieces()), inPieces };
}

function pinnedDump(value: PinnedValue): Reply {
  function* inPieces(): Pieces {
    const parts = yield* dumpOfParts(value.parts);
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    return { type: 'pinned', value: { parts, bytes, release: () => value.release() } };
  }
  return { type: 'large', whole: () => finished(inPieces()), inPieces };
}

function* valueIn(payload: Buffer, indexesGroups = false): Generator<undefined, DumpedValue, undefined> {
  try {
    return yield* decodeInPieces(payload, LIMITS.maxValueBytes, indexesGroups);
  } catch (error) {
    throw error instanceof DumpError ? new CommandError(error.message, { cause: error }) : error;
  }
}

const restore = (args: readonly Buffer[]): Plan => restoring(targetOf(args), finished(valueIn(arg(args, 2))));

/**
 * Runs RESTORE as a standalone command. A large payload is decoded in pieces, and the connection's other requests for
 * the key wait meanwhile.
 */
function restoreInPieces(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const target = targetOf(args);
  return client.requests.change(arg(args, 0), async (askNow) => {
    const indexesGroups = client.node.service.hasVersion(CONSUMERS_CLUSTER_VERSION);
    const dumped = await new Pace().through(valueIn(arg(args, 2), indexesGroups));
    if (dumped.of === undefined) return executePlan({ execute: askNow }, restoring(target, dumped));
    const { key, lifetime } = target;
    return (await putCollection(askNow, key, { ...dumped, lifetime }, unchangedFor(target))) === undefined
      ? keyExists()
      : OK;
  });
}

interface Target {
  readonly key: Uint8Array;
  readonly lifetime: Lifetime;
  readonly replaces: boolean;
}

/** Parses the arguments other than the payload, so that their errors are reported first, as in Redis. */
function targetOf(args: readonly Buffer[]): Target {
  const key = arg(args, 0);
  const given = integer(arg(args, 1));
  if (given < 0) throw new CommandError('ERR Invalid TTL value, must be >= 0');
  let replaces = false;
  let isAbsolute = false;
  let hasUse = false;
  for (let i = 3; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'replace') replaces = true;
    else if (option === 'absttl') isAbsolute = true;
    // How long ago, or how often, a key was used is not taken over.
    else if (!hasUse && (option === 'idletime' || option === 'freq') && integer(arg(args, i + 1)) >= 0) {
      hasUse = true;
      i++;
    } else throw syntaxError();
  }
  const lifetime: Lifetime =
    given === 0 ? FOREVER : isAbsolute ? { type: 'until', atMs: endOf(BigInt(given)) } : lifetimeAfter(BigInt(given));
  return { key, lifetime, replaces };
}

const unchangedFor = ({ key, replaces }: Target): readonly SeenKey[] =>
  replaces ? [] : [{ key, version: 0, expiresAtMs: null }];

function restoring(target: Target, dumped: DumpedValue): Plan {
  const { key, lifetime, replaces } = target;
  if (dumped.of === undefined) {
    const condition = replaces ? ALWAYS : ({ type: 'absent' } as const);
    return ask({ type: 'set', key, value: dumped.value, lifetime, condition, returnOld: false }, ({ applied }) =>
      applied ? OK : keyExists(),
    );
  }
  const { of, fields } = dumped;
  const requests: readonly KeyRequest[] = [
    { type: 'delete', key, condition: ALWAYS },
    { type: 'change-hash', key, change: { type: 'set', fields, of } },
    ...(lifetime.type === 'forever' ? [] : [{ type: 'expire', key, lifetime } as const]),
  ];
  return { requests, toReply: () => OK, atOnce: { unchanged: unchangedFor(target), otherwise: keyExists } };
}

function keyExists(): never {
  throw new CommandError('BUSYKEY Target key name already exists.');
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'dump',
    arity: 2,
    flags: ['readonly'],
    since: '2.6.0',
    usage: 'key',
    summary: 'Serializes a value in the RDB format, for RESTORE',
    plan: dump,
    run: dumpInPlace,
  },
  {
    name: 'restore',
    arity: -4,
    flags: ['write', 'denyoom'],
    since: '2.6.0',
    usage: 'key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]',
    summary: 'Creates a key from the output of DUMP, from this or another server',
    plan: restore,
    run: restoreInPieces,
  },
];

export const DUMP_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('generic', row));
