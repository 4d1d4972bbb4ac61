/** Decides for each command of a transaction whether it runs in the atomic unit or after it, and merges the replies. */
import { ITEMS_PER_SLICE } from '../../../base/paced.js';
import { yieldIfDue } from '../../../base/scheduling/slices.js';
import type { QueuedCommand, RedisClient } from '../../client/redis-client.js';
import { CommandError } from '../../definition/command.js';
import { databaseAfter } from '../../definition/database-number.js';
import { failureReply } from '../../definition/error-replies.js';
import { isEval, usesKeys, writes } from '../../definition/queued-commands.js';
import { hasDatabaseLocks } from '../../exec/keyspace-program.js';
import { runQueued } from '../../exec/run-command.js';
import { textOf } from '../../program/program.js';
import { toEncodedReply } from '../../resp/encode-reply.js';
import { isEncoded, type Reply } from '../../resp/replies.js';
import { extractKeys } from '../../spec/key-arguments.js';
import { COUNT_ALL } from '../keys/keyspace-commands.js';
import { type ListedCall, listedEval, listedKeyBuilder } from '../scripting/listed-scripts.js';
import { publishAndReply } from '../scripting/script-execution.js';

const loadsScript = ({ command, args }: QueuedCommand): boolean =>
  command.name === 'script' && args[0]?.toString().toLowerCase() === 'load';

/** The replies of commands that have run before their unit, which may be built several times. */
const EARLY_REPLIES = new WeakMap<QueuedCommand, Reply>();

/** One command of a transaction. Without `keys` it runs on this node, after the others. */
export interface Step {
  readonly queued: QueuedCommand;
  readonly keys?: readonly Uint8Array[];
  /** Set for a command that runs as a script. */
  readonly listed?: ListedCall;
  /** Set if the reply is known in advance. */
  readonly reply?: Reply;
  /** The selected database, for a command on the whole keyspace. */
  readonly database?: number;
}

export async function stepsOf(
  client: RedisClient,
  all: readonly QueuedCommand[],
  isWatched: boolean,
): Promise<readonly Step[]> {
  const steps: Step[] = [];
  let { database } = client;
  const lastWrite = all.findLastIndex((queued) => writes(queued) || isEval(queued));
  // Libraries are outside the atomic unit, so a change that a later FCALL needs cannot wait for a check of watched keys.
  const lastCall = isWatched ? -1 : all.findLastIndex(({ command }) => command.name.startsWith('fcall'));
  for (const [i, queued] of all.entries()) {
    const { command, args } = queued;
    if (steps.length % ITEMS_PER_SLICE === ITEMS_PER_SLICE - 1) await yieldIfDue();
    if (command.name === 'select') database = databaseAfter(client.node, database, args);
    // A later EVALSHA needs the script now. Loading it again for the reply has no further effect.
    if (loadsScript(queued)) await runQueued(client, queued);
    if (command.name === 'function' && i < lastCall) {
      const reply = EARLY_REPLIES.get(queued) ?? (await runQueued(client, queued));
      EARLY_REPLIES.set(queued, reply);
      steps.push({ queued, reply });
      continue;
    }
    // INFO runs after the unit, which therefore counts the keys for it.
    if (i < lastWrite && reportsKeyspace(queued) && (await hasDatabaseLocks(client)))
      steps.push({ queued: { command: COUNT_ALL, args: [] }, keys: [], database });
    if (command.onKeyspace !== undefined) {
      steps.push({ queued, keys: [], database });
      continue;
    }
    try {
      let listed = command.buildsKeys?.(args) === true ? listedKeyBuilder(client, queued) : undefined;
      if (isEval(queued)) listed = await listedEval(client, queued, database);
      if (listed !== undefined) steps.push({ queued, keys: listed.keys, listed });
      else
        steps.push(
          usesKeys(queued) ? { queued, keys: command.keysOf?.(args) ?? extractKeys(command, args) } : { queued },
        );
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      steps.push({ queued, reply: failureReply(error, false) });
    }
  }
  return steps;
}

function reportsKeyspace({ command, args }: QueuedCommand): boolean {
  const names = (section: Buffer): boolean => /^(?:keyspace|default|all|everything)$/i.test(section.toString('latin1'));
  return command.name === 'info' && (args.length === 0 || args.some(names));
}

/** Merges the replies of the commands that were sent with those of the others, which run now. */
export async function repliesOf(
  client: RedisClient,
  steps: readonly Step[],
  sentReplies: readonly Reply[],
): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  let [next, count] = [0, 0];
  try {
    for (const { queued, keys, listed, reply: known } of steps) {
      if (++count % ITEMS_PER_SLICE === 0) await yieldIfDue();
      const reply = keys === undefined ? (known ?? (await runQueued(client, queued))) : (sentReplies[next++] ?? null);
      client.earlierCounts = queued.command === COUNT_ALL ? countsIn(reply) : undefined;
      if (client.earlierCounts === undefined)
        replies.push(listed !== undefined && isEncoded(reply) ? await publishAndReply(client, reply.bytes) : reply);
    }
  } finally {
    client.earlierCounts = undefined;
  }
  return replies;
}

function countsIn(reply: Reply): readonly number[] {
  return Array.from(textOf(toEncodedReply(reply, 2)).matchAll(/:(\d+)/g), ([, count]) => Number(count));
}
