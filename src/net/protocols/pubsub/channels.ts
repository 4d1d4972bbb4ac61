/**
 * This module tracks the subscribers of each channel at this node, and delivers messages to them under the work budget.
 * All messages share one queue, so every subscriber sees them in the order of their arrival.
 */
import { copyBytes, toLatin1 } from '../../../base/bytes.js';
import { matchesGlob, requiredLiteral } from '../../../base/glob.js';
import type { Paced } from '../../../base/paced.js';
import { clientWork } from '../../../base/scheduling/scheduler.js';
import { type ClientWork, WorkSequence } from '../../../base/scheduling/work-queue.js';

/** A step ends after matching or delivering about this many bytes. Each match and delivery adds a fixed cost. */
const STEP_BYTES = 64 * 1024;
const ITEM_BYTES = 256;

/** The kind of a subscription. Sharded channels have their own namespace, and no pattern matches them. */
export type Subject = (typeof SUBJECTS)[number];
/** The indexes are the numbers on the wire. */
export const SUBJECTS = ['channel', 'pattern', 'shard'] as const;

/** Returns the memory of a subscription, at its connection and here. */
export const subscriptionBytes = ({ length }: Uint8Array): number => 768 + 4 * length;

/** A published message. Subscribers must not retain its bytes, which may be reused. */
export class Message {
  readonly isSharded: boolean;
  /** Whether it was published at another node. */
  readonly isRemote: boolean;
  channel: Uint8Array;
  data: Uint8Array;
  private readonly encodings = new Map<string | number, Uint8Array>();

  constructor(isSharded: boolean, channel: Uint8Array, data: Uint8Array, isRemote = false) {
    this.isRemote = isRemote;
    this.isSharded = isSharded;
    this.channel = channel;
    this.data = data;
  }

  /** Replaces the borrowed bytes with copies. */
  retain(): void {
    this.channel = copyBytes(this.channel);
    this.data = copyBytes(this.data);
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
  /** Disconnects the subscriber, because it may have missed messages. */
  onGap?(): void;
}

interface Listeners {
  readonly name: Uint8Array;
  /** For a pattern, text that every match contains. Searching for it rules out most channels at less cost. */
  readonly literal: string;
  /** The subscribers, each with the number of the first message that arrived after it subscribed. */
  readonly subscribers: Map<Subscriber, number>;
}

export class Channels {
  private readonly bySubject: Readonly<Record<Subject, Map<string, Listeners>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  private readonly deliveries: WorkSequence;
  private nextNumber = 0;

  constructor(work: ClientWork = clientWork) {
    this.deliveries = new WorkSequence(work, 'publish');
  }

  get isEmpty(): boolean {
    const { channel, pattern, shard } = this.bySubject;
    return channel.size + pattern.size + shard.size === 0;
  }

  get subscribers(): ReadonlySet<Subscriber> {
    const all = Object.values(this.bySubject).flatMap((names) => [...names.values()]);
    return new Set(all.flatMap(({ subscribers }) => [...subscribers.keys()]));
  }

  /** Adds a subscription and retains `name`. */
  add(subject: Subject, name: Uint8Array, subscriber: Subscriber): void {
    const text = toLatin1(name);
    const literal = subject === 'pattern' ? requiredLiteral(text) : '';
    const listeners: Listeners = this.bySubject[subject].get(text) ?? { name, literal, subscribers: new Map() };
    if (!listeners.subscribers.has(subscriber)) listeners.subscribers.set(subscriber, this.nextNumber);
    this.bySubject[subject].set(text, listeners);
  }

  remove(subject: Subject, name: Uint8Array, subscriber: Subscriber): void {
    const text = toLatin1(name);
    const subscribers = this.bySubject[subject].get(text)?.subscribers;
    subscribers?.delete(subscriber);
    if (subscribers?.size === 0) this.bySubject[subject].delete(text);
  }

  /**
   * Delivers a message to all local subscribers and returns the number of deliveries. A subscriber with several
   * matching subscriptions receives it several times. The message's bytes are borrowed for the call.
   */
  deliver(message: Message): number | Promise<number> {
    if (this.isEmpty) return 0;
    const steps = this.deliverPaced(message, this.nextNumber++);
    let receivers = 0;
    let onDone = (count: number): void => void (receivers = count);
    this.deliveries.add(() => {
      const next = steps.next();
      if (next.done === true) onDone(next.value);
      return next.done !== true;
    });
    if (this.deliveries.length === 0) return receivers;
    message.retain();
    return new Promise((resolve) => (onDone = resolve));
  }

  private *deliverPaced(message: Message, number: number): Paced<number> {
    const { channel, pattern, shard } = this.bySubject;
    const text = toLatin1(message.channel);
    const named = (message.isSharded ? shard : channel).get(text);
    const matches = named === undefined ? [] : [named];
    const itemBytes = ITEM_BYTES + message.channel.length;
    let bytes = 0;
    for (const listeners of message.isSharded ? [] : pattern.values()) {
      if (text.includes(listeners.literal) && matchesGlob(listeners.name, message.channel)) matches.push(listeners);
      if ((bytes += itemBytes + listeners.name.length) < STEP_BYTES) continue;
      bytes = 0;
      yield;
    }
    let receivers = 0;
    for (const listeners of matches) {
      for (const [subscriber, firstNumber] of listeners.subscribers) {
        if (firstNumber > number) break;
        subscriber.onMessage(message, listeners === named ? undefined : listeners.name);
        receivers++;
        if ((bytes += itemBytes + message.data.length) < STEP_BYTES) continue;
        bytes = 0;
        yield;
      }
    }
    return receivers;
  }

  count(subject: Subject, name: Uint8Array): number {
    return this.bySubject[subject].get(toLatin1(name))?.subscribers.size ?? 0;
  }

  nameCount(subject: Subject): number {
    return this.bySubject[subject].size;
  }

  /** Returns the names that have a subscriber. */
  names(subject: Subject): readonly Uint8Array[] {
    return [...this.bySubject[subject].values()].map(({ name }) => name);
  }
}
