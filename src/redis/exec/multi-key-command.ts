/**
 * Runs MGET, MSET, DEL and the like atomically at the plain port. Above the limits of a transaction, and at the Redis
 * Cluster port, each key gets a request of its own.
 */
import { LIMITS } from '../../base/limits.js';
import type { Ask } from '../../service/ask.js';
import type { Reply } from '../resp/replies.js';
import type { CommandReplies } from '../scripts/program.js';
import type { RedisClient } from '../server/redis-client.js';
import { askCommands } from './atomic-commands.js';
import { countFallback, spansPartitions } from './atomicity.js';
import type { Command } from './command.js';
import { runBatched } from './command-batch.js';
import { CommandCall, replyIn } from './command-call.js';
import { type RequestSender, runDirect } from './direct-command.js';
import { isDirectCall, runDirectTransaction } from './direct-transaction.js';
import { keysAmong } from './key-arguments.js';
import { exceeds } from './split-command.js';
import { routingKeys } from './unstorable-keys.js';

/** Returns whether a direct command names several keys. */
export function isMultiKey({ keys: [, lastKey, wordsAKey] }: Command, args: readonly Buffer[]): boolean {
  return lastKey === -1 && args.length > wordsAKey;
}

/** @param keyByKey Runs the command without a transaction. */
export function runMultiKey(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
  keyByKey = (sender: RequestSender): Promise<Reply> => runDirect(sender, command, args),
): Promise<Reply> {
  if (!isMultiKey(command, args) || !spansPartitions(client)) return keyByKey(client.requests);
  const fallBack = (sender: RequestSender): Promise<Reply> => {
    countFallback(client, 'keys');
    return keyByKey(sender);
  };
  if (args.length > LIMITS.maxTransactionRequests * command.keys[2] || exceeds(args, LIMITS.maxTransactionBytes))
    return fallBack(client.requests);
  return runBatched(client, new MultiKeyCall(client, command, args, fallBack));
}

class MultiKeyCall extends CommandCall {
  private readonly fallBack: (sender: RequestSender) => Promise<Reply>;

  constructor(client: RedisClient, command: Command, args: readonly Buffer[], fallBack: MultiKeyCall['fallBack']) {
    super(client, command, args, routingKeys(keysAmong(command, args)), undefined);
    this.fallBack = fallBack;
    // Only a program spans hash slots, and reads without a log entry in raft mode.
    const isStoreTransaction = this.kind !== 'read' && args.length % command.keys[2] === 0;
    if (!isStoreTransaction || !isDirectCall({ command, args }) || !client.node.service.areTogether(this.keys))
      this.direct = undefined;
  }

  override async byItself(ask: Ask): Promise<Reply> {
    if (this.direct !== undefined) {
      const replies = await runDirectTransaction(ask, [this.direct], []);
      if (typeof replies === 'object') return replies[0] ?? null;
    } else {
      const { replies } = await askCommands(ask, this.keys, this.script());
      if (replies !== 'tooLarge') return this.replyFor(replies);
    }
    return this.fallBack({ execute: ask });
  }

  protected override replyFor(replies: CommandReplies): Reply {
    const reply = replyIn(replies);
    if (this.command.name === 'mget' && reply.bytes[0] === ARRAY) {
      const hits = countStrings(reply.bytes);
      this.client.node.service.activity.onGets(hits, this.args.length - hits);
    }
    return reply;
  }
}

const [ARRAY, BULK, MINUS, ZERO, LF] = [0x2a, 0x24, 0x2d, 0x30, 0x0a];

/** Counts the strings in an encoded array of strings and nulls. */
function countStrings(array: Uint8Array): number {
  let count = 0;
  for (let at = array.indexOf(LF) + 1; at > 0 && at < array.length;) {
    let next = array.indexOf(LF, at) + 1;
    if (array[at] === BULK && array[at + 1] !== MINUS) {
      let length = 0;
      for (let digit = at + 1; digit < next - 2; digit++) length = 10 * length + (array[digit] ?? ZERO) - ZERO;
      next += length + 2;
      count++;
    }
    at = next;
  }
  return count;
}
