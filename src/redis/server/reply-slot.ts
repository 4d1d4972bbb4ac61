/** What a connection knows of a request that it has begun. */
import type { DcacheError } from '../../base/errors.js';
import type { KvAnswer } from '../../service/ask.js';
import { InOrder } from '../exec/ordered-requests.js';
import type { Command } from '../exec/command.js';
import type { KeyAnswer, Plan } from '../exec/plan.js';
import type { Protocol, Reply } from '../resp/replies.js';

interface PlaceOwner {
  onReply(place: ReplySlot, reply: Reply): void;
  /** What a failure is told as. */
  failure(command: Command | undefined, error: unknown): Reply;
}

/**
 * Requests that a client has sent together. They are answered together, though by several nodes: a write to the socket costs more than a request. What
 * takes longer does not hold the others up.
 */
export interface Batch {
  unanswered: number;
}

/** A command that was begun, and the place of its reply. */
export class ReplySlot extends InOrder {
  readonly command: Command | undefined;
  protocol: Protocol;
  readonly startedAtMs = performance.now();
  reply: Reply | undefined;
  /** Of a command that asks the store one thing. */
  plan: Plan | undefined;
  /** The client wants no reply. */
  isSilent = false;
  /** Is called when the reply has been written. */
  onSent: ((reply: Reply) => void) | undefined;
  /** Nothing may overtake it. */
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
