/** Exposes a node's settings under their Redis names, for clients that check them at startup. */
import { LIMITS } from '../../base/limits.js';
import { EVENT_LETTERS, settingOf } from '../../links/pubsub/notifications.js';
import { MAX_SLOW_REQUESTS, SLOW_MS } from '../../reports/activity/slow-requests.js';
import { DATABASES } from '../../store/databases.js';
import { DUMP_FILE } from '../backup/backups.js';
import { arg, CommandError, word } from '../exec/command.js';
import { OK, type Reply } from '../resp/replies.js';
import type { RedisClient, RedisNode } from '../server/redis-client.js';
import { isTuning, type Refusal } from './tunings.js';

const KEY_EVENTS = 'notify-keyspace-events';
const POLICIES: Readonly<Partial<Record<string, string>>> = { lru: 'allkeys-lru', ttl: 'volatile-ttl' };
/** The flags of `node start` that correspond to settings of Redis. */
const FLAGS = new Map([
  ['maxmemory', '--max-memory'],
  ['maxmemory-policy', '--eviction'],
  ['appendonly', '--persist'],
]);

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
    dir: node.backups.folder,
    dbfilename: DUMP_FILE,
    appendonly: node.logsWrites ? 'yes' : 'no',
    'replica-read-only': 'yes',
    'slave-read-only': 'yes',
    maxmemory: maxMemory(node),
    'maxmemory-policy': evictionPolicy(node),
    maxclients: String(node.maxClients),
    'proto-max-bulk-len': String(LIMITS.maxValueBytes),
    'slowlog-log-slower-than': String(SLOW_MS * 1000),
    'slowlog-max-len': String(MAX_SLOW_REQUESTS),
    'cluster-enabled': node.owners === undefined ? 'no' : 'yes',
    ...node.tunings.all,
  };
}

/**
 * Implements CONFIG SET.
 * @param args The arguments after SET.
 */
export async function changeSetting({ node, authContext }: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  if (args.length === 0 || args.length % 2 === 1) {
    throw new CommandError("ERR wrong number of arguments for 'config|set' command");
  }
  const now = settingsOf(node);
  const changes = Array.from(
    { length: args.length / 2 },
    (_, i) => [word(args, 2 * i), arg(args, 2 * i + 1).toString('latin1')] as const,
  );
  const others = changes.filter(([name]) => !isTuning(name));
  const isOfKeyEvents = changes.length === 1 && word(args, 0) === KEY_EVENTS;
  // Programs make sure of what they need, like `maxmemory-policy noeviction`: what is so already is granted.
  const fixed = others.find(([name, text]) => now[name] !== text && !waivesDurability(name, text));
  if (!isOfKeyEvents && fixed !== undefined) {
    const [name] = fixed;
    const advice = `restart the node with ${FLAGS.get(name) ?? 'other flags'}`;
    throw new CommandError(`ERR CONFIG SET failed - '${name.slice(0, 128)}' cannot be changed at run time; ${advice}`);
  }
  authContext.may('admin');
  const refusal = isOfKeyEvents
    ? await changeKeyEvents(node, arg(args, 1))
    : node.tunings.change(changes.filter(([name]) => isTuning(name)));
  if (refusal === undefined) return OK;
  throw new CommandError(`ERR CONFIG SET failed (possibly related to argument '${refusal.name}') - ${refusal.problem}`);
}

/** A client that needs no AOF is served just as well with one, and earlier releases granted this in every mode. */
function waivesDurability(name: string, text: string): boolean {
  return name === 'appendonly' && text === 'no';
}

/** Changes the keyspace notification setting for the whole cluster. */
async function changeKeyEvents(node: RedisNode, text: Buffer): Promise<Refusal | undefined> {
  const letters = settingOf(text.toString('latin1'));
  if (letters === undefined)
    return { name: KEY_EVENTS, problem: `Invalid event class character. Use '${EVENT_LETTERS}'.` };
  // A new cluster is about to get the version that knows it.
  await node.service.untilFeature('keyspaceEvents');
  await node.pubSub.notifyOf(letters);
  return undefined;
}
