/** Holds a connection's state for a request that it has started. */
import type { Claim } from '../../actors/data/working-memory.js';
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import { keyIn } from '../../core/store/databases.js';
import type { GetRequest } from '../../core/store/requests.js';
import { UNCLAIMED_BYTES } from '../client/connection-memory.js';
import type { RedisClient } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';
import { finishRefused, singleReplyFrom, mustEscalate } from '../exec/run-command.js';
import { SingleCommand } from '../executor/single-command.js';
import { OrderedRequest } from '../ordering/ordered-requests.js';
import { type Outcome, replyFrom } from '../requests/direct-command.js';
import { errorPrefix, isError, type Protocol, type Reply } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';

interface ReplySlotOwner {
  readonly client: RedisClient;
  onReply(slot: ReplySlot, reply: Reply): void;
  /** Converts a failure to a reply. */
  failure(command: Command | undefined, error: unknown): Reply;
}

/**
 * The requests that a client has sent together. Their replies are written together, even if several nodes produce them,
 * because a socket write costs more than a request. A slow request does not hold up the others.
 */
export interface Batch {
  pendingCount: number;
}

const MAX_LOGGED_BYTES = 128;
/** A collection is copied from the store, and then into its reply. */
const COLLECTION_COPIES = 2;
const NO_ARGS: readonly Buffer[] = [];

/** A started command and the slot for its reply. */
export class ReplySlot extends OrderedRequest {
  readonly command: Command | undefined;
  protocol: Protocol;
  /** When the command arrived, or stopped being blocked or paused. */
  startedAtMs = performance.now();
  /** The command as it was sent, until it is answered, and its database. */
  words: readonly Buffer[] = NO_ARGS;
  database = 0;
  reply: Reply | undefined;
  /** The arguments of a direct command, while its single request is in flight and unless it took the fast path. */
  args: readonly Buffer[] = NO_ARGS;
  /** Whether the client wants no reply. */
  isSuppressed = false;
  /** Called when the reply has been written. */
  onSent: ((reply: Reply) => void) | undefined;
  /** Whether no later command may overtake this one. */
  isBarrier = false;
  /** The claim for its arguments, if they are large. */
  input: Claim | undefined;
  readonly batch: Batch;
  private readonly connection: ReplySlotOwner;

  constructor(connection: ReplySlot['connection'], command: Command | undefined, protocol: Protocol, batch: Batch) {
    super();
    this.connection = connection;
    this.command = command;
    this.protocol = protocol;
    this.batch = batch;
  }

  /** The commands behind a program wait for its reply, so that they form a batch. */
  override onPlaced(): void {
    if (this.single === undefined) super.onPlaced();
  }

  onAnswer(outcome: Outcome): void {
    const { command, args, request } = this;
    if (request.type === 'get' && request.ifLarge === 'describe' && this.maybeRetryRead(request, outcome)) return;
    let { single } = this;
    this.args = NO_ARGS;
    let reply: Reply | undefined;
    try {
      if (single !== undefined) reply = singleReplyFrom(single.command, outcome);
      else if (command !== undefined && args !== NO_ARGS) {
        // Later writes to the key may already follow one that has its position in the log.
        if (!this.hasLogPosition && mustEscalate(this.connection.client, command, outcome))
          single = new SingleCommand(command, args, this.protocol);
        else reply = replyFrom(command, args, [outcome]);
      } else if (outcome instanceof DcacheError) reply = this.connection.failure(command, outcome);
      else reply = command?.fastPath?.replyTo(outcome) ?? null;
    } catch (error) {
      reply = this.connection.failure(command, error);
    }
    if (reply !== undefined) {
      const served =
        single === undefined || outcome instanceof DcacheError
          ? undefined
          : this.connection.client.untilServed(outcome);
      return served === undefined ? this.finish(reply) : void served.then(() => this.finish(reply));
    }
    assert(single !== undefined, 'only a program is sent again');
    // The store may be in the middle of an operation.
    void Promise.resolve()
      .then(() => finishRefused(this.connection.client, single, outcome))
      .catch((error: unknown) => this.connection.failure(command, error))
      .then((complete) => this.finish(complete));
  }

  /** Adds the answered command to the statistics and, if it was slow, to the slow log. */
  record(reply: Reply): void {
    const { command, words } = this;
    const { stats, node, authContext, name } = this.connection.client;
    const code = isError(reply) ? errorPrefix(reply) : undefined;
    const ms = stats.onDone(command?.name ?? '', this.startedAtMs, code !== undefined);
    const { slowRequests } = node.service.activity;
    this.words = NO_ARGS;
    if (code !== undefined) stats.onError(code);
    if (ms < slowRequests.thresholdMs || command === undefined) return;
    const [key] = extractKeys(command, words.slice(1, ITEMS_PER_SLICE));
    slowRequests.add({
      atMs: Date.now(),
      ms,
      type: command.name,
      key:
        key === undefined
          ? EMPTY_BYTES
          : keyIn(this.database, key.length > MAX_LOGGED_BYTES ? key.subarray(0, MAX_LOGGED_BYTES) : key),
      code: code?.slice(0, MAX_LOGGED_BYTES) ?? 'OK',
      from: authContext.address,
      clientName: name.slice(0, MAX_LOGGED_BYTES),
    });
  }

  releaseInput(): void {
    if (this.input !== undefined) this.connection.client.node.service.memory.release(this.input);
    this.input = undefined;
  }

  /**
   * Repeats a read once there is memory for its value, and keeps its position meanwhile. That applies to a value that was
   * only described, and to one for a full connection: a pipeline may have started many reads before their size was known.
   */
  private maybeRetryRead(request: GetRequest, outcome: Outcome): boolean {
    if (outcome instanceof DcacheError) return false;
    const { client } = this.connection;
    let bytes = outcome.type === 'get' ? (outcome.value?.length ?? 0) : 0;
    if (outcome.type === 'inspect') bytes = outcome.valueBytes;
    else if (bytes <= UNCLAIMED_BYTES || client.buffered()[1] < LIMITS.maxRedisBacklogBytes) return false;
    const claimed: GetRequest = { ...request, ifLarge: 'claimed' };
    this.request = claimed;
    void client.memory
      .forReply(request.hash === undefined ? bytes : COLLECTION_COPIES * bytes, bytes > UNCLAIMED_BYTES, () =>
        client.requests.sendImmediately(claimed),
      )
      .catch(asDcacheError)
      .then((answer) => this.onAnswer(answer));
    return true;
  }

  private finish(reply: Reply): void {
    this.leave();
    this.connection.onReply(this, reply);
  }

  private get single(): SingleCommand | undefined {
    const { request } = this;
    return request.type === 'transaction' && request.script instanceof SingleCommand ? request.script : undefined;
  }
}
