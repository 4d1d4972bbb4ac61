/** Commands that wait until a key has something for them. In scripts and transactions they do not wait. */
import { DcacheError } from '../../base/errors.js';
import type { Finding } from '../../service/waiting/waits.js';
import { isStorableKey } from '../../store/requests.js';
import { type Command, CommandError, type CommandGroup, WRONG_TYPE } from '../exec/command.js';
import { keysAmong } from '../exec/key-arguments.js';
import { failureReply } from '../resp/error-replies.js';
import { HUNG_UP, type RedisClient } from '../server/redis-client.js';
import type { Reply } from '../resp/replies.js';
import { type HandlerRow, handlerCommand, runHandler, YIELDED } from './collection-command.js';

export interface BlockingRow extends HandlerRow {
  /** Which of its keys may bring something. */
  readonly waitsFor?: (args: readonly Buffer[]) => readonly Buffer[];
  /** The words of a request that is about one of them alone. */
  readonly withOne: (args: readonly Buffer[], key: Buffer) => readonly Buffer[];
  readonly timeout: (args: readonly Buffer[]) => Buffer | undefined;
}

/** What a timer takes at most. Who asks for more waits for ever. */
const MOST_MS = 2 ** 31 - 1;
const NOTHING = ['*-1\r\n', '$-1\r\n', '_\r\n'].map((text) => Buffer.from(text));
const NO_ARRAY: Reply = { type: 'no-array' };
const TIME_IS_OVER: Reply = { type: 'no-array' };

export function blockingCommand(group: CommandGroup, row: BlockingRow): Command {
  const { waitsFor, withOne, timeout, handler, ...rest } = row;
  const command = handlerCommand(group, {
    ...rest,
    flags: [...row.flags, 'blocking'],
    isBarrier: true,
    handler: (args, context) => {
      timeoutIn(timeout(args));
      return handler(args, context);
    },
    run: async (client, args) => {
      const waitMs = timeoutIn(timeout(args));
      const keys = (waitsFor?.(args) ?? keysAmong(command, args)).filter(isStorableKey);
      const areTogether = keys.length <= 1 || client.node.service.areTogether(keys);
      const attempt = async (yields: boolean): Promise<Reply> => {
        if (areTogether) return runHandler(client, command, args, yields ? keys : undefined);
        for (const key of keys) {
          const reply = await runHandler(client, command, withOne(args, key), yields ? [key] : undefined);
          if (reply === YIELDED || !isNothing(reply)) return reply;
        }
        return NO_ARRAY;
      };
      if (client.isExecuting) return attempt(false);
      // Of those that are together the first that has something, whichever has woken it; unless one of the others is of another type by now.
      const take = async (key: Buffer): Promise<Reply> => {
        const reply = areTogether ? await runHandler(client, command, args) : undefined;
        return reply === undefined || isWrongType(reply) ? runHandler(client, command, withOne(args, key)) : reply;
      };
      return takeOrWait(client, keys, { waitMs, group, kind: group, attempt, take });
    },
  });
  return command;
}

interface Waiting {
  readonly waitMs: number;
  /** Also the type of the keys that bring something. */
  readonly group: CommandGroup;
  /** Those of a kind find nothing where one of them did not. Undefined: each finds what it looks for. */
  readonly kind?: string;
  /** The command is repeated, and so fails, when a key is gone or has another type. Otherwise the client waits on. */
  readonly needsKeys?: true;
  /** The command for all its keys, without waiting. @param yields it may answer YIELDED */
  readonly attempt: (yields: boolean) => Promise<Reply>;
  readonly take: (key: Buffer) => Promise<Reply>;
}

export async function takeOrWait(client: RedisClient, keys: readonly Buffer[], waiting: Waiting): Promise<Reply> {
  // How long the first try takes depends on the way to the key, and must not decide who is first.
  const sinceMs = Date.now();
  const first = await findingOf(waiting.attempt(true), waiting);
  let reply = typeof first === 'object' ? first.result : await waitInLine(client, keys, waiting, sinceMs);
  // Nobody is told that there is nothing who has never seen that.
  if (reply === TIME_IS_OVER && first === 'unsure') reply = await waiting.attempt(false);
  if (reply === HUNG_UP) client.cutOff();
  return isNothing(reply) ? NO_ARRAY : reply;
}

async function waitInLine(
  client: RedisClient,
  keys: readonly Buffer[],
  waiting: Waiting,
  sinceMs: number,
): Promise<Reply> {
  const { pubSub, service } = client.node;
  const { waitMs, kind = '' } = waiting;
  const wait = pubSub.waits.begin({
    keys,
    kind,
    sinceMs,
    take: (key) => takeIfThere(client, Buffer.from(key), waiting),
  });
  const timer = waitMs > MOST_MS ? undefined : setTimeout(() => wait.stop(TIME_IS_OVER), waitMs);
  const forgetUsers = service.access.listen(() => {
    try {
      for (const key of keys) client.authContext.check({ type: 'inspect', key });
    } catch (error) {
      wait.stop(failureReply(error, false));
    }
  });
  client.wait = wait;
  client.onWait(true);
  const reply = await wait.outcome;
  clearTimeout(timer);
  forgetUsers();
  client.wait = undefined;
  client.onWait(false);
  return reply;
}

/** Looks first, which changes nothing: if the node that leads the key dies meanwhile, nothing can have been taken. A key of another type has nothing yet. */
async function takeIfThere(client: RedisClient, key: Buffer, waiting: Waiting): Promise<Finding<Reply>> {
  const { group, needsKeys, take } = waiting;
  try {
    const found = await client.requests.execute({ type: 'inspect', key });
    if (needsKeys !== true && (found.type !== 'inspect' || found.of !== group)) return 'nothing';
  } catch (error) {
    return findingAfter(error, false);
  }
  // The look may have lasted a take-over.
  return client.wait?.isEnding === true ? 'unsure' : findingOf(take(key), waiting);
}

function findingOf(attempt: Promise<Reply>, { kind }: Waiting): Promise<Finding<Reply>> {
  return attempt.then(
    (reply) => (reply === YIELDED ? 'unsure' : isNothing(reply) ? 'nothing' : { result: reply }),
    (error: unknown) => findingAfter(error, kind !== undefined),
  );
}

/**
 * Whoever may have taken something that has not reached him loses his connection, as he would with a Redis that dies in that moment: workers
 * know what to do then, and some stop for ever after an error.
 */
function findingAfter(error: unknown, takes: boolean): Finding<Reply> {
  if (error instanceof DcacheError && error.code !== 'INTERNAL') {
    if (error.outcome === 'unknown') return takes ? { result: HUNG_UP } : 'unsure';
    if (error.retryable) return 'unsure';
  }
  return { result: failureReply(error, takes) };
}

function isNothing(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return reply === null;
  return reply.type === 'no-array' || (reply.type === 'written' && NOTHING.some((none) => none.equals(reply.bytes)));
}

function isWrongType(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null || !('type' in reply) || reply.type !== 'written') return false;
  return Buffer.from(reply.bytes).toString('latin1').startsWith(`-${WRONG_TYPE}`);
}

/** In milliseconds; 0 means for ever. @throws CommandError */
function timeoutIn(bytes: Buffer | undefined): number {
  const text = (bytes ?? '').toString('latin1');
  const seconds = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i.test(text) ? Number(text) : NaN;
  if (!Number.isFinite(seconds)) throw new CommandError('ERR timeout is not a float or out of range');
  if (seconds < 0) throw new CommandError('ERR timeout is negative');
  return seconds === 0 ? Infinity : Math.ceil(1000 * seconds);
}
