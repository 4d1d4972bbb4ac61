/** Holds a connection's state for a request that it has started. */
import type { DcacheError } from '../../base/errors.js';
import type { KvAnswer } from '../../service/ask.js';
import { InOrder } from '../exec/ordered-requests.js';
import type { Command } from '../exec/command.js';
import type { KeyAnswer, Plan } from '../exec/plan.js';
import type { Protocol, Reply } from '../resp/replies.js';

interface PlaceOwner {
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

/** A started command and the slot for its reply. */
export class ReplySlot extends InOrder {
  readonly command: Command | undefined;
  protocol: Protocol;
  readonly startedAtMs = performance.now();
  reply: Reply | undefined;
  /** The plan of a command that makes a single request to the store. */
  plan: Plan | undefined;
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

  onAnswer(answer: KvAnswer): void {
    let reply: Reply;
    try {
      // A request about a single key is answered in kind.
      reply = this.plan?.toReply([answer as KeyAnswer]) ?? null;
    } catch (error) {
      reply = this.connection.failure(this.command, error);
    }
    this.connection.onReply(this, reply);
  }

  protected onRefusal(error: DcacheError): void {
    const told = this.plan?.refused?.(error) ?? error;
    this.connection.onReply(this, this.connection.failure(this.command, told));
  }
}
