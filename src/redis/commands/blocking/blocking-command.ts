/** Implements blocking commands, which wait until a key has data. In scripts and transactions they do not block. */
import { setTimeout as sleep } from 'node:timers/promises';
import { toLatin1 } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { clientWork } from '../../../base/scheduling/scheduler.js';
import { detach } from '../../../base/scheduling/detach.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import { probeOf } from '../../../core/store/watch/reservations.js';
import type { AttemptOutcome, Wait } from '../../../service/waiting/blocked-wait.js';
import { WAKE_UP } from '../../../service/waiting/shared-reads.js';
import type { Ticket } from '../../../protocol/key-signals.js';
import type { Check, Sharing, WaitRequest } from '../../../service/waiting/waits.js';
import { DISCONNECTED, type RedisClient } from '../../client/redis-client.js';
import {
  type Command,
  CommandError,
  type CommandGroup,
  type CommandRow,
  toCommand,
  WRONG_TYPE,
} from '../../definition/command.js';
import { runHandler } from '../../exec/run-command.js';
import { YIELDED } from '../../requests/command-reply.js';
import type { Reply } from '../../resp/replies.js';
import type { Handler } from '../../spec/handler.js';
import { extractKeys } from '../../spec/key-arguments.js';
import { readSharing } from './share-read.js';
import { commandFailure } from '../../exec/command-request.js';

export interface BlockingRow extends CommandRow {
  readonly handler: Handler;
  /** Returns the source of a command that moves an element. Other commands wait on all their keys. */
  readonly sourceKeys?: (args: readonly Buffer[]) => readonly Buffer[];
  /** Returns the arguments of the same command for just one of its keys. */
  readonly argsForKey: (args: readonly Buffer[], key: Buffer) => readonly Buffer[];
  readonly timeout: (args: readonly Buffer[]) => Buffer | undefined;
}

/** The longest delay that a timer supports. A longer timeout blocks forever. */
const MAX_MS = 2 ** 31 - 1;
const NOTHING = ['*-1\r\n', '$-1\r\n', '_\r\n'].map((text) => Buffer.from(text));
const NULL_ARRAY: Reply = { type: 'null-array' };
const TIMED_OUT: Reply = { type: 'null-array' };
/** An idle Redis checks timeouts at this interval. */
const TIMEOUT_RESOLUTION_MS = 100;
/** The time that a check gives earlier clients to pop what it has found. */
const YIELD_MS = 20;
const NO_KEY = Buffer.alloc(0);
/** The name of a command with more keys would take too long to build. */
const MAX_SHARED_KEYS = 1_024;
const shareTypeCheck = readSharing<boolean>();

export function blockingCommand(group: CommandGroup, row: BlockingRow): Command {
  const { sourceKeys, argsForKey, timeout, handler, ...rest } = row;
  const command = toCommand(group, {
    ...rest,
    flags: [...row.flags, 'blocking'],
    isBarrier: true,
    handler: (context, args) => {
      parseTimeout(timeout(args));
      return handler(context, args);
    },
    run: async (client, args) => {
      const waitMs = parseTimeout(timeout(args));
      const keys = (sourceKeys?.(args) ?? extractKeys(command, args)).filter(isStorableKey);
      const attempt = async (yields: boolean): Promise<Reply> =>
        runHandler(client, command, args, yields ? { yields: keys } : {});
      if (client.isExecuting) return attempt(false);
      // The first non-empty key is served, whichever key woke the client, unless one of them now has another type.
      const take = async (key: Buffer): Promise<Reply> => {
        const reply = await attempt(false);
        return isWrongType(reply) ? runHandler(client, command, argsForKey(args, key)) : reply;
      };
      const reserves = sourceKeys ? 'move' : 'pop';
      const words = [command.name, ...argsForKey(args, NO_KEY)];
      return popOrBlock(client, keys, { waitMs, group, kind: group, reserves, attempt, take, words });
    },
  });
  return command;
}

interface Waiting extends Pick<Ticket, 'reserves'> {
  readonly waitMs: number;
  /** The command group, which is also the type of the keys that can unblock the command. */
  readonly group: CommandGroup;
  /**
   * If one waiter of a kind finds nothing, neither will the others of that kind. Undefined if each waiter looks for
   * something different.
   */
  readonly kind?: string;
  /**
   * If set, the command is retried, and thus fails, when a key is deleted or changes type. Otherwise the client keeps
   * waiting.
   */
  readonly needsKeys?: true;
  /** With the keys, these identify equal commands. Undefined for a command that shares nothing with others. */
  readonly words: readonly (string | Buffer)[] | undefined;
  readonly consumer?: string;
  /**
   * Runs the command on all its keys without blocking.
   * @param yields Whether it may return YIELDED.
   * @param consumers Further consumers whose seen time it updates.
   */
  readonly attempt: (yields: boolean, consumers?: readonly string[]) => Promise<Reply>;
  readonly take: (key: Buffer) => Promise<Reply>;
}

export async function popOrBlock(client: RedisClient, keys: readonly Buffer[], waiting: Waiting): Promise<Reply> {
  // The duration of the first attempt depends on the route to the key, and must not affect the order of waiters.
  const sinceMs = Date.now();
  const { waits } = client.node.pubSub;
  const { kind = '', reserves, needsKeys: takesFromAll } = waiting;
  const take: WaitRequest<Reply>['take'] = (key, isPresent) =>
    (isPresent && reserves ? popImmediately : popIfAvailable)(client, Buffer.from(key), waiting);
  const request = { keys, kind, sinceMs, reserves, take, takesFromAll, sharing: sharingOf(client, keys, waiting) };
  // Another client's check is not ordered after this connection's earlier writes.
  if (request.sharing !== undefined) await client.requests.runAsBarrier(() => Promise.resolve());
  const resumed = waits.tryResume(request);
  const first = resumed === undefined ? await attemptOutcome(client, waiting.attempt(true), waiting) : 'nothing';
  const waitMs = resumed === undefined ? waiting.waitMs : alignedTimeoutMs(waiting.waitMs);
  let reply =
    typeof first === 'object'
      ? first.result
      : await waitInQueue(client, keys, { ...waiting, waitMs }, resumed ?? waits.begin(request));
  // A client gets a nil reply only after a check has confirmed that the keys are empty.
  if (reply === TIMED_OUT && first === 'unsure') reply = await waiting.attempt(false);
  return reply !== DISCONNECTED && isNullReply(reply) ? NULL_ARRAY : reply;
}

/** Extends a timeout slightly, so that idle workers share event-loop iterations. */
function alignedTimeoutMs(waitMs: number): number {
  const resolutionMs = Math.min(waitMs / 20, TIMEOUT_RESOLUTION_MS);
  return Math.ceil(waitMs + resolutionMs - ((performance.now() + waitMs) % resolutionMs));
}

function sharingOf(client: RedisClient, keys: readonly Buffer[], waiting: Waiting): Sharing | undefined {
  const { words, waitMs, consumer = '' } = waiting;
  const { node, authContext } = client;
  if (words === undefined || waitMs > MAX_MS || keys.length > MAX_SHARED_KEYS) return undefined;
  if (authContext.mustWait) return undefined;
  const texts = words.map((word) => word.toString('latin1'));
  const names = keys.map((key) => key.toString('latin1')).sort();
  const user = [authContext.isUnrestricted(), authContext.user?.name];
  return { name: JSON.stringify([node.serverMode, user, texts, names]), member: consumer };
}

async function waitInQueue(
  client: RedisClient,
  keys: readonly Buffer[],
  waiting: Waiting,
  wait: Wait<Reply>,
): Promise<Reply> {
  const { pubSub, service } = client.node;
  const { waitMs, kind } = waiting;
  const check: Check<Reply> = async (consumers) => {
    try {
      let reply = await waiting.attempt(true, consumers);
      if (reply === YIELDED) {
        await sleep(YIELD_MS);
        if (wait.isStopping) return 'unsure';
        reply = await waiting.attempt(false);
      }
      return isNullReply(reply) ? 'nothing' : { result: reply };
    } catch (error) {
      const outcome = errorOutcome(client, error, kind !== undefined);
      return outcome === 'unsure' ? { result: commandFailure(client, undefined, error, kind !== undefined) } : outcome;
    }
  };
  const onTimeout = (): void =>
    clientWork.enqueue(WAKE_UP, () =>
      detach(pubSub.waits.timeOut(wait, TIMED_OUT, Date.now(), check), client.connection.onInternalError),
    );
  const timer = waitMs > MAX_MS ? undefined : setTimeout(onTimeout, waitMs);
  const removeAclListener = service.access.listen(() => {
    try {
      for (const key of keys) client.authContext.check({ type: 'inspect', key });
    } catch (error) {
      wait.stop(commandFailure(client, undefined, error));
    }
  });
  client.wait = wait;
  client.connection.onWait(true);
  const reply = await wait.outcome;
  clearTimeout(timer);
  removeAclListener();
  client.wait = undefined;
  client.connection.onWait(false);
  return reply;
}

/** Pops from a key that has just been written, possibly with another type. */
async function popImmediately(client: RedisClient, key: Buffer, waiting: Waiting): Promise<AttemptOutcome<Reply>> {
  const found = await attemptOutcome(client, waiting.take(key), waiting);
  return typeof found === 'object' && isWrongType(found.result) ? popIfAvailable(client, key, waiting) : found;
}

/**
 * Inspects the key before popping. The inspection changes nothing, so nothing can have been popped if the key's primary
 * dies during it. A key of another type counts as empty.
 */
async function popIfAvailable(client: RedisClient, key: Buffer, waiting: Waiting): Promise<AttemptOutcome<Reply>> {
  const { group, kind, needsKeys, take } = waiting;
  const check = (): Promise<boolean> => hasType(client, key, group);
  try {
    const exists = await (kind === undefined ? shareTypeCheck(client, [key, Buffer.from(group)], check) : check());
    if (!exists && needsKeys !== true) return 'nothing';
  } catch (error) {
    return errorOutcome(client, error, false);
  }
  // The check may have lasted through a failover.
  return client.wait?.isStopping === true ? 'unsure' : attemptOutcome(client, take(key), waiting);
}

async function hasType({ requests }: RedisClient, key: Buffer, group: CommandGroup): Promise<boolean> {
  const mayBeReserved = group === 'list' || group === 'zset';
  try {
    const found = await requests.execute(mayBeReserved ? probeOf(key, group) : { type: 'inspect', key });
    return found.type === 'get' ? found.value !== null : found.type === 'inspect' && found.of === group;
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'WRONG_TYPE') return false;
    throw error;
  }
}

function attemptOutcome(
  client: RedisClient,
  attempt: Promise<Reply>,
  { kind }: Waiting,
): Promise<AttemptOutcome<Reply>> {
  return attempt.then(
    (reply) => (reply === YIELDED ? 'unsure' : isNullReply(reply) ? 'nothing' : { result: reply }),
    (error: unknown) => errorOutcome(client, error, kind !== undefined),
  );
}

/**
 * Interprets a failed attempt. A client whose pop may have succeeded without reaching it is disconnected, as if Redis
 * had died at that moment. Workers know how to handle that, whereas some stop for good after an error.
 */
function errorOutcome(client: RedisClient, error: unknown, takes: boolean): AttemptOutcome<Reply> {
  if (error instanceof DcacheError && error.code !== 'INTERNAL') {
    if (error.outcome === 'unknown') return takes ? { result: DISCONNECTED } : 'unsure';
    if (error.retryable) return 'unsure';
  }
  return { result: commandFailure(client, undefined, error, takes) };
}

export function isNullReply(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return reply === null;
  return reply.type === 'null-array' || (reply.type === 'encoded' && NOTHING.some((none) => none.equals(reply.bytes)));
}

function isWrongType(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null || !('type' in reply) || reply.type !== 'encoded') return false;
  return toLatin1(reply.bytes.subarray(0, 1 + WRONG_TYPE.length)) === `-${WRONG_TYPE}`;
}

/**
 * Parses a timeout into ms. A timeout of 0 means forever.
 * @throws CommandError if it is invalid.
 */
function parseTimeout(bytes: Buffer | undefined): number {
  const text = (bytes ?? '').toString('latin1');
  const seconds = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i.test(text) ? Number(text) : NaN;
  if (!Number.isFinite(seconds)) throw new CommandError('ERR timeout is not a float or out of range');
  if (seconds < 0) throw new CommandError('ERR timeout is negative');
  return seconds === 0 ? Infinity : Math.ceil(1000 * seconds);
}
