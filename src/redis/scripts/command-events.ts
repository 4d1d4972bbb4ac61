/**
 * What commands with a course have done, in the words of Redis' keyspace notifications. The requests that they make do not tell it: a push
 * and a trim both write pages. What those with a plan have done is in store/watch/key-events.ts.
 */
import type { EventClass, KeyEvent } from '../../store/requests.js';
import { type Command, word } from '../exec/command.js';
import { keysAmong } from '../exec/key-arguments.js';
import { isList, type Reply } from '../resp/replies.js';

/** A command, and the keys as they are around it. */
export interface CommandContext {
  readonly command: Command;
  /** Without its name, with keys as the store has them. */
  readonly args: readonly Buffer[];
  /** Whether the command has written to the key. */
  readonly isWritten: (key: Buffer) => boolean;
  readonly isThere: (key: Buffer) => boolean;
  /** What a command that only reads is answered now; undefined if it is refused. */
  readonly read: (name: string, ...args: readonly Buffer[]) => Reply | undefined;
}

/** Is called before the command, and what it returns after it. */
type Witness = (deed: CommandContext, keys: readonly Buffer[]) => (reply: Reply) => readonly KeyEvent[];

const event = (of: EventClass, name: string, key: Buffer | undefined): KeyEvent[] => (key ? [{ of, name, key }] : []);
const ifGone = ({ isThere }: CommandContext, key: Buffer | undefined): KeyEvent[] =>
  key === undefined || isThere(key) ? [] : event('g', 'del', key);

/** Changes one of its keys, which ends with its last element. @param name left out: that of the command */
const changes =
  (of: EventClass, name?: string | ((args: readonly Buffer[]) => string)): Witness =>
  (deed, keys) =>
  () => {
    const key = keys.find(deed.isWritten);
    if (key === undefined) return [];
    const eventName = typeof name === 'function' ? name(deed.args) : (name ?? deed.command.name);
    return [...event(of, eventName, key), ...ifGone(deed, key)];
  };

/** As `changes`, of one that is told although it has found nothing to change. */
const touches =
  (of: EventClass): Witness =>
  (deed, [key]) => {
    const wasThere = key !== undefined && deed.isThere(key);
    return () => (wasThere ? [...event(of, deed.command.name, key), ...ifGone(deed, key)] : []);
  };

/** Puts a result in the place of the key at `index`; an empty one deletes what was there. */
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

/** Of streams, where it answers 0 for nothing. */
const counts =
  (name: (deed: CommandContext) => string): Witness =>
  (deed, [key]) =>
  (reply) =>
    reply === 0 ? [] : event('t', name(deed), key);

/** How many consumers a group has, by the reply of XINFO GROUPS, which does not have to read them. */
function consumersOf(groups: Reply | undefined, name: Buffer | undefined): number {
  for (const group of groups !== undefined && isList(groups) ? groups : []) {
    if (typeof group !== 'object' || group === null || !('type' in group) || group.type !== 'map') continue;
    const facts = new Map(group.entries);
    const [ownName, consumers] = [facts.get('name'), facts.get('consumers')];
    if (ownName instanceof Uint8Array && name?.equals(ownName) === true) return Number(consumers);
  }
  return 0;
}

/** Makes or removes a consumer of the group whose name is at `place` among its words. */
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

/** The word behind the keys, whose number is at `index`. */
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

/** By the name of a command: one for each that has a course and writes. */
export const WITNESSES: ReadonlyMap<string, Witness> = new Map(
  Object.entries(BY_NAMES).flatMap(([names, witness]) => names.split(' ').map((name) => [name, witness] as const)),
);

/** To be called before the command. What it returns tells the events by the reply; undefined: the command has none. */
export function witness(deed: CommandContext): ReturnType<Witness> | undefined {
  const { command, args } = deed;
  return WITNESSES.get(command.name)?.(deed, command.keysOf?.(args) ?? keysAmong(command, args));
}
