/** Holds a command back while the node catches up or clients are paused, and then queues it for EXEC or starts it. */
import { copyBuffers } from '../../base/bytes.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import { inSlices } from '../../base/scheduling/slices.js';
import { feedMonitors } from '../client/monitors.js';
import { DISCONNECTED, type RedisClient } from '../client/redis-client.js';
import { declaresNoWrites } from '../commands/scripting/script-commands.js';
import { enqueue } from '../commands/transactions/transaction-commands.js';
import { type Command, mustBeBarrier, word } from '../definition/command.js';
import { commandFailure } from '../exec/command-request.js';
import { startCommand } from '../exec/run-command.js';
import type { Reply } from '../resp/replies.js';
import { inDatabase, inDatabasePaced } from '../spec/key-arguments.js';
import { Tracking } from '../tracking/tracking.js';
import { awaitCatchUp, mustAwaitCatchUp } from './early-commands.js';
import { authorize } from './find-command.js';
import type { ReplySlot } from './reply-slot.js';

const NOT_QUEUED = new Set(['multi', 'exec', 'discard', 'watch', 'quit', 'reset']);
/** The options of XREADGROUP are among this many words. */
const MAX_OPTION_WORDS = 12;

/** Undefined means that the slot gets the reply. */
type Started = Reply | undefined | Promise<Reply | undefined>;

/** @param words The command's name and arguments. */
export function admitCommand(slot: ReplySlot, command: Command, words: readonly Buffer[]): Started {
  const { client } = slot;
  const mustWait =
    mustAwaitCatchUp(client, command) ||
    isPaused(client, command, words) ||
    (command.isBarrier === true && isBlockingPop(client, command, words) && client.connection.isBehind);
  const { database } = client.transaction ?? client;
  slot.isBarrier = mustWait || mustBeBarrier(command, words);
  slot.precedesPause = client.node.pause.mode === undefined;
  slot.words = words;
  slot.database = database;
  if (client.stats.monitors.size > 0) feedMonitors(client.stats.monitors, client, command.name, words);
  if (mustWait || words.length > ITEMS_PER_SLICE) return startLater(slot, command);
  return queueOrStart(slot, command, database === 0 ? words.slice(1) : inDatabase(database, command, words.slice(1)));
}

function isBlockingPop({ transaction }: RedisClient, { name, flags }: Command, words: readonly Buffer[]): boolean {
  if (transaction !== undefined || !flags.includes('blocking') || !flags.includes('write')) return false;
  return name !== 'xreadgroup' || words.slice(0, MAX_OPTION_WORDS).some((_, at) => word(words, at) === 'block');
}

function isPaused(client: RedisClient, command: Command, words: readonly Buffer[]): boolean {
  const { node, transaction } = client;
  if (node.pause.mode === undefined || node.serverMode === 'sentinel') return false;
  return node.pause.holds(
    { command, args: words.slice(1) },
    transaction?.queued,
    declaresNoWrites.bind(undefined, client),
  );
}

async function startLater(slot: ReplySlot, command: Command): Promise<Reply | undefined> {
  const { client, words, database } = slot;
  if (mustAwaitCatchUp(client, command)) await awaitCatchUp(client, command);
  while (isPaused(client, command, words)) {
    slot.precedesPause = false;
    if (!(await client.connection.awaitPauseChange())) return DISCONNECTED;
    slot.startedAtMs = performance.now();
    slot.precedesPause = client.node.pause.mode === undefined;
    authorize(client, command);
  }
  // What a pop takes for a client that has gone is lost.
  const refusal = isBlockingPop(client, command, words) ? await client.connection.confirmOpen() : undefined;
  if (refusal !== undefined) return refusal;
  return queueOrStart(slot, command, await inSlices(inDatabasePaced(database, command, words.slice(1))));
}

function queueOrStart(slot: ReplySlot, command: Command, args: readonly Buffer[]): Started {
  const { client } = slot;
  const { transaction, tracking } = client;
  if (tracking instanceof Tracking) slot.onSent = tracking.onCommand(command, args);
  if (transaction !== undefined && !NOT_QUEUED.has(command.name))
    return enqueue(client, transaction, { command, args });
  if (
    slot.isBarrier &&
    command.flags.includes('blocking') &&
    args.length < ITEMS_PER_SLICE &&
    slot.input === undefined
  ) {
    // A small command would keep the input of other requests alive for as long as it waits.
    slot.words = copyBuffers(slot.words);
    args = slot.database === 0 ? slot.words.slice(1) : copyBuffers(args);
  }
  try {
    return startCommand(command, args, slot);
  } catch (error) {
    return commandFailure(client, command, error);
  }
}
