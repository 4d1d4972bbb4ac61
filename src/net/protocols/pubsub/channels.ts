/** This module tracks the subscribers of each channel at this node. */
import { toLatin1 } from '../../../base/bytes.js';
import { matchesGlob } from '../../../base/glob.js';

/** The kind of a subscription. Sharded channels have their own namespace, and no pattern matches them. */
export type Subject = 'channel' | 'pattern' | 'shard';

/** A published message. Subscribers must not retain its bytes, which may be reused. */
export class Message {
  readonly isSharded: boolean;
  readonly channel: Uint8Array;
  readonly data: Uint8Array;
  private readonly encodings = new Map<string | number, Uint8Array>();

  constructor(isSharded: boolean, channel: Uint8Array, data: Uint8Array) {
    this.isSharded = isSharded;
    this.channel = channel;
    this.data = data;
  }

  /** Returns the message in the named encoding, which is built once for all subscribers that use it. */
  encoded(name: string | number, make: (message: this) => Uint8Array): Uint8Array {
    let form = this.encodings.get(name);
    if (form === undefined) {
      form = make(this);
      this.encodings.set(name, form);
    }
    return form;
  }
}

export interface Subscriber {
  /** @param pattern The pattern that the channel matches, or undefined if the subscriber named the channel itself. */
  onMessage(message: Message, pattern: Uint8Array | undefined): void;
}

interface Listeners {
  readonly name: Uint8Array;
  readonly subscribers: Set<Subscriber>;
}

export class Channels {
  private readonly bySubject: Readonly<Record<Subject, Map<string, Listeners>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };

  get isEmpty(): boolean {
    const { channel, pattern, shard } = this.bySubject;
    return channel.size + pattern.size + shard.size === 0;
  }

  /** Adds a subscription and retains `name`. */
  add(subject: Subject, name: Uint8Array, subscriber: Subscriber): void {
    const text = toLatin1(name);
    const known = this.bySubject[subject].get(text);
    if (known !== undefined) known.subscribers.add(subscriber);
    else this.bySubject[subject].set(text, { name, subscribers: new Set([subscriber]) });
  }

  remove(subject: Subject, name: Uint8Array, subscriber: Subscriber): void {
    const text = toLatin1(name);
    const subscribers = this.bySubject[subject].get(text)?.subscribers;
    subscribers?.delete(subscriber);
    if (subscribers?.size === 0) this.bySubject[subject].delete(text);
  }

  /**
   * Delivers a message to all local subscribers and returns the number of deliveries. A subscriber with several
   * matching subscriptions receives it several times.
   */
  deliver(message: Message): number {
    const { channel, pattern, shard } = this.bySubject;
    const named = (message.isSharded ? shard : channel).get(toLatin1(message.channel));
    let receivers = 0;
    const deliver = ({ subscribers }: Listeners, by: Uint8Array | undefined): void => {
      receivers += subscribers.size;
      for (const subscriber of subscribers) subscriber.onMessage(message, by);
    };
    if (named !== undefined) deliver(named, undefined);
    if (message.isSharded) return receivers;
    for (const listeners of pattern.values()) {
      if (matchesGlob(listeners.name, message.channel)) deliver(listeners, listeners.name);
    }
    return receivers;
  }

  count(subject: Subject, name: Uint8Array): number {
    return this.bySubject[subject].get(toLatin1(name))?.subscribers.size ?? 0;
  }

  /** Returns the names that have a subscriber. */
  names(subject: Subject): readonly Uint8Array[] {
    return [...this.bySubject[subject].values()].map(({ name }) => name);
  }
}
