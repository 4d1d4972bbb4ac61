/** This module serves the subscriptions and publications of a dcache client library on its link. */
import { DcacheError } from '../../../base/errors.js';
import type { RetainedMemory } from '../../../base/retained-memory.js';
import type { AuthContext } from '../../../service/access.js';
import type { Connected } from '../../../service/reports/activity/connected-clients.js';
import { MAX_CLIENT_HANDSHAKE_BYTES } from '../../link/handshake.js';
import type { Link, LinkProtocol } from '../../link/link.js';
import { type Message, type Subject, type Subscriber, subscriptionBytes } from './channels.js';
import type { PubSub } from './pubsub.js';
import { type Answer, type PubSubRequest, NOTHING } from './pubsub-requests.js';
import { PubSubResponder } from './responder.js';
import { mayUseChannel } from './rights.js';

interface Listening extends Subscriber {
  readonly subject: Subject;
  readonly name: Uint8Array;
}

/** Returns the protocol for the connection's further frames. */
export function linkSubscriberOf(
  pubSub: PubSub,
  link: Link,
  authContext: AuthContext,
  retained: RetainedMemory,
): LinkProtocol {
  /** The subscriptions, keyed by the number of the request that created them. */
  const listening = new Map<number, Listening>();

  const requireName = (name: Uint8Array, subject?: Subject): void => {
    if (mayUseChannel(authContext, name, subject)) return;
    throw new DcacheError('NOT_ALLOWED', `the user may not use the channel "${Buffer.from(name).toString()}"`);
  };

  const listen = async (number: number, subject: Subject, view: Uint8Array): Promise<Answer> => {
    authContext.requireRole('read');
    requireName(view, subject);
    stop(number);
    if (!retained.fits('subscriptions', subscriptionBytes(view)))
      throw new DcacheError('OVERLOADED', 'this node has reached its limit for subscriptions; use another node');
    retained.charge('subscriptions', subscriptionBytes(view));
    const name = Uint8Array.from(view);
    const onMessage = (message: Message): void => {
      if (mayUseChannel(authContext, message.channel)) end.deliver(number, message);
    };
    const one = { subject, name, onMessage, onGap: () => link.close() };
    listening.set(number, one);
    await pubSub.subscribe(subject, [name], one);
    return NOTHING;
  };

  const stop = (number: number): void => {
    const one = listening.get(number);
    if (one === undefined) return;
    retained.charge('subscriptions', -subscriptionBytes(one.name));
    pubSub.unsubscribe(one.subject, [one.name], one);
    listening.delete(number);
  };

  const answer = (request: PubSubRequest, number: number): Answer | Promise<Answer> => {
    if (request.type === 'listen') return listen(number, request.subject, request.name);
    if (request.type === 'unlisten') {
      stop(request.number);
      return NOTHING;
    }
    if (request.type !== 'publish')
      throw new DcacheError('NOT_ALLOWED', 'only nodes of this cluster may send that request');
    const { isSharded, channel, data } = request;
    authContext.requireRole('write');
    requireName(channel);
    return pubSub.publish(isSharded, channel, data).then((receivers) => ({ numbers: [receivers], names: [] }));
  };

  const describe = (): Connected => {
    const { from, user } = authContext;
    return { from, protocol: 'gRPC', user: user?.name ?? '', listening: Number(listening.size > 0) };
  };
  pubSub.clientLinks.set(link, describe);
  // An unauthenticated client must not be able to make the node hold memory for it.
  const isAuthenticated = authContext.isUnrestricted() || authContext.user !== undefined;

  const end = new PubSubResponder({
    link,
    maxPayloadBytes: isAuthenticated ? undefined : MAX_CLIENT_HANDSHAKE_BYTES,
    answer,
    onClosed: () => {
      pubSub.clientLinks.delete(link);
      for (const number of [...listening.keys()]) stop(number);
    },
  });
  return end;
}
