/**
 * Implements Pub/Sub for the client library over one link to any node, since channels are cluster-wide. If the link
 * breaks, the client connects to another node and notifies subscribers that they may have missed messages.
 */
import { Backoff } from '../base/backoff.js';
import { DcacheError } from '../base/errors.js';
import type { Message, Subject } from '../net/protocols/pubsub/channels.js';
import { PeerLink } from '../net/protocols/pubsub/peer-link.js';
import type { Answer, PubSubRequest } from '../net/protocols/pubsub/pubsub-requests.js';
import type { Dialer } from '../net/security/dialer.js';
import { pause } from '../platform/system/pause.js';
import { nowMs, queueMicrotask } from '../platform/system/real-timers.js';
import { encodeKey, type Key } from './options.js';

/** The initial and maximum backoff between attempts, once all nodes have been tried. */
const BACKOFF = { initialDelayMs: 50, maxDelayMs: 1_000 };

export interface Listener {
  readonly subject: Subject;
  readonly name: Uint8Array;
  /** Receives a message. Its bytes are valid only during the call. */
  onMessage(message: Message): void;
  /**
   * Called when the connection was lost and has been restored. Messages published in between are lost.
   * @param refusal If given, the subscription was refused and no further messages will arrive.
   */
  onMissed(refusal?: DcacheError): void;
}

/** @param take Handles a message, and may throw a DcacheError for one that it cannot decode. */
export function listenerOf(
  channel: Key | { readonly pattern: Key },
  onMissed: (reason: DcacheError) => void,
  take: (data: Uint8Array, channel: string) => void,
): Listener {
  const isPattern = typeof channel === 'object' && 'pattern' in channel;
  return {
    subject: isPattern ? 'pattern' : 'channel',
    name: encodeKey(isPattern ? channel.pattern : channel),
    onMessage: (message) => {
      try {
        take(Uint8Array.from(message.data), Buffer.from(message.channel).toString());
      } catch (error) {
        if (error instanceof DcacheError) return onMissed(error);
        // The application's error must not affect other listeners.
        queueMicrotask(() => {
          throw error;
        });
      }
    },
    onMissed: (refusal) => onMissed(refusal ?? new DcacheError('UNREACHABLE', 'the connection was lost temporarily')),
  };
}

export class ClientChannels {
  private readonly endpoints: readonly string[];
  private readonly dialer: Dialer;
  private readonly timeoutMs: number;
  private link: PeerLink | undefined;
  /** The index of the endpoint in use. */
  private at = 0;
  /** The listeners by request number on the current link. */
  private listening = new Map<number, Listener>();
  private readonly listeners = new Set<Listener>();
  private isResubscribing = false;
  /** The number of the application's unanswered requests. */
  private inProgress = 0;
  private isClosed = false;

  constructor(endpoints: readonly string[], dialer: Dialer, timeoutMs: number) {
    this.endpoints = endpoints;
    this.dialer = dialer;
    this.timeoutMs = timeoutMs;
  }

  /** Publishes a message and resolves with the number of subscribers that received it, across all nodes. */
  async publish(channel: Uint8Array, data: Uint8Array): Promise<number> {
    const { numbers } = await this.ask((link) => link.ask({ type: 'publish', isSharded: false, channel, data }));
    return numbers[0] ?? 0;
  }

  /** Resolves with an unsubscribe function once the subscription receives messages published at any node. */
  async listen(listener: Listener): Promise<() => Promise<void>> {
    await this.ask((link) => this.subscribeOn(link, listener));
    this.listeners.add(listener);
    return async () => {
      if (!this.listeners.delete(listener)) return;
      for (const [number, one] of this.listening) {
        if (one !== listener) continue;
        this.listening.delete(number);
        await this.link?.ask({ type: 'unlisten', number });
      }
      if (this.listeners.size === 0 && this.inProgress === 0) this.link?.close();
    };
  }

  close(): void {
    this.isClosed = true;
    this.listeners.clear();
    this.link?.close();
  }

  private subscribeOn(link: PeerLink, listener: Listener): Promise<Answer | undefined> {
    const { subject, name } = listener;
    const request: PubSubRequest = { type: 'listen', subject, name };
    const answer = link.ask(request);
    this.listening.set(link.lastNumber, listener);
    return answer;
  }

  /** Tries one node after another until one replies. */
  private async ask(work: (link: PeerLink) => Promise<Answer | undefined>): Promise<Answer> {
    const endMs = nowMs() + this.timeoutMs;
    const backoff = new Backoff(BACKOFF);
    for (let tries = 1; ; tries++) {
      if (this.isClosed) throw new DcacheError('SHUTTING_DOWN', 'the client is closed; create a new one');
      const link = this.established();
      const wasEstablished = link.wasEstablished;
      this.inProgress++;
      const answer = await work(link);
      this.inProgress--;
      if (answer?.failure !== undefined) throw answer.failure;
      if (answer !== undefined) return answer;
      if (wasEstablished || link.wasEstablished) {
        throw new DcacheError(
          'OUTCOME_UNKNOWN',
          'the connection broke before the reply; some subscribers may have received the message',
        );
      }
      if (link.refusal !== '') throw new DcacheError('NOT_ALLOWED', link.refusal);
      if (nowMs() + backoff.delayMs > endMs) throw this.unreachable();
      if (tries % this.endpoints.length > 0) continue;
      await pause(backoff.next());
    }
  }

  private unreachable(): DcacheError {
    const endpointList = this.endpoints.join(', ');
    return new DcacheError(
      'UNREACHABLE',
      `no node accepted it: ${endpointList}. Channels need release 0.3.0 on the nodes`,
    );
  }

  private established(): PeerLink {
    if (this.link !== undefined) return this.link;
    const listening = new Map<number, Listener>();
    const link = new PeerLink(this.endpoints[this.at % this.endpoints.length] ?? '', {
      greeting: { clusterId: '', authorization: this.dialer.callHeaders?.['authorization'] ?? '' },
      dialer: this.dialer,
      onMessage: (number, message) => listening.get(number)?.onMessage(message),
      onOver: () => {
        if (this.link !== link) return;
        this.link = undefined;
        this.at++;
        if (this.listeners.size > 0 && !this.isResubscribing) void this.resubscribe();
      },
    });
    this.link = link;
    this.listening = listening;
    return link;
  }

  /** Resubscribes, retrying until a node replies or no listeners remain. */
  private async resubscribe(): Promise<void> {
    this.isResubscribing = true;
    const backoff = new Backoff(BACKOFF);
    while (this.listeners.size > 0) {
      const link = this.established();
      const subscribed = new Set(this.listening.values());
      const listeners = [...this.listeners].filter((listener) => !subscribed.has(listener));
      const answers = await Promise.all(listeners.map((listener) => this.subscribeOn(link, listener)));
      if (this.link === link) {
        this.isResubscribing = false;
        return listeners.forEach((listener, i) => listener.onMissed(answers[i]?.failure));
      }
      await pause(backoff.next());
    }
    this.isResubscribing = false;
  }
}
