/** Who listens to which channels at this node. */
import { toLatin1 } from '../../base/bytes.js';
import { matchesGlob } from '../../base/glob.js';

/** Sharded channels have names of their own, and no pattern fits them. */
export type Subject = 'channel' | 'pattern' | 'shard';

/** Something that was published. Who listens does not keep its bytes: they may be used again. */
export class Message {
  readonly isSharded: boolean;
  readonly channel: Uint8Array;
  readonly data: Uint8Array;
  private readonly forms = new Map<string | number, Uint8Array>();

  constructor(isSharded: boolean, channel: Uint8Array, data: Uint8Array) {
    this.isSharded = isSharded;
    this.channel = channel;
    this.data = data;
  }

  /** As it is sent to all who take it in the form of that name: made once for them. */
  inForm(name: string | number, make: (message: this) => Uint8Array): Uint8Array {
    let form = this.forms.get(name);
    if (form === undefined) {
      form = make(this);
      this.forms.set(name, form);
    }
    return form;
  }
}

export interface Subscriber {
  /** @param pattern that the channel fits; undefined: he has named it */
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

  /** The name is kept. */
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

  /** Hands it to all who listen here. Returns how many have got it; who listens by several names gets it several times. */
  deliver(message: Message): number {
    const { channel, pattern, shard } = this.bySubject;
    const named = (message.isSharded ? shard : channel).get(toLatin1(message.channel));
    let receivers = 0;
    const hand = ({ subscribers }: Listeners, by: Uint8Array | undefined): void => {
      receivers += subscribers.size;
      for (const subscriber of subscribers) subscriber.onMessage(message, by);
    };
    if (named !== undefined) hand(named, undefined);
    if (message.isSharded) return receivers;
    for (const listeners of pattern.values()) {
      if (matchesGlob(listeners.name, message.channel)) hand(listeners, listeners.name);
    }
    return receivers;
  }

  count(subject: Subject, name: Uint8Array): number {
    return this.bySubject[subject].get(toLatin1(name))?.subscribers.size ?? 0;
  }

  /** Those that somebody listens to. */
  names(subject: Subject): readonly Uint8Array[] {
    return [...this.bySubject[subject].values()].map(({ name }) => name);
  }
}
