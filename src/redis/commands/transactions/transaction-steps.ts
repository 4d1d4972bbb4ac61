/** Decides for each command of a transaction whether it runs in the atomic unit or after it, and merges the replies. */
import { forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import { inSlices, yieldIfDue } from '../../../base/scheduling/slices.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import { EarlierKeyspace } from '../../client/earlier-keyspace.js';
import type { QueuedCommand, RedisClient } from '../../client/redis-client.js';
import { CommandError } from '../../definition/command.js';
import { databaseAfter } from '../../definition/database-number.js';
import { failureReply } from '../../definition/error-replies.js';
import { isEval, readsAllKeys, usesKeys, writes } from '../../definition/queued-commands.js';
import { runQueued } from '../../exec/run-command.js';
import { textOf } from '../../program/program.js';
import { toEncodedReply } from '../../resp/encode-reply.js';
import { isEncoded, type Reply } from '../../resp/replies.js';
import { extractKeys } from '../../spec/key-arguments.js';
import { TYPE_PROBE } from '../keys/key-commands.js';
import { type ListedCall, listedEval, listedKeyBuilder, listedKeyspaceRead } from '../scripting/listed-scripts.js';
import type { ListedKeys } from '../scripting/script-call.js';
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
  /** Set for a TYPE command that the client has not sent (earlier-keyspace.ts). */
  readonly probedKey?: Uint8Array;
}

export async function stepsOf(
  client: RedisClient,
  all: readonly QueuedCommand[],
  keyLists: ListedKeys | undefined,
  isWatched: boolean,
): Promise<readonly Step[]> {
  const steps: Step[] = [];
  let { database } = client;
  let unsentLists = keyLists;
  /** The KEYS and DBSIZE commands that would run after the unit. */
  const listings: { readonly queued: QueuedCommand; readonly at: number; readonly database: number }[] = [];
  // Libraries are outside the atomic unit, so a change that a later FCALL needs cannot wait for a check of watched keys.
  const lastCall = isWatched ? -1 : all.findLastIndex(({ command }) => command.name.startsWith('fcall'));
  for (const queued of all) {
    const { command, args } = queued;
    if (steps.length % ITEMS_PER_SLICE === ITEMS_PER_SLICE - 1) await yieldIfDue();
    if (command.name === 'select') database = databaseAfter(client.node, database, args);
    // A later EVALSHA needs the script now. Loading it again for the reply has no further effect.
    if (loadsScript(queued)) await runQueued(client, queued);
    if (command.name === 'function' && steps.length < lastCall) {
      const reply = EARLY_REPLIES.get(queued) ?? (await runQueued(client, queued));
      EARLY_REPLIES.set(queued, reply);
      steps.push({ queued, reply });
      continue;
    }
    if (command.name === 'keys' || command.name === 'dbsize') listings.push({ queued, at: steps.length, database });
    try {
      let listed = command.buildsKeys?.(args) === true ? listedKeyBuilder(client, queued) : undefined;
      if (isEval(queued)) {
        listed = await listedEval(client, queued, database, unsentLists);
        unsentLists = undefined;
      }
      // The writes of such a script cannot be undone in their replies, so they move into the unit.
      if (listed?.mayWriteOtherKeys === true) {
        for (const [i, listing] of listings.splice(0).entries()) {
          const script = listedKeyspaceRead(client, listing.queued, listing.database, i === 0 ? keyLists : undefined);
          steps[listing.at] = { queued: listing.queued, keys: [], listed: script };
        }
      }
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
  if (!all.some(readsAllKeys)) return steps;
  return inSlices(withProbes(steps));
}

/** Reads the type of each key before its first write behind a keyspace-wide read, and again at the end. */
function* withProbes(steps: readonly Step[]): Paced<readonly Step[]> {
  const all: Step[] = [];
  const probes = new Map<string, Step>();
  let probedSinceRead: Set<string> | undefined;
  yield* forEachPaced(steps, (step) => {
    const { queued, keys, listed } = step;
    if (keys === undefined && readsAllKeys(queued)) probedSinceRead = new Set();
    for (const key of keys !== undefined && (writes(queued) || listed?.readsOnly === false) ? keys : []) {
      const name = textOf(key);
      if (probedSinceRead === undefined || probedSinceRead.has(name) || !isStorableKey(key)) continue;
      const probe = { queued: { command: TYPE_PROBE, args: [Buffer.from(key)] }, keys: [key], probedKey: key };
      probedSinceRead.add(name);
      probes.set(name, probe);
      all.push(probe);
    }
    all.push(step);
  });
  return all.concat([...probes.values()]);
}

function* earlierKeyspaceOf(steps: readonly Step[], sentReplies: readonly Reply[]): Paced<EarlierKeyspace> {
  const keyspace = new EarlierKeyspace();
  let next = 0;
  yield* forEachPaced(steps, ({ keys, probedKey }) => {
    const reply = keys === undefined ? null : (sentReplies[next++] ?? null);
    if (probedKey !== undefined) keyspace.record(probedKey, textOf(toEncodedReply(reply, 2)).slice(1).trimEnd());
  });
  return keyspace;
}

/** Merges the replies of the commands that were sent with those of the others, which run now. */
export async function repliesOf(
  client: RedisClient,
  steps: readonly Step[],
  sentReplies: readonly Reply[],
): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  const hasProbes = steps.at(-1)?.probedKey !== undefined;
  client.earlierKeyspace = hasProbes ? await inSlices(earlierKeyspaceOf(steps, sentReplies)) : undefined;
  let [next, count] = [0, 0];
  try {
    for (const { queued, keys, listed, reply: known, probedKey } of steps) {
      if (++count % ITEMS_PER_SLICE === 0) await yieldIfDue();
      const reply = keys === undefined ? (known ?? (await runQueued(client, queued))) : (sentReplies[next++] ?? null);
      if (probedKey !== undefined) client.earlierKeyspace?.advance(probedKey);
      else replies.push(listed !== undefined && isEncoded(reply) ? await publishAndReply(client, reply.bytes) : reply);
    }
  } finally {
    client.earlierKeyspace = undefined;
  }
  return replies;
}
