/** Holds a connection's state for a request that it has started. */
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import type { Command } from '../exec/command.js';
import { type Outcome, replyFrom } from '../exec/direct-command.js';
import { LoneCommand } from '../exec/lone-command.js';
import { InOrder } from '../exec/ordered-requests.js';
import { finishInSteps, loneReplyFrom } from '../exec/run-command.js';
import type { Protocol, Reply } from '../resp/replies.js';
import type { RedisClient } from './redis-client.js';

interface PlaceOwner {
  readonly client: RedisClient;
  onReply(place: ReplySlot, reply: Reply): void;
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

const NO_ARGS: readonly Buffer[] = [];

/** A started command and the slot for its reply. */
export class ReplySlot extends InOrder {
  readonly command: Command | undefined;
  protocol: Protocol;
  readonly startedAtMs = performance.now();
  reply: Reply | undefined;
  /** The arguments of a direct command, while its single request is in flight and unless it took the fast path. */
  args: readonly Buffer[] = NO_ARGS;
  /** Whether the client wants no reply. */
  isSilent = false;
  /** Called when the reply has been written. */
  onSent: ((reply: Reply) => void) | undefined;
  /** Whether no later command may overtake this one. */
  isBarrier = false;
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
    const { command, args, lone } = this;
    this.args = NO_ARGS;
    let reply: Reply | undefined;
    try {
      if (lone !== undefined) reply = loneReplyFrom(lone.command, outcome);
      else if (command !== undefined && args !== NO_ARGS) reply = replyFrom(command, args, [outcome]);
      else if (outcome instanceof DcacheError) reply = this.connection.failure(command, outcome);
      else reply = command?.fastPath?.replyTo(outcome) ?? null;
    } catch (error) {
      reply = this.connection.failure(command, error);
    }
    if (reply !== undefined) return this.finish(reply);
    assert(lone !== undefined, 'only a program is finished in steps');
    // The store may be in the middle of an operation.
    void Promise.resolve()
      .then(() => finishInSteps(this.connection.client, lone))
      .catch((error: unknown) => this.connection.failure(command, error))
      .then((whole) => this.finish(whole));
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
