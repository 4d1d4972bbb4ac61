/** Implements the fast path: a lone command that is one request is sent and answered without a promise. */
import { assert } from '../../base/assert.js';
import { DcacheError, asDcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields } from '../../base/log.js';
import { releaseReply } from '../../core/store/replies.js';
import type { GetRequest } from '../../core/store/requests.js';
import { UNCLAIMED_BYTES } from '../client/connection-memory.js';
import type { RedisClient } from '../client/redis-client.js';
import { CommandError, type Command } from '../definition/command.js';
import { failureReply } from '../definition/error-replies.js';
import { mayFreeMemory } from '../fallback/index.js';
import { OrderedRequest } from '../ordering/ordered-requests.js';
import { decodeReplies } from '../program/program.js';
import { extractReply } from '../requests/command-reply.js';
import { type Outcome, replyFrom } from '../requests/direct-command.js';
import { encodedReplyOf, isStoreFull, isTooLarge } from '../requests/program-request.js';
import type { Reply, Protocol } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';
import { CommandCall } from './command-call.js';
import { firstTier, isFieldCommand } from './plan-route.js';

/** A collection is copied from the store, and then into its reply. */
const COLLECTION_COPIES = 2;

/** Converts the failure of a command to its reply. */
export function commandFailure({ logger }: RedisClient, command: Command | undefined, error: unknown): Reply {
  if (!(error instanceof CommandError || error instanceof DcacheError))
    logger.error({ command: command?.name, ...errorFields(error) }, 'a request failed');
  return failureReply(error, command?.flags.includes('write') === true);
}

export abstract class CommandRequest extends OrderedRequest {
  readonly client: RedisClient;
  readonly command: Command | undefined;
  protocol: Protocol;
  /** The arguments while the request is in flight, unless the command's `fastPath` builds the reply. */
  args: readonly Buffer[] | undefined;

  constructor(client: RedisClient, command: Command | undefined) {
    super();
    this.client = client;
    this.command = command;
    this.protocol = client.protocol;
  }

  protected abstract complete(reply: Reply): void;

  /** The commands behind a program wait for its reply, so that they form a batch. */
  override onPlaced(): void {
    if (this.command?.isDirect === true) super.onPlaced();
  }

  onAnswer(outcome: Outcome): void {
    const { client, command, args, request } = this;
    if (request.type === 'get' && request.ifLarge === 'describe' && this.maybeRetryRead(request, outcome)) return;
    assert(command !== undefined, 'only a command sends a request');
    this.args = undefined;
    let reply: Reply | undefined;
    try {
      reply = this.replyTo(command, args, outcome);
    } catch (error) {
      reply = commandFailure(client, command, error);
    }
    if (reply !== undefined) {
      if (request.type === 'set' && request.value.length > LIMITS.borrowedValueBytes)
        this.maybeRecycle(request.value, outcome);
      const served = outcome instanceof DcacheError ? undefined : client.untilServed(outcome);
      return served === undefined ? this.finish(reply) : void served.then(this.finish.bind(this, reply));
    }
    this.escalate(command, args ?? [], outcome);
  }

  /** I120 b. If the value is in a pooled buffer, the parser has put nothing else there. */
  private maybeRecycle(value: Uint8Array, outcome: Outcome): void {
    if (!(outcome instanceof DcacheError) && this.wasSoleAttempt)
      this.client.node.service.memory.buffers.release(value);
  }

  /** The command keeps its position in the ordering. The store may be in the middle of an operation. */
  private escalate(command: Command, args: readonly Buffer[], outcome: Outcome): void {
    const { client } = this;
    void Promise.resolve(args)
      .then((all) => {
        const type = firstTier(client, { bytes: isStoreFull(outcome) ? 0 : Infinity });
        const call = new CommandCall(client, command, all, { type, keys: extractKeys(command, all) }, this);
        return call.runUnbatched(client.requests.sendImmediately);
      })
      .catch((error: unknown) => commandFailure(client, command, error))
      .then((final) => this.finish(final));
  }

  /** Returns undefined if the command was refused, and another tier may accept it. */
  private replyTo(command: Command, args: readonly Buffer[] | undefined, outcome: Outcome): Reply | undefined {
    if (args === undefined) {
      if (outcome instanceof DcacheError) throw outcome;
      return command.fastPath?.replyTo(outcome) ?? null;
    }
    if (command.isDirect === true) {
      // Later writes to the key may already follow one that has its position in the log.
      const mayStage = isTooLarge(outcome) && !this.hasLogPosition && isFieldCommand(command);
      return mayStage && this.client.node.service.features.stagedBatches
        ? undefined
        : replyFrom(command, args, [outcome]);
    }
    if (isTooLarge(outcome) || (isStoreFull(outcome) && mayFreeMemory(command))) return undefined;
    if (outcome instanceof DcacheError) throw outcome;
    const replies = decodeReplies(encodedReplyOf(outcome));
    return replies === 'tooLarge' ? undefined : extractReply(replies);
  }

  /**
   * Repeats a read once there is memory for its value, and keeps its position meanwhile. That applies to a value that was
   * only described, and to one for a full connection: a pipeline may have started many reads before their size was known.
   */
  private maybeRetryRead(request: GetRequest, outcome: Outcome): boolean {
    if (outcome instanceof DcacheError) return false;
    const { client } = this;
    let bytes = outcome.type === 'get' ? (outcome.value?.length ?? 0) : 0;
    if (outcome.type === 'pinned' && outcome.value.bytes <= LIMITS.largeValueBytes) bytes = outcome.value.bytes;
    if (outcome.type === 'inspect') bytes = outcome.valueBytes;
    else if (bytes <= UNCLAIMED_BYTES || client.connection.buffered()[1] < LIMITS.maxRedisBacklogBytes) return false;
    releaseReply(outcome);
    this.retryRead(request, bytes);
    return true;
  }

  private retryRead(request: GetRequest, bytes: number): void {
    const { client } = this;
    const claimed: GetRequest = { ...request, ifLarge: 'claimed' };
    this.request = claimed;
    void client.memory
      .forReply(request.hash === undefined ? bytes : COLLECTION_COPIES * bytes, bytes > UNCLAIMED_BYTES, () =>
        client.requests.sendImmediately(claimed),
      )
      .catch(asDcacheError)
      .then((answer) => this.onAnswer(answer));
  }

  private finish(reply: Reply): void {
    this.leave();
    this.complete(reply);
  }
}
