/**
 * This module is the responding end of a Pub/Sub link. Requests are processed in the order in which they were written.
 */
import { asDcacheError, isInternalError } from '../../../base/errors.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import { type Frame, type LinkFault, unexpectedFrame } from '../../link/frame.js';
import type { Link, LinkProtocol, LinkLimits, LinkEnd } from '../../link/link.js';
import { RequestIntake } from '../../link/request-intake.js';
import type { Message } from './channels.js';
import { type Answer, Batch, type PubSubRequest, decodeRequests, PUBSUB_LIMITS } from './pubsub-requests.js';

export interface ResponderDeps {
  readonly link: Link;
  readonly maxPayloadBytes?: number | undefined;
  /** The size of the waiting requests and undelivered messages at which the link is no longer read. */
  readonly maxPendingBytes?: number;
  /** Handles a request. It may throw, or reject with, a DcacheError. */
  answer(request: PubSubRequest, number: number): Answer | Promise<Answer>;
  /** Called once when the link has closed and its requests have been started. */
  onClosed(fault: LinkFault | undefined): void;
}

export class PubSubResponder implements LinkProtocol {
  readonly limits: LinkLimits;
  private readonly deps: ResponderDeps;
  private readonly intake: RequestIntake;
  private readonly answers = new Batch('answers');
  private readonly messages = new Batch('messages');

  constructor(deps: ResponderDeps) {
    this.limits = { ...PUBSUB_LIMITS, maxPayloadBytes: deps.maxPayloadBytes ?? PUBSUB_LIMITS.maxPayloadBytes };
    this.deps = deps;
    this.intake = new RequestIntake({
      scheduler: eventLoopScheduler,
      command: 'pubsub',
      link: deps.link,
      maxPendingBytes: deps.maxPendingBytes,
    });
  }

  onFrames(frames: readonly Frame[]): boolean {
    for (const { type, payload } of frames) {
      if (type !== 'requests') throw unexpectedFrame(type);
      const requests = decodeRequests(payload);
      const meanBytes = Math.ceil(payload.length / requests.length);
      for (const [number, request] of requests) {
        this.intake.add(meanBytes, () => {
          const answered = this.take(number, request);
          // Other replies may depend on further input, as a wake-up does.
          return request.type === 'publish' ? answered : undefined;
        });
      }
    }
    return this.intake.length === 0;
  }

  onClosed({ fault }: LinkEnd): void {
    this.intake.add(0, () => this.deps.onClosed(fault));
  }

  /**
   * Sends a published message.
   * @param number The number of the subscription request.
   */
  deliver(number: number, message: Message): void {
    this.messages.addMessage(number, message);
    this.deps.link.onBatched(this.messages.bytes);
  }

  private take(number: number, request: PubSubRequest): Promise<void> | void {
    const refuse = (error: unknown): void => {
      if (isInternalError(error)) return this.deps.link.contain(error);
      this.add(number, { numbers: [], names: [], failure: asDcacheError(error) });
    };
    try {
      const answer = this.deps.answer(request, number);
      if (answer instanceof Promise) return answer.then((found) => this.add(number, found), refuse);
      this.add(number, answer);
    } catch (error) {
      refuse(error);
    }
  }

  private add(number: number, answer: Answer): void {
    this.answers.addAnswer(number, answer);
    this.deps.link.onBatched(this.answers.bytes);
  }

  /** Sends replies first, so that a subscription is confirmed before its first message. */
  flush(): void {
    this.deps.link.sendBatch(this.answers);
    this.deps.link.sendBatch(this.messages);
  }
}
