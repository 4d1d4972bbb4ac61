/** Tracks one connection's subscriptions and delivers its messages. */
import { toLatin1, copyBytes } from '../../base/bytes.js';
import { type Message, type Subject, type Subscriber, subscriptionBytes } from '../../net/protocols/pubsub/channels.js';
import { isEventChannel } from '../../net/protocols/pubsub/notifications.js';
import type { AuthContext } from '../../service/access.js';
import { toEncodedReply } from '../resp/encode-reply.js';
import { errorReply, type Protocol, type Reply } from '../resp/replies.js';
import { type ConnectionMemory, retainedLimitError } from './connection-memory.js';

/** Redis's message names for each kind of subscription. */
const MESSAGE_KINDS = {
  channel: { begun: 'subscribe', ended: 'unsubscribe', message: 'message' },
  pattern: { begun: 'psubscribe', ended: 'punsubscribe', message: 'pmessage' },
  shard: { begun: 'ssubscribe', ended: 'sunsubscribe', message: 'smessage' },
} as const satisfies Record<Subject, unknown>;

/** The source of a port's messages: the cluster's channels, or the events of a Sentinel port. */
export interface Broker {
  /** Resolves when the subscriber receives everything that is published from then on. */
  subscribe(subject: Subject, names: readonly Uint8Array[], subscriber: Subscriber, host: string): Promise<void>;
  unsubscribe(subject: Subject, names: readonly Uint8Array[], subscriber: Subscriber): void;
  mayUse(authContext: AuthContext, name: Uint8Array, subject?: Subject): boolean;
}

export interface SubscriptionsDeps {
  readonly broker: Broker;
  readonly memory: ConnectionMemory;
  readonly authContext: AuthContext;
  readonly protocol: () => Protocol;
  /** Returns whether the keyspace events of other nodes are withheld, as in Redis Cluster. */
  readonly hasLocalEvents: () => boolean;
  /** Sends the client a push message. */
  readonly push: (bytes: Uint8Array) => void;
  readonly disconnect: () => void;
}

export class Subscriptions implements Subscriber {
  private readonly deps: SubscriptionsDeps;
  /** The subscribed names, keyed by their text. */
  private readonly names: Readonly<Record<Subject, Map<string, Uint8Array>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };

  constructor(deps: SubscriptionsDeps) {
    this.deps = deps;
  }

  count(subject: Subject): number {
    return this.names[subject].size;
  }

  get isEmpty(): boolean {
    return this.count('channel') + this.count('pattern') + this.count('shard') === 0;
  }

  /** Subscribes, and resolves once the connection receives messages published at any node. */
  async add(subject: Subject, borrowed: readonly Uint8Array[]): Promise<Reply> {
    const { memory } = this.deps;
    const known = this.names[subject];
    const added = new Map(borrowed.map((name) => [toLatin1(name), name]));
    let bytes = memory.retainedBytes('subscriptions');
    for (const [text, name] of added) if (!known.has(text)) bytes += subscriptionBytes(name);
    if (!memory.tryRetain('subscriptions', bytes)) return errorReply(retainedLimitError('subscriptions'));
    const names: Uint8Array[] = [];
    const confirmations = borrowed.map((name) => {
      const text = toLatin1(name);
      const copy = known.get(text) ?? copyBytes(name);
      known.set(text, copy);
      names.push(copy);
      return this.confirmationOf(subject, MESSAGE_KINDS[subject].begun, name);
    });
    await this.deps.broker.subscribe(subject, names, this, this.deps.authContext.from);
    return { type: 'several', replies: confirmations };
  }

  /** @param names The names to unsubscribe from, or none for all. */
  remove(subject: Subject, names: readonly Uint8Array[]): Reply {
    const known = this.names[subject];
    const { memory } = this.deps;
    const { ended } = MESSAGE_KINDS[subject];
    const removed = names.length > 0 ? names : [...known.values()];
    if (removed.length === 0) return this.confirmationOf(subject, ended, null);
    this.deps.broker.unsubscribe(subject, removed, this);
    const replies = removed.map((name) => {
      if (known.delete(toLatin1(name)))
        memory.retain('subscriptions', memory.retainedBytes('subscriptions') - subscriptionBytes(name));
      return this.confirmationOf(subject, ended, name);
    });
    return { type: 'several', replies };
  }

  removeAll(): void {
    for (const subject of ['channel', 'pattern', 'shard'] as const) this.remove(subject, []);
  }

  onMessage(message: Message, pattern: Uint8Array | undefined): void {
    const { broker, authContext, push, protocol } = this.deps;
    if (message.isRemote && this.deps.hasLocalEvents() && isEventChannel(message.channel)) return;
    // Permissions may change while a connection is open.
    if (!broker.mayUse(authContext, message.channel)) return;
    const version = protocol();
    const name = pattern === undefined ? version : `${version} ${toLatin1(pattern)}`;
    push(message.encoded(name, () => toEncodedReply(replyOf(message, pattern), version)));
  }

  onGap(): void {
    this.deps.disconnect();
  }

  private confirmationOf(subject: Subject, word: string, name: Uint8Array | null): Reply {
    const total = subject === 'shard' ? this.count('shard') : this.count('channel') + this.count('pattern');
    return { type: 'push', items: [word, name, total] };
  }
}

function replyOf({ isSharded, channel, data }: Message, pattern: Uint8Array | undefined): Reply {
  if (pattern !== undefined) return { type: 'push', items: [MESSAGE_KINDS.pattern.message, pattern, channel, data] };
  return { type: 'push', items: [MESSAGE_KINDS[isSharded ? 'shard' : 'channel'].message, channel, data] };
}
