/**
 * Derives Redis keyspace notifications for commands that have a handler. Their requests do not reveal the event, since
 * a push and a trim both write pages. The events of commands with a plan are in store/watch/key-events.ts.
 */
import type { EventClass, KeyEvent } from '../../store/requests.js';
import { type Command, word } from '../exec/command.js';
import { keysAmong } from '../exec/key-arguments.js';
import { isList, type Reply } from '../resp/replies.js';

/** A command, with access to the state of its keys before and after it. */
export interface CommandContext {
  readonly command: Command;
  /** The arguments without the name, with keys in the store's form. */
  readonly args: readonly Buffer[];
  /** Returns whether the command has written to the key. */
  readonly isWritten: (key: Buffer) => boolean;
  readonly isThere: (key: Buffer) => boolean;
  /** Runs a read-only command on the current state. Returns undefined if it is refused. */
  readonly read: (name: string, ...args: readonly Buffer[]) => Reply | undefined;
}

/** Called before the command. The function that it returns is called afterwards. */
type Witness = (deed: CommandContext, keys: readonly Buffer[]) => (reply: Reply) => readonly KeyEvent[];

const event = (of: EventClass, name: string, key: Buffer | undefined): KeyEvent[] => (key ? [{ of, name, key }] : []);
const ifGone = ({ isThere }: CommandContext, key: Buffer | undefined): KeyEvent[] =>
  key === undefined || isThere(key) ? [] : event('g', 'del', key);

/**
 * Describes a command that changes one of its keys, which is deleted with its last element.
 * @param name The event name. Defaults to the command's name.
 */
const changes =
  (of: EventClass, name?: string | ((args: readonly Buffer[]) => string)): Witness =>
  (deed, keys) =>
  () => {
    const key = keys.find(deed.isWritten);
    if (key === undefined) return [];
    const eventName = typeof name === 'function' ? name(deed.args) : (name ?? deed.command.name);
    return [...event(of, eventName, key), ...ifGone(deed, key)];
  };

/** Works like `changes`, for a command that emits its event even if it found nothing to change. */
const touches =
  (of: EventClass): Witness =>
  (deed, [key]) => {
    const wasThere = key !== undefined && deed.isThere(key);
    return () => (wasThere ? [...event(of, deed.command.name, key), ...ifGone(deed, key)] : []);
  };

/** Describes a command that replaces the key at `index` with a result. An empty result deletes the key. */
const stores =
  (of: EventClass, index = 0, name?: string): Witness =>
  (deed, keys) => {
    const key = keys[index];
    const wasThere = key !== undefined && deed.isThere(key);
    return (reply) => (reply !== 0 ? event(of, name ?? deed.command.name, key) : wasThere ? ifGone(deed, key) : []);
  };

const moves =
  (ends: (args: readonly Buffer[]) => readonly [string, string]): Witness =>
  (deed, [from, to]) =>
  (reply) => {
    if (!(reply instanceof Uint8Array)) return [];
    const [taken, given] = ends(deed.args);
    return [...event('l', `${given[0]}push`, to), ...event('l', `${taken[0]}pop`, from), ...ifGone(deed, from)];
  };

const transfers =
  (source: string | undefined, target: string): Witness =>
  ({ isWritten }, [from, to]) =>
  () =>
    to && isWritten(to) ? [...(source ? event('g', source, from) : []), ...event('g', target, to)] : [];

const moveMember: Witness = (deed, [from, to]) => {
  const wasThere = deed.read('sismember', ...deed.args.slice(1)) === 1;
  return (reply) => {
    if (reply !== 1 || (from && to?.equals(from))) return [];
    return [...event('s', 'srem', from), ...ifGone(deed, from), ...(wasThere ? [] : event('s', 'sadd', to))];
  };
};

const addEntry: Witness = ({ read }, keys) => {
  const before = read('xlen', ...keys);
  return (reply) => {
    if (reply === null) return [];
    const isTrimmed = Number(read('xlen', ...keys)) <= Number(before);
    return [...event('t', 'xadd', keys[0]), ...(isTrimmed ? event('t', 'xtrim', keys[0]) : [])];
  };
};

/** Describes a stream command that replies 0 if it changed nothing. */
const counts =
  (name: (deed: CommandContext) => string): Witness =>
  (deed, [key]) =>
  (reply) =>
    reply === 0 ? [] : event('t', name(deed), key);

/** Returns a group's number of consumers from the reply of XINFO GROUPS, which does not need to read them. */
function consumersOf(groups: Reply | undefined, name: Buffer | undefined): number {
  for (const group of groups !== undefined && isList(groups) ? groups : []) {
    if (typeof group !== 'object' || group === null || !('type' in group) || group.type !== 'map') continue;
    const facts = new Map(group.entries);
    const [ownName, consumers] = [facts.get('name'), facts.get('consumers')];
    if (ownName instanceof Uint8Array && name?.equals(ownName) === true) return Number(consumers);
  }
  return 0;
}

/** Describes a command that creates or removes a consumer of the group whose name is the argument at `place`. */
const ofConsumers =
  (place: (args: readonly Buffer[]) => number): Witness =>
  ({ read, args }, keys) => {
    const group = args[place(args)];
    const count = (key: Buffer): number => consumersOf(read('xinfo', Buffer.from('groups'), key), group);
    const before = keys.map(count);
    return () =>
      keys.flatMap((key, i) => {
        const more = count(key) - (before[i] ?? 0);
        return more === 0 ? [] : event('t', more > 0 ? 'xgroup-createconsumer' : 'xgroup-delconsumer', key);
      });
  };

const changeGroup: Witness = (deed, keys) => {
  const subcommand = word(deed.args, 0);
  return (subcommand.endsWith('consumer') ? ofConsumers(() => 2) : counts(() => `xgroup-${subcommand}`))(deed, keys);
};

/** Returns the argument after the keys, whose number is at `index`. */
const behindKeys = (args: readonly Buffer[], index: number): string => word(args, index + 1 + Number(args[index]));

function addsToScore(args: readonly Buffer[]): boolean {
  let i = 1;
  while (['nx', 'xx', 'gt', 'lt', 'ch'].includes(word(args, i))) i++;
  return word(args, i) === 'incr';
}

const BY_NAMES: Readonly<Record<string, Witness>> = {
  msetnx: (_, keys) => (reply) => (reply === 1 ? keys.flatMap((key) => event('$', 'set', key)) : []),
  'rename renamenx': transfers('rename_from', 'rename_to'),
  move: transfers('move_from', 'move_to'),
  copy: transfers(undefined, 'copy_to'),
  sort: stores('l', 1, 'sortstore'),
  spop: changes('s'),
  smove: moveMember,
  'sunionstore sinterstore sdiffstore': stores('s'),
  'lpush lpushx': changes('l', 'lpush'),
  'rpush rpushx': changes('l', 'rpush'),
  'lpop blpop': changes('l', 'lpop'),
  'rpop brpop': changes('l', 'rpop'),
  'linsert lrem': changes('l'),
  'lset ltrim': touches('l'),
  lmpop: changes('l', (args) => `${behindKeys(args, 0)[0]}pop`),
  blmpop: changes('l', (args) => `${behindKeys(args, 1)[0]}pop`),
  'lmove blmove': moves((args) => [word(args, 2), word(args, 3)]),
  'rpoplpush brpoplpush': moves(() => ['right', 'left']),
  zadd: changes('z', (args) => (addsToScore(args) ? 'zincr' : 'zadd')),
  zincrby: changes('z', 'zincr'),
  'zrem zremrangebyrank zremrangebyscore zremrangebylex': changes('z'),
  'zpopmin bzpopmin': changes('z', 'zpopmin'),
  'zpopmax bzpopmax': changes('z', 'zpopmax'),
  zmpop: changes('z', (args) => `zpop${behindKeys(args, 0)}`),
  bzmpop: changes('z', (args) => `zpop${behindKeys(args, 1)}`),
  'zrangestore zunionstore zinterstore zdiffstore': stores('z'),
  xadd: addEntry,
  'xtrim xdel xsetid': counts(({ command }) => command.name),
  xgroup: changeGroup,
  'xclaim xautoclaim': ofConsumers(() => 1),
  xreadgroup: ofConsumers((args) => args.findIndex((_, i) => word(args, i) === 'group') + 1),
  xack: () => () => [],
};

/** The witnesses by command name, one for each write command that has a handler. */
export const WITNESSES: ReadonlyMap<string, Witness> = new Map(
  Object.entries(BY_NAMES).flatMap(([names, witness]) => names.split(' ').map((name) => [name, witness] as const)),
);

/**
 * Call this before the command. It returns a function that derives the events from the reply, or undefined if the
 * command has none.
 */
export function witness(deed: CommandContext): ReturnType<Witness> | undefined {
  const { command, args } = deed;
  return WITNESSES.get(command.name)?.(deed, command.keysOf?.(args) ?? keysAmong(command, args));
}
