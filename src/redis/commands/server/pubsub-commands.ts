/** Implements the Pub/Sub commands. Channels are cluster-wide (links/pubsub). */
import { matchesGlob } from '../../../base/glob.js';
import { LIMITS } from '../../../base/limits.js';
import type { Subject } from '../../../net/protocols/pubsub/channels.js';
import type { RedisClient } from '../../client/redis-client.js';
import { arg, type Command, CommandError, type CommandFlag, NO_KEYS, word } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';

const FLAGS: readonly CommandFlag[] = ['pubsub', 'loading', 'stale'];
const SUBSCRIBE_FLAGS: readonly CommandFlag[] = ['pubsub', 'noscript', 'loading', 'stale'];
/** The libraries, by the name in their CLIENT SETINFO, whose cluster clients send PUBSUB to only one node. */
const ASKS_ONE_NODE = /^(?:redis-py|valkey-py|ioredis|iovalkey|node-redis)/;
export const CHANNEL_NOT_ALLOWED =
  'NOPERM this user has no permissions to access one of the channels used as arguments';

function authorizeChannels({ node, authContext }: RedisClient, names: readonly Buffer[], subject: Subject): void {
  const isAllowed = names.every((name) => node.broker.mayUse(authContext, name, subject));
  if (!isAllowed) throw new CommandError(CHANNEL_NOT_ALLOWED);
}

const subscribeHandler =
  (subject: Subject) =>
  (client: RedisClient, names: readonly Buffer[]): Promise<Reply> => {
    const add = (): Promise<Reply> => {
      authorizeChannels(client, names, subject);
      return client.listening.add(subject, names);
    };
    // Clients resubscribe as soon as a node listens again, and do not retry.
    return client.authContext.mustWait ? client.node.service.access.untilKnown().then(add) : add();
  };

const unsubscribeHandler =
  (subject: Subject) =>
  (client: RedisClient, names: readonly Buffer[]): Reply =>
    client.listening.remove(subject, names);

/** Publishes a message after all earlier writes on the same connection have completed. */
const publish =
  (isSharded: boolean) =>
  async (client: RedisClient, args: readonly Buffer[]): Promise<Reply> => {
    const [channel, data] = [arg(args, 0), arg(args, 1)];
    if (channel.length + data.length > LIMITS.maxPublishedBytes)
      throw new CommandError(`ERR a message has at most ${LIMITS.maxPublishedBytes} bytes; nothing was published`);
    const { pubSub, service } = client.node;
    const sent = await client.requests.runAsBarrier(async () => {
      if (client.authContext.mustWait) await service.access.untilKnown();
      client.authContext.requireRole('write');
      authorizeChannels(client, [channel], 'channel');
      return { receivers: pubSub.publish(isSharded, channel, data) };
    });
    return sent.receivers;
  };

/**
 * Returns whether PUBSUB covers only this node. As in a Valkey cluster it does at the Redis Cluster port, because some
 * clients add up the replies of all primaries without naming themselves. A sole primary must answer for all nodes.
 */
function reportsOwnSubscribers({ node: { owners }, library }: RedisClient): boolean {
  return owners?.byPartition.some(({ id }) => id !== owners.self.id) === true && !ASKS_ONE_NODE.test(library);
}

async function pubSub(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const subcommand = word(args, 0);
  const names = args.slice(1);
  const subject = subcommand.startsWith('shard') ? 'shard' : 'channel';
  const { node } = client;
  const isLocal = reportsOwnSubscribers(client);
  switch (subcommand) {
    case 'channels':
    case 'shardchannels': {
      const [pattern] = names;
      if (names.length > 1) throw wrongArguments(subcommand);
      const all = await node.pubSub.names(subject, isLocal);
      return pattern === undefined ? all : all.filter((name) => matchesGlob(pattern, name));
    }
    case 'numsub':
    case 'shardnumsub': {
      const counts = await node.pubSub.count(subject, names, isLocal);
      return names.flatMap((name, i) => [name, counts[i] ?? 0]);
    }
    case 'numpat':
      if (names.length > 0) throw wrongArguments(subcommand);
      return (await node.pubSub.names('pattern', isLocal)).length;
    default:
      throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try PUBSUB HELP.`);
  }
}

function wrongArguments(subcommand: string): CommandError {
  return new CommandError(`ERR wrong number of arguments for 'pubsub|${subcommand}' command`);
}

type Row = Omit<Command, 'group' | 'keys'>;

const ROWS: readonly Row[] = [
  {
    name: 'subscribe',
    arity: -2,
    flags: SUBSCRIBE_FLAGS,
    since: '2.0.0',
    usage: 'channel [channel ...]',
    summary: 'Subscribes to channels; a message published on any node reaches subscribers on all nodes',
    isBarrier: true,
    run: subscribeHandler('channel'),
  },
  {
    name: 'unsubscribe',
    arity: -1,
    flags: SUBSCRIBE_FLAGS,
    since: '2.0.0',
    usage: '[channel [channel ...]]',
    summary: 'Unsubscribes from channels, or from all if none is given',
    run: unsubscribeHandler('channel'),
  },
  {
    name: 'psubscribe',
    arity: -2,
    flags: SUBSCRIBE_FLAGS,
    since: '2.0.0',
    usage: 'pattern [pattern ...]',
    summary: 'Subscribes to the channels that match a pattern',
    isBarrier: true,
    run: subscribeHandler('pattern'),
  },
  {
    name: 'punsubscribe',
    arity: -1,
    flags: SUBSCRIBE_FLAGS,
    since: '2.0.0',
    usage: '[pattern [pattern ...]]',
    summary: 'Unsubscribes from patterns, or from all if none is given',
    run: unsubscribeHandler('pattern'),
  },
  {
    name: 'ssubscribe',
    arity: -2,
    flags: SUBSCRIBE_FLAGS,
    since: '7.0.0',
    usage: 'shardchannel [shardchannel ...]',
    summary: 'Subscribes to shard channels, on any node',
    isBarrier: true,
    run: subscribeHandler('shard'),
  },
  {
    name: 'sunsubscribe',
    arity: -1,
    flags: SUBSCRIBE_FLAGS,
    since: '7.0.0',
    usage: '[shardchannel [shardchannel ...]]',
    summary: 'Unsubscribes from shard channels, or from all if none is given',
    run: unsubscribeHandler('shard'),
  },
  {
    name: 'publish',
    arity: 3,
    flags: [...FLAGS, 'fast'],
    since: '2.0.0',
    usage: 'channel message',
    summary:
      "Publishes a message once the connection's earlier writes are done, and returns the number of " +
      'subscribers on all nodes',
    run: publish(false),
  },
  {
    name: 'spublish',
    arity: 3,
    flags: [...FLAGS, 'fast'],
    since: '7.0.0',
    usage: 'shardchannel message',
    summary: 'Publishes a message to a shard channel',
    run: publish(true),
  },
  {
    name: 'pubsub',
    arity: -2,
    flags: FLAGS,
    since: '2.8.0',
    usage:
      'CHANNELS [pattern] | NUMSUB [channel [channel ...]] | NUMPAT | SHARDCHANNELS [pattern] | SHARDNUMSUB [shardchannel [shardchannel ...]]',
    summary: 'Lists channels and counts subscribers across all nodes',
    run: pubSub,
  },
];

export const PUBSUB_COMMANDS: readonly Command[] = ROWS.map((row) => ({ ...row, keys: NO_KEYS, group: 'pubsub' }));
