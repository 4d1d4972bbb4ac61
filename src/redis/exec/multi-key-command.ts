/** Runs MGET, MSET, DEL and the like atomically. Across hash slots at the Redis Cluster port, each key gets a request of its own. */
import { LIMITS } from '../../base/limits.js';
import { finished, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { inSlices } from '../../base/scheduling/slices.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';
import { countFallback } from '../fallback/index.js';
import type { CommandReplies } from '../program/program.js';
import { extractReply } from '../requests/command-reply.js';
import { type RequestSender, runDirect } from '../requests/direct-command.js';
import { isDirectCall, runDirectTransaction } from '../requests/direct-transaction.js';
import { exceeds } from '../requests/unit-size.js';
import type { Reply } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';
import { routingKeys } from '../spec/unstorable-keys.js';
import { canBeAtomic, spansPartitions } from './atomicity.js';
import { runBatched } from './command-batch.js';
import { CommandCall } from './command-call.js';

/** Returns whether a direct command names several keys. */
export function isMultiKey({ keys: [, lastKey, keyStep] }: Command, args: readonly Buffer[]): boolean {
  return lastKey === -1 && args.length > keyStep;
}

/** @param runPerKey Runs the command without a transaction. */
export function runMultiKey(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
  runPerKey = (sender: RequestSender): Promise<Reply> => runDirect(sender, command, args),
): Promise<Reply> {
  const { service, alwaysStages } = client.node;
  if (!isMultiKey(command, args) && !alwaysStages) return runPerKey(client.requests);
  const keys = routingKeys(extractKeys(command, args));
  const { stagedBatches } = service.features;
  if (!(stagedBatches ? canBeAtomic(client, keys) : spansPartitions(client))) return runPerKey(client.requests);
  const fallBack = (sender: RequestSender): Promise<Reply> => {
    countFallback(client, 'keys');
    return runPerKey(sender);
  };
  if (!stagedBatches && !fitsTransaction(command, args)) return fallBack(client.requests);
  return runBatched(client, new MultiKeyCall(client, command, args, keys, fallBack));
}

function fitsTransaction({ keys }: Command, args: readonly Buffer[]): boolean {
  return args.length <= LIMITS.maxTransactionRequests * keys[2] && !exceeds(args, LIMITS.maxTransactionBytes);
}

class MultiKeyCall extends CommandCall {
  private readonly fallBack: (sender: RequestSender) => Promise<Reply>;

  constructor(
    client: RedisClient,
    command: Command,
    args: readonly Buffer[],
    keys: readonly Uint8Array[],
    fallBack: MultiKeyCall['fallBack'],
  ) {
    super(client, command, args, keys, undefined);
    this.fallBack = fallBack;
    // Only a program spans hash slots, and reads without a log entry in raft mode.
    const isStoreTransaction = !this.isStaged && this.kind !== 'read' && args.length % command.keys[2] === 0;
    if (!isStoreTransaction || !isDirectCall({ command, args }) || !client.node.service.areColocated(keys))
      this.direct = undefined;
  }

  protected override async tryOneStep(ask: Ask): Promise<Reply | undefined> {
    if (this.direct === undefined) return super.tryOneStep(ask);
    const replies = await runDirectTransaction(ask, [this.direct], []);
    return typeof replies === 'object' ? (replies[0] ?? null) : undefined;
  }

  protected override async withoutStaging(ask: Ask): Promise<Reply> {
    const reply = this.client.node.service.features.stagedBatches ? undefined : await this.tryOneStep(ask);
    return reply === undefined ? this.fallBack({ execute: ask }) : reply;
  }

  override replyFor(replies: CommandReplies): Reply {
    const reply = extractReply(replies);
    if (this.command.name === 'mget' && reply.bytes[0] === ARRAY) {
      const count = (hits: number): void => this.client.node.service.activity.onGets(hits, this.args.length - hits);
      if (this.isStaged) void inSlices(countStrings(reply.bytes)).then(count);
      else count(finished(countStrings(reply.bytes)));
    }
    return reply;
  }
}

const [ARRAY, BULK, MINUS, ZERO, LF] = [0x2a, 0x24, 0x2d, 0x30, 0x0a];

/** Counts the strings in an encoded array of strings and nulls. */
function* countStrings(array: Uint8Array): Paced<number> {
  let count = 0;
  for (let at = array.indexOf(LF) + 1, items = 1; at > 0 && at < array.length; items++) {
    if (items % ITEMS_PER_SLICE === 0) yield;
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
