/** Implements the fast path: a lone command that is one request is sent and answered without a promise. */
import { assert } from '../../base/assert.js';
import { asDcacheError, DcacheError, isInternalError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { detach } from '../../base/scheduling/detach.js';
import { isScattered } from '../../protocol/pinned-values.js';
import { releaseReply } from '../../protocol/replies.js';
import type { KvRequest } from '../../protocol/requests.js';
import type { KvAnswer } from '../../service/ask.js';
import { isHit } from '../../service/reports/activity/lookups.js';
import type { RedisClient } from '../client/redis-client.js';
import { CommandError, type Command } from '../definition/command.js';
import { failureReply } from '../definition/error-replies.js';
import { OrderedRequest } from '../ordering/ordered-request.js';
import { answerBytes, SMALL_READ_BYTES } from '../ordering/connection-order.js';
import { decodeReplies } from '../program/program.js';
import { extractReply } from '../requests/command-reply.js';
import { type Outcome, replyFrom } from '../requests/direct-command.js';
import { needsProgram } from '../requests/direct-transaction.js';
import { encodedReplyOf, isTooLarge } from '../requests/program-request.js';
import type { Reply, Protocol } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';
import { CommandCall } from './command-call.js';
import { isFieldCommand } from './plan-route.js';

/** A collection is copied from the store, and then into its reply. */
const COLLECTION_COPIES = 2;

/**
 * Converts the failure of a command to its reply. A bug that arrives here has interrupted the connection's own work, and
 * may have left a key held or a transaction open, so the connection starts no further command (I201).
 */
export function commandFailure(
  client: RedisClient,
  command: Command | undefined,
  error: unknown,
  isWrite = command?.flags.includes('write') === true,
): Reply {
  if (error instanceof CommandError) return failureReply(error, isWrite);
  if (isInternalError(error)) client.connection.closeAfterError();
  return failureReply(containedFailure(client, command, error), isWrite);
}

/** Only the command table can tell here that a bug has changed nothing (I163). EXEC and scripts have neither flag. */
export function containedFailure({ node }: RedisClient, command: Command | undefined, error: unknown): DcacheError {
  return node.service.errors.failureOf(error, command?.flags.includes('readonly') !== true, { command: command?.name });
}

export abstract class CommandRequest extends OrderedRequest {
  readonly client: RedisClient;
  readonly command: Command | undefined;
  protocol: Protocol;
  /** The arguments while the request is in flight, unless the command's `fastPath` builds the reply. */
  args: readonly Buffer[] | undefined;
  private isRepeated = false;

  constructor(client: RedisClient, command: Command | undefined) {
    super();
    this.client = client;
    this.command = command;
    this.protocol = client.protocol;
  }

  protected abstract complete(reply: Reply): void;

  onReplyLost(): void {
    this.client.connection.abort();
  }

  /** The commands behind a program wait for its reply, so that they form a batch. */
  override onPlaced(): void {
    if (this.command?.isDirect === true) super.onPlaced();
  }

  onAnswer(outcome: Outcome): void {
    const { client, command, args, request } = this;
    if (this.mode !== 'writes' && !this.isRepeated && !(outcome instanceof DcacheError)) {
      const isSmallValue = outcome.type === 'get' && (outcome.value?.length ?? 0) <= SMALL_READ_BYTES;
      if (!isSmallValue && this.maybeRetryRead(outcome)) return;
    }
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
      // The answer to a repeated read has passed `onResult` already.
      const served = outcome instanceof DcacheError || this.isRepeated ? undefined : client.onResult(outcome);
      return served === undefined
        ? this.finish(reply)
        : detach(served, client.connection.onInternalError, this.finish.bind(this, reply));
    }
    this.runStaged(command, args ?? []);
  }

  /** If the value is in a pooled buffer, the parser has put nothing else there (I120 b). */
  private maybeRecycle(value: Uint8Array, outcome: Outcome): void {
    if (!(outcome instanceof DcacheError) && this.wasSoleAttempt)
      this.client.node.service.memory.buffers.release(value);
  }

  /** The command keeps its position in the ordering. The store may be in the middle of an operation. */
  private runStaged(command: Command, args: readonly Buffer[]): void {
    const { client } = this;
    this.order?.onResent(this);
    const replied = Promise.resolve(args)
      .then((all) => {
        const call = new CommandCall(client, command, all, { type: 'staged', keys: extractKeys(command, all) }, this);
        return call.runUnbatched(client.requests.sendImmediately);
      })
      .catch((error: unknown) => commandFailure(client, command, error));
    detach(replied, client.connection.onInternalError, (reply) => this.finish(reply));
  }

  /** Returns undefined if the command was refused, and another tier may accept it. */
  private replyTo(command: Command, args: readonly Buffer[] | undefined, outcome: Outcome): Reply | undefined {
    const { activity } = this.client.node.service;
    if (args === undefined) {
      // Of the commands with a `fastPath`, GET is the lookup, and SET accepts a key of any type.
      const hit = outcome instanceof DcacheError || outcome.type !== 'set' ? isHit(outcome) : undefined;
      if (hit !== undefined) activity.onLookups(hit ? 1 : 0, hit ? 0 : 1);
      if (outcome instanceof DcacheError) throw outcome;
      return command.fastPath?.replyTo(outcome) ?? null;
    }
    if (command.isDirect === true) {
      // Later writes to the key may already follow one that has its position in the log.
      const mayStage =
        outcome instanceof DcacheError &&
        !this.hasLogPosition &&
        isFieldCommand(command) &&
        needsProgram(outcome, [{ command }]);
      return mayStage ? undefined : replyFrom(command, args, [outcome], activity);
    }
    if (isTooLarge(outcome)) return undefined;
    if (outcome instanceof DcacheError) throw outcome;
    const replies = decodeReplies(encodedReplyOf(outcome));
    return replies === 'tooLarge' ? undefined : extractReply(replies);
  }

  /**
   * Repeats a read once it has its turn and its memory, and keeps its position meanwhile. That applies to a value that was
   * only described or must be copied, and to one for which the connection has no room (I68 h).
   */
  private maybeRetryRead(outcome: KvAnswer): boolean {
    const { request } = this;
    const bytes = answerBytes(request, outcome);
    const isDescribed = outcome.type === 'inspect' && request.type === 'get';
    if (!isDescribed && (bytes <= SMALL_READ_BYTES || this.mayKeep(outcome, bytes))) return false;
    releaseReply(outcome);
    this.retryRead(bytes);
    return true;
  }

  private mayKeep(outcome: KvAnswer, bytes: number): boolean {
    const { connection } = this.client;
    if (this.order === undefined) return true;
    if (connection.isFull) return false;
    if (bytes <= LIMITS.largeValueBytes) return true;
    // A reply behind an unanswered command would have no claim (I68 b).
    return connection.nextCommand() === this && !(outcome.type === 'pinned' && isScattered(outcome.value));
  }

  private retryRead(bytes: number): void {
    const { client, request } = this;
    const isGet = request.type === 'get';
    const claimed: KvRequest = isGet && request.ifLarge === 'describe' ? { ...request, ifLarge: 'claimed' } : request;
    const claimedBytes = isGet && request.hash !== undefined ? COLLECTION_COPIES * bytes : bytes;
    const { connection } = client;
    const send = (): Promise<Outcome | undefined> =>
      connection.isGone ? Promise.resolve(undefined) : client.requests.sendImmediately(claimed);
    const read = (): Promise<Outcome | undefined> =>
      connection.isGone
        ? Promise.resolve(undefined)
        : connection.whileWanted(() => client.memory.forReply(claimedBytes, bytes > SMALL_READ_BYTES, send));
    this.request = claimed;
    this.isRepeated = true;
    this.order?.onResent(this);
    const { turns, onInternalError } = connection;
    detach(turns.run(read, this).catch(asDcacheError), onInternalError, (answer) =>
      answer === undefined ? this.finish(null) : this.onAnswer(answer),
    );
  }

  private finish(reply: Reply): void {
    this.leave();
    this.complete(reply);
  }
}
