/** Exposes a node's settings under their Redis names, and changes them. */
import { LIMITS } from '../../../base/limits.js';
import { DATABASES } from '../../../protocol/databases.js';
import { EVENT_LETTERS, settingOf } from '../../../net/protocols/pubsub/notifications.js';
import { isLiveSetting } from '../../../service/live-settings.js';
import { MAX_SLOW_REQUESTS } from '../../../service/reports/activity/slow-requests.js';
import { DUMP_FILE } from '../../backup/backups.js';
import type { RedisClient, RedisNode } from '../../client/redis-client.js';
import { isTuning, parseNumber, validateTunings, type Refusal } from '../../client/tunings.js';
import { arg, CommandError, word } from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';

const KEY_EVENTS = 'notify-keyspace-events';

export function settingsOf(node: RedisNode): Readonly<Record<string, string>> {
  return {
    databases: String(node.owners === undefined ? DATABASES : 1),
    [KEY_EVENTS]: node.pubSub.notifications.setting,
    save: '',
    dir: node.backups.folder,
    dbfilename: DUMP_FILE,
    appendonly: node.logsWrites ? 'yes' : 'no',
    'replica-read-only': 'yes',
    'slave-read-only': 'yes',
    ...node.settings.values,
    maxclients: String(node.maxClients),
    'proto-max-bulk-len': String(LIMITS.maxValueBytes),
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
  const others = changes.filter(([name]) => !isTuning(name) && !isLiveSetting(name));
  const isKeyEventsChange = changes.length === 1 && word(args, 0) === KEY_EVENTS;
  // Applications set what they rely on, such as `cluster-enabled no`, so the current value is accepted.
  const immutable = others.find(([name, text]) => now[name] !== text && !waivesDurability(name, text));
  if (!isKeyEventsChange && immutable !== undefined) {
    const [name] = immutable;
    if (name === KEY_EVENTS) throw new CommandError(`ERR CONFIG SET failed - '${name}' must be set on its own`);
    const advice = name === 'appendonly' ? 'use dcache cluster persist' : 'restart the node with other flags';
    throw new CommandError(`ERR CONFIG SET failed - '${name.slice(0, 128)}' cannot be changed at run time; ${advice}`);
  }
  authContext.requireRole('admin');
  const refusal = isKeyEventsChange ? await changeKeyEvents(node, arg(args, 1)) : await changeAll(node, changes);
  if (refusal === undefined) return OK;
  throw new CommandError(`ERR CONFIG SET failed (possibly related to argument '${refusal.name}') - ${refusal.problem}`);
}

/** Changes the live settings and the tunings, unless one of the values is refused. */
async function changeAll(
  { settings, tunings }: RedisNode,
  changes: readonly (readonly [name: string, text: string])[],
): Promise<Refusal | undefined> {
  const live: Record<string, string> = {};
  for (const [name, given] of new Map(changes)) {
    if (!isLiveSetting(name)) continue;
    // Redis has its own units: 1m is a million bytes.
    const text = name === 'maxmemory' ? String(parseNumber(given)) : given;
    const problem = settings.problemOf(name, text);
    // The current value is always granted. It is still committed if possible, as other nodes' flags may differ.
    if (text === settings.values[name] && problem !== undefined) continue;
    if (problem !== undefined) return { name, problem };
    live[name] = text;
  }
  const tuned = changes.filter(([name]) => isTuning(name));
  const refusal = validateTunings(tuned);
  if (refusal !== undefined) return refusal;
  if (Object.keys(live).length > 0) await settings.change(live);
  tunings.change(tuned);
  return undefined;
}

/** A client that needs no AOF is served just as well with one, so this is granted in every mode. */
function waivesDurability(name: string, text: string): boolean {
  return name === 'appendonly' && text === 'no';
}

/** Changes the keyspace notification setting for the whole cluster. */
async function changeKeyEvents(node: RedisNode, text: Buffer): Promise<Refusal | undefined> {
  const letters = settingOf(text.toString('latin1'));
  if (letters === undefined)
    return { name: KEY_EVENTS, problem: `Invalid event class character. Use '${EVENT_LETTERS}'.` };
  await node.pubSub.setKeyEvents(letters);
  return undefined;
}
