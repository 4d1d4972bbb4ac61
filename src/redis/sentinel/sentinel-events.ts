/**
 * Implements the Pub/Sub channels of a Sentinel port. A subscriber receives only the events that happened after it
 * first subscribed.
 */
import { Channels, Message, type Subject, type Subscriber } from '../../net/protocols/pubsub/channels.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';

/** The delay is long enough for a client to receive the reply to a waiting query and to connect to the new master. */
export const SWITCH_DELAY_MS = 250;

/** Selects subscribers by their host. */
export type Audience = (host: string) => boolean;

class NumberedEvent extends Message {
  readonly sequence: number;
  readonly isFor: Audience;

  constructor(sequence: number, channel: string, text: string, isFor: Audience = () => true) {
    super(false, Buffer.from(channel), Buffer.from(text));
    this.sequence = sequence;
    this.isFor = isFor;
  }
}

export class SentinelEvents {
  private readonly channels = new Channels();
  private readonly filters = new WeakMap<Subscriber, Subscriber>();
  /** Delayed switches, oldest first. A timer is running exactly while this is not empty. */
  private readonly delayed: NumberedEvent[] = [];
  private nextSequence = 0;

  subscribe(subject: Subject, name: Uint8Array, subscriber: Subscriber, host: string): void {
    this.channels.add(subject, name, this.filterFor(subscriber, host));
  }

  unsubscribe(subject: Subject, name: Uint8Array, subscriber: Subscriber): void {
    const filter = this.filters.get(subscriber);
    if (filter !== undefined) this.channels.remove(subject, name, filter);
  }

  publish(channel: string, text: string, audience?: Audience): void {
    this.deliver(new NumberedEvent(this.nextSequence++, channel, text, audience));
  }

  /**
   * ioredis 5 with `failoverDetector` closes for good if `+switch-master` arrives while it is querying a Sentinel. After a period without
   * a master, such queries are waiting for this very switch, so the event is delayed until they have completed. A later switch never
   * overtakes a delayed one, because Jedis and go-redis take the address from the last event.
   */
  publishSwitch(text: string, mayQueriesWait: boolean, audience?: Audience): void {
    if (!mayQueriesWait && this.delayed.length === 0) return this.publish('+switch-master', text, audience);
    this.delayed.push(new NumberedEvent(this.nextSequence++, '+switch-master', text, audience));
    if (this.delayed.length > 1) return;
    setTimeout(() => {
      for (const event of this.delayed.splice(0)) this.deliver(event);
    }, SWITCH_DELAY_MS).unref();
  }

  private deliver(event: NumberedEvent): void {
    const delivered = this.channels.deliver(event);
    if (delivered instanceof Promise) detach(delivered, rethrow);
  }

  /** A client that subscribes during the delay already uses the new master, and the event would only make it reconnect. */
  private filterFor(subscriber: Subscriber, host: string): Subscriber {
    const firstSequence = this.nextSequence;
    const filter = this.filters.get(subscriber) ?? {
      onMessage: (message: Message, pattern: Uint8Array | undefined): void => {
        if (message instanceof NumberedEvent && message.sequence >= firstSequence && message.isFor(host))
          subscriber.onMessage(message, pattern);
      },
    };
    this.filters.set(subscriber, filter);
    return filter;
  }
}
