/** Holds a connection's state for a request that it has started. */
import type { Claim } from '../../actors/data/working-memory.js';
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ITEMS_PER_PIECE } from '../../base/paced.js';
import { keyIn } from '../../core/store/databases.js';
import type { GetRequest } from '../../core/store/requests.js';
import type { Command } from '../exec/definition/command.js';
import { keysAmong } from '../exec/definition/key-arguments.js';
import { type Outcome, replyFrom } from '../exec/direct-command.js';
import { LoneCommand } from '../exec/lone-command.js';
import { InOrder } from '../exec/ordering/ordered-requests.js';
import { finishRefused, loneReplyFrom, mustEscalate } from '../exec/run-command.js';
import { errorWord, isError, type Protocol, type Reply } from '../resp/replies.js';
import { FREE_BYTES } from './connection-memory.js';
import type { RedisClient } from './redis-client.js';

interface PlaceOwner {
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
  unanswered: number;
}

const MAX_LOGGED_BYTES = 128;
/** A collection is copied from the store, and then into its reply. */
const COLLECTION_COPIES = 2;
const NO_ARGS: readonly Buffer[] = [];

/** A started command and the slot for its reply. */
export class ReplySlot extends InOrder {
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
  isSilent = false;
  /** Called when the reply has been written. */
  onSent: ((reply: Reply) => void) | undefined;
  /** Whether no later command may overtake this one. */
  isBarrier = false;
  /** The claim for its arguments, if they are large. */
  input: Claim | undefined;
  readonly batch: Batch;
  private readonly connection: PlaceOwner;

  constructor(connection: ReplySlot['connection'], command: Command | undefined, protocol: Protocol, batch: Batch) {
    super();
    this.connection = connection;
    this.command = command;
    this.protocol = protocol;
    this.batch = batch;
  }

  /** The commands behind a program wait for its reply, so that they form a batch. */
  override onPlaced(): void {
    if (this.lone === undefined) super.onPlaced();
  }

  onAnswer(outcome: Outcome): void {
    const { command, args, request } = this;
    if (request.type === 'get' && request.ifLarge === 'describe' && this.maybeReadAgain(request, outcome)) return;
    let { lone } = this;
    this.args = NO_ARGS;
    let reply: Reply | undefined;
    try {
      if (lone !== undefined) reply = loneReplyFrom(lone.command, outcome);
      else if (command !== undefined && args !== NO_ARGS) {
        // Later writes to the key may already follow one that has its position in the log.
        if (!this.isPlaced && mustEscalate(this.connection.client, command, outcome))
          lone = new LoneCommand(command, args, this.protocol);
        else reply = replyFrom(command, args, [outcome]);
      } else if (outcome instanceof DcacheError) reply = this.connection.failure(command, outcome);
      else reply = command?.fastPath?.replyTo(outcome) ?? null;
    } catch (error) {
      reply = this.connection.failure(command, error);
    }
    if (reply !== undefined) {
      const served =
        lone === undefined || outcome instanceof DcacheError ? undefined : this.connection.client.untilServed(outcome);
      return served === undefined ? this.finish(reply) : void served.then(() => this.finish(reply));
    }
    assert(lone !== undefined, 'only a program is sent again');
    // The store may be in the middle of an operation.
    void Promise.resolve()
      .then(() => finishRefused(this.connection.client, lone, outcome))
      .catch((error: unknown) => this.connection.failure(command, error))
      .then((whole) => this.finish(whole));
  }

  /** Adds the answered command to the statistics and, if it was slow, to the slow log. */
  record(reply: Reply): void {
    const { command, words } = this;
    const { stats, node, authContext, name } = this.connection.client;
    const code = isError(reply) ? errorWord(reply) : undefined;
    const ms = stats.onDone(command?.name ?? '', this.startedAtMs, code !== undefined);
    const { slowRequests } = node.service.activity;
    this.words = NO_ARGS;
    if (code !== undefined) stats.onError(code);
    if (ms < slowRequests.thresholdMs || command === undefined) return;
    const [key] = keysAmong(command, words.slice(1, ITEMS_PER_PIECE));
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
  private maybeReadAgain(request: GetRequest, outcome: Outcome): boolean {
    if (outcome instanceof DcacheError) return false;
    const { client } = this.connection;
    let bytes = outcome.type === 'get' ? (outcome.value?.length ?? 0) : 0;
    if (outcome.type === 'inspect') bytes = outcome.valueBytes;
    else if (bytes <= FREE_BYTES || client.buffered()[1] < LIMITS.maxRedisBacklogBytes) return false;
    const claimed: GetRequest = { ...request, ifLarge: 'claimed' };
    this.request = claimed;
    void client.memory
      .forReply(request.hash === undefined ? bytes : COLLECTION_COPIES * bytes, bytes > FREE_BYTES, () =>
        client.requests.askImmediately(claimed),
      )
      .catch(asDcacheError)
      .then((answer) => this.onAnswer(answer));
    return true;
  }

  private finish(reply: Reply): void {
    this.leave();
    this.connection.onReply(this, reply);
  }

  private get lone(): LoneCommand | undefined {
    const { request } = this;
    return request.type === 'transaction' && request.script instanceof LoneCommand ? request.script : undefined;
  }
}
