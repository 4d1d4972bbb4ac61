/**
 * This module is the responding end of a Pub/Sub link. Requests are processed in the order in which they were written.
 */
import { asDcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Connection, ConnectionListener } from '../../net/connection.js';
import { type Frame, LinkFault } from '../../net/frame.js';
import type { Message } from './channels.js';
import { type Answer, Batch, type Question, questionsIn } from './questions.js';

export interface AnsweringDeps {
  readonly connection: Connection;
  /** Handles a request. It may throw, or reject with, a DcacheError. */
  answer(question: Question, number: number): Answer | Promise<Answer>;
  /** Called once when the link closes. */
  onClosed(fault: LinkFault | undefined): void;
}

export class PubSubResponder implements ConnectionListener {
  private readonly deps: AnsweringDeps;
  private readonly answers = new Batch();
  private readonly messages = new Batch();
  private isFlushDue = false;

  constructor(deps: AnsweringDeps) {
    this.deps = deps;
  }

  onFrames(frames: readonly Frame[]): boolean {
    for (const { type, payload } of frames) {
      if (type !== 'requests') throw new LinkFault('malformed', `an unexpected frame of type ${type}`);
      for (const [number, question] of questionsIn(payload)) this.take(number, question);
    }
    return true;
  }

  onClosed(fault: LinkFault | undefined): void {
    this.deps.onClosed(fault);
  }

  /**
   * Sends a published message.
   * @param number The number of the subscription request.
   */
  tell(number: number, message: Message): void {
    this.messages.addMessage(number, message);
    this.flushLater();
  }

  private take(number: number, question: Question): void {
    const refuse = (error: unknown): void =>
      this.add(number, { numbers: [], names: [], failure: asDcacheError(error) });
    try {
      const answer = this.deps.answer(question, number);
      if (answer instanceof Promise) answer.then((found) => this.add(number, found), refuse);
      else this.add(number, answer);
    } catch (error) {
      refuse(error);
    }
  }

  private add(number: number, answer: Answer): void {
    this.answers.addAnswer(number, answer);
    this.flushLater();
  }

  /** Sends replies first, so that a subscription is confirmed before its first message. */
  private flushLater(): void {
    if (this.isFlushDue) return;
    this.isFlushDue = true;
    setImmediate(() => {
      this.isFlushDue = false;
      const { connection } = this.deps;
      if (!this.answers.isEmpty) connection.send(this.answers.take('answers'));
      if (!this.messages.isEmpty) connection.send(this.messages.take('messages'));
      const { backlogBytes } = connection;
      if (backlogBytes <= LIMITS.maxLinkBacklogBytes + LIMITS.maxRedisRequestBytes) return;
      connection.fail(new LinkFault('backlog', `the backlog reached ${backlogBytes} bytes`));
    });
  }
}
