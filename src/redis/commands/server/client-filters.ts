/** Parses the filters of CLIENT LIST and CLIENT KILL. */
import type { RedisClient } from '../../client/redis-client.js';
import { arg, CommandError, integerAtLeast, syntaxError, word } from '../../definition/command.js';
import { databaseNumber } from '../../definition/database-number.js';

type Filter = (client: RedisClient) => boolean;

const TYPES: readonly string[] = ['normal', 'master', 'primary', 'replica', 'slave', 'pubsub'];
/** The flags that Valkey knows. */
const FLAGS = /^[ABEIMNOPRSTUbcdeirtux]*$/;

export function flagsOf({ isSubscribed, isBlocked, transaction, tracking, isNoTouch }: RedisClient): string {
  const flags = [isSubscribed && 'P', isBlocked && 'b', transaction && 'x', tracking && 't', isNoTouch && 'T'];
  return flags.filter(Boolean).join('') || 'N';
}

const equalTo =
  (read: (client: RedisClient) => string) =>
  (value: Buffer): Filter =>
  (client) =>
    read(client) === value.toString();
const includesAll = (letters: string, wanted: Buffer): boolean =>
  wanted.every((code) => letters.includes(String.fromCharCode(code)));

/** The filters that also have a form with `NOT-`. */
const NEGATABLE = new Map<string, (value: Buffer) => Filter>([
  ['addr', equalTo(({ address }) => address)],
  ['laddr', equalTo(({ localAddress }) => localAddress)],
  ['ip', equalTo(({ address }) => address.replace(/^\[|\]?:\d+$/g, ''))],
  ['user', equalTo(({ userName }) => userName)],
  ['name', equalTo(({ name }) => name)],
  ['lib-name', equalTo(({ library }) => library)],
  ['lib-ver', equalTo(({ libraryVersion }) => libraryVersion)],
  [
    'capa',
    (value) =>
      ({ capabilities }) =>
        includesAll(capabilities, value),
  ],
  ['db', inDatabase],
  ['flags', withFlags],
  ['type', ofType],
]);

function inDatabase(value: Buffer): Filter {
  const wanted = databaseNumber(value);
  return ({ database }) => database === wanted;
}

function withFlags(value: Buffer): Filter {
  if (!FLAGS.test(value.toString()))
    throw new CommandError(`ERR Unknown flags found in the provided filter: ${value.toString()}`);
  return (client) => includesAll(flagsOf(client), value);
}

function ofType(value: Buffer): Filter {
  const type = value.toString().toLowerCase();
  if (!TYPES.includes(type)) throw new CommandError(`ERR Unknown client type '${value.toString()}'`);
  return ({ isSubscribed }) => type === (isSubscribed ? 'pubsub' : 'normal');
}

function olderThan(option: 'maxage' | 'idle', value: Buffer): Filter {
  const seconds = integerAtLeast(-Infinity, value, `${option} is not an integer or out of range`);
  if (seconds <= 0) throw new CommandError(`ERR ${option} should be greater than 0`);
  return (client) =>
    performance.now() - (option === 'idle' ? client.askedAtMs : client.connectedAtMs) >= 1000 * seconds;
}

/** Returns the connections of this port that match all filters. KILL leaves out the asking client by default. */
export function matchingClients(
  client: RedisClient,
  args: readonly Buffer[],
  subcommand: 'list' | 'kill',
): readonly RedisClient[] {
  const filters: Filter[] = [];
  let skipsSelf = subcommand === 'kill';
  for (let i = 0; i < args.length; i++) {
    const option = word(args, i);
    const value = arg(args, ++i);
    const name = option.replace(/^not-/, '');
    const add = (filter: Filter): void => void filters.push((other) => filter(other) === (name === option));
    const negatable = NEGATABLE.get(name);
    if (negatable !== undefined) add(negatable(value));
    else if (name === 'id') {
      const ids = [Number(value.toString())];
      while (/^-?\d+$/.test(String(args[i + 1]))) ids.push(Number(word(args, ++i)));
      if (!ids.every((id) => Number.isSafeInteger(id) && id > 0))
        throw new CommandError(
          subcommand === 'kill' ? 'ERR client-id should be greater than 0' : 'ERR Invalid client ID',
        );
      add(({ id }) => ids.includes(id));
    } else if (option === 'maxage' || option === 'idle') add(olderThan(option, value));
    else if (option === 'skipme' && ['yes', 'no'].includes(word(args, i))) skipsSelf = word(args, i) === 'yes';
    else throw syntaxError();
  }
  return [...client.others].filter(
    (other) => !(skipsSelf && other === client) && filters.every((holds) => holds(other)),
  );
}
