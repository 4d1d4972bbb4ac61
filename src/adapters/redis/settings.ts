/** The settings of a node by the names that Redis has for them, for clients that ask before they begin. */
import { LIMITS } from '../../base/limits.js';
import { MOST_SLOW_REQUESTS, SLOW_MS } from '../../service/activity/slow-requests.js';
import { DATABASES } from '../../store/databases.js';
import { EVENT_LETTERS, settingOf } from '../pubsub/notifications.js';
import { arg, CommandError, word } from './command.js';
import type { RedisClient, RedisNode } from './redis-client.js';
import { OK, type Reply } from './replies.js';

const KEY_EVENTS = 'notify-keyspace-events';
const POLICIES: Readonly<Partial<Record<string, string>>> = { lru: 'allkeys-lru', ttl: 'volatile-ttl' };

export function evictionPolicy({ evictionPolicy: policy }: RedisNode): string {
  return POLICIES[policy] ?? policy;
}

export function maxMemory({ maxMemoryBytes }: RedisNode): string {
  return String(maxMemoryBytes === Infinity ? 0 : maxMemoryBytes);
}

export function settingsOf(node: RedisNode): Readonly<Record<string, string>> {
  return {
    databases: String(node.owners === undefined ? DATABASES : 1),
    [KEY_EVENTS]: node.pubSub.notifications.setting,
    timeout: '0',
    save: '',
    appendonly: 'no',
    'replica-read-only': 'yes',
    'slave-read-only': 'yes',
    maxmemory: maxMemory(node),
    'maxmemory-policy': evictionPolicy(node),
    maxclients: String(LIMITS.maxRedisConnections),
    'proto-max-bulk-len': String(LIMITS.maxValueBytes),
    'slowlog-log-slower-than': String(SLOW_MS * 1000),
    'slowlog-max-len': String(MOST_SLOW_REQUESTS),
    'cluster-enabled': node.owners === undefined ? 'no' : 'yes',
  };
}

/** CONFIG SET, of the one setting that clients may change: for the whole cluster. @param args behind SET */
export async function changeSetting({ node, visitor }: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  if (args.length !== 2 || word(args, 0) !== KEY_EVENTS) {
    throw new CommandError('ERR CONFIG SET failed - settings are those that the node was started with');
  }
  visitor.may('admin');
  const letters = settingOf(arg(args, 1).toString('latin1'));
  if (letters === undefined) {
    const problem = `Invalid event class character. Use '${EVENT_LETTERS}'.`;
    throw new CommandError(`ERR CONFIG SET failed (possibly related to argument '${KEY_EVENTS}') - ${problem}`);
  }
  // A new cluster is about to get the version that knows it.
  await node.service.untilDatabases();
  await node.pubSub.notifyOf(letters);
  return OK;
}
