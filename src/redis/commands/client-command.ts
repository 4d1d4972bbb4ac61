/** Implements CLIENT, which inspects, names and closes the connections to this port of the node. */
import { arg, type Command, CommandError, integer, integerFrom, NO_KEYS, syntaxError, word } from '../exec/command.js';
import type { RedisClient } from '../server/redis-client.js';
import { errorReply, OK, type Reply } from '../resp/replies.js';
import { beginTracking, caching, redirectOf, trackingInfo } from '../tracking/tracking-commands.js';

/** Validates a client name, which appears in lists with space-separated fields. */
export function clientName(bytes: Buffer): string {
  if (bytes.some((byte) => byte <= 0x20 || byte > 0x7e)) {
    throw new CommandError('ERR Client names cannot contain spaces, newlines or special characters.');
  }
  return bytes.toString('latin1');
}

function describe(client: RedisClient): string {
  const { id, address, localAddress, name, database, connectedAtMs, askedAtMs, protocol, library } = client;
  const { libraryVersion, lastCommand } = client;
  const [age, idle] = [connectedAtMs, askedAtMs].map((ms) => Math.floor((performance.now() - ms) / 1000));
  const queued = client.transaction?.queued.length ?? -1;
  const flags =
    `${client.isListening ? 'P' : ''}${client.wait === undefined ? '' : 'b'}${queued < 0 ? '' : 'x'}` || 'N';
  return `id=${id} addr=${address} laddr=${localAddress} fd=-1 name=${name} age=${age} idle=${idle} flags=${flags} db=${database} sub=${client.listensTo('channel')} psub=${client.listensTo('pattern')} ssub=${client.listensTo('shard')} multi=${queued} cmd=${lastCommand} user=${client.userName} redir=${redirectOf(client)} resp=${protocol} lib-name=${library} lib-ver=${libraryVersion}\n`;
}

function setInfo(client: RedisClient, args: readonly Buffer[]): Reply {
  const attribute = word(args, 1);
  const value = clientName(arg(args, 2));
  if (attribute === 'lib-name') client.library = value;
  else if (attribute === 'lib-ver') client.libraryVersion = value;
  else throw new CommandError(`ERR Unrecognized option '${arg(args, 1).toString()}'`);
  return OK;
}

const TYPES: readonly string[] = ['normal', 'master', 'replica', 'slave', 'pubsub'];
type Filter = (client: RedisClient) => boolean;

function ofType(args: readonly Buffer[], index: number): Filter {
  const type = word(args, index);
  if (!TYPES.includes(type)) throw new CommandError(`ERR Unknown client type '${arg(args, index).toString()}'`);
  return ({ isListening }) => type === (isListening ? 'pubsub' : 'normal');
}

function olderThan(text: Buffer): Filter {
  const seconds = integerFrom(-Infinity, text, 'maxage is not an integer or out of range');
  if (seconds <= 0) throw new CommandError('ERR maxage should be greater than 0');
  return ({ connectedAtMs }) => performance.now() - connectedAtMs >= 1000 * seconds;
}

/** @param args The arguments after LIST. */
function listed({ others }: RedisClient, args: readonly Buffer[]): readonly RedisClient[] {
  const all = [...others];
  if (args.length === 0) return all;
  if (args.length === 2 && word(args, 0) === 'type') return all.filter(ofType(args, 1));
  if (args.length < 2 || word(args, 0) !== 'id') throw syntaxError();
  const ids = args.slice(1).map((id) => Number(id.toString('latin1')));
  if (ids.some((id) => !Number.isSafeInteger(id) || id < 1)) throw new CommandError('ERR Invalid client ID');
  return all.filter(({ id }) => ids.includes(id));
}

/** @param args The arguments after KILL: filters that must all match. */
function filtersOf(client: RedisClient, args: readonly Buffer[]): readonly Filter[] {
  if (args.length % 2 !== 0) throw syntaxError();
  const filters: Filter[] = [];
  let skipsMe = true;
  for (let i = 0; i < args.length; i += 2) {
    const text = arg(args, i + 1).toString();
    const option = word(args, i);
    if (option === 'id') {
      const wanted = /^\d{1,15}$/.test(text) ? Number(text) : 0;
      if (wanted < 1) throw new CommandError('ERR client-id should be greater than 0');
      filters.push(({ id }) => id === wanted);
    } else if (option === 'type') filters.push(ofType(args, i + 1));
    else if (option === 'addr') filters.push(({ address }) => address === text);
    else if (option === 'laddr') filters.push(({ localAddress }) => localAddress === text);
    else if (option === 'user') filters.push(({ userName }) => userName === text);
    else if (option === 'maxage') filters.push(olderThan(arg(args, i + 1)));
    else if (option === 'skipme' && /^(yes|no)$/i.test(text)) skipsMe = text.toLowerCase() === 'yes';
    else throw syntaxError();
  }
  return skipsMe ? [...filters, (other) => other !== client] : filters;
}

/** Closes the matching connections. Each still gets the replies to its earlier requests. */
function kill(client: RedisClient, args: readonly Buffer[]): Reply {
  client.authContext.may('admin');
  const isByAddress = args.length === 1;
  const filters = isByAddress
    ? [({ address }: RedisClient) => address === arg(args, 0).toString()]
    : filtersOf(client, args);
  const found = [...client.others].filter((other) => filters.every((holds) => holds(other)));
  if (isByAddress && found.length === 0) throw new CommandError('ERR No such client');
  for (const other of found) other.hangUp();
  return isByAddress ? OK : found.length;
}

/**
 * Unblocks another client.
 * @param args The arguments after UNBLOCK.
 */
function unblock({ others }: RedisClient, args: readonly Buffer[]): Reply {
  const number = integer(arg(args, 0));
  const way = args.length < 2 ? 'timeout' : word(args, 1);
  if (args.length > 2 || (way !== 'timeout' && way !== 'error')) {
    throw new CommandError('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
  }
  const wait = [...others].find(({ id }) => id === number)?.wait;
  const isError = way === 'error';
  wait?.stop(isError ? errorReply('UNBLOCKED client unblocked via CLIENT UNBLOCK') : { type: 'no-array' });
  return wait === undefined ? 0 : 1;
}

function isOn(args: readonly Buffer[], index: number): boolean {
  const text = word(args, index);
  if (text !== 'on' && text !== 'off') throw syntaxError();
  return text === 'on';
}

/** The number of arguments of each subcommand, including its name. A negative number is a minimum. */
const ARITY: ReadonlyMap<string, number> = new Map([
  ['setname', 2],
  ['getname', 1],
  ['setinfo', 3],
  ['id', 1],
  ['info', 1],
  ['kill', -2],
  ['no-evict', 2],
  ['no-touch', 2],
  ['getredir', 1],
  ['trackinginfo', 1],
  ['tracking', -2],
  ['caching', 2],
  ['reply', 2],
  ['unblock', -2],
]);

function run(client: RedisClient, args: readonly Buffer[]): Reply | Promise<Reply> {
  const subcommand = word(args, 0);
  const arity = ARITY.get(subcommand) ?? args.length;
  if (arity > 0 ? args.length !== arity : args.length < -arity) {
    throw new CommandError(`ERR wrong number of arguments for 'client|${subcommand}' command`);
  }
  switch (subcommand) {
    case 'setname':
      client.name = clientName(arg(args, 1));
      return OK;
    case 'getname':
      return client.name === '' ? null : client.name;
    case 'setinfo':
      return setInfo(client, args);
    case 'id':
      return client.id;
    case 'info':
      return { type: 'text', text: describe(client) };
    case 'list':
      return { type: 'text', text: listed(client, args.slice(1)).map(describe).join('') };
    case 'kill':
      return kill(client, args.slice(1));
    case 'no-evict':
      // No connection is ever ended to make room.
      isOn(args, 1);
      return OK;
    case 'no-touch':
      // Eviction is approximate in any case, so the reads of this client still count as uses.
      isOn(args, 1);
      return OK;
    case 'getredir':
      return redirectOf(client);
    case 'tracking':
      if (isOn(args, 1)) return beginTracking(client, args.slice(2));
      client.stopTracking();
      return OK;
    case 'caching':
      return caching(client, args.slice(1));
    case 'trackinginfo':
      return trackingInfo(client);
    case 'reply':
      // This one is the first.
      client.silentCommands =
        word(args, 1) === 'skip' ? Math.max(2, client.silentCommands) : isOn(args, 1) ? 0 : Infinity;
      return OK;
    case 'unblock':
      return unblock(client, args.slice(1));
    default:
      throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try CLIENT HELP.`);
  }
}

export const CLIENT_COMMAND: Command = {
  name: 'client',
  arity: -2,
  flags: ['fast', 'loading', 'stale'],
  since: '2.4.0',
  keys: NO_KEYS,
  group: 'connection',
  usage:
    'SETNAME name | GETNAME | SETINFO (LIB-NAME name | LIB-VER version) | ID | INFO | LIST [TYPE type | ID id [id ...]] | KILL (address | filter value [filter value ...]) | NO-EVICT (ON | OFF) | NO-TOUCH (ON | OFF) | REPLY (ON | OFF | SKIP) | TRACKING (ON | OFF) [REDIRECT id] [BCAST | OPTIN | OPTOUT] [PREFIX prefix ...] [NOLOOP] | CACHING (YES | NO) | TRACKINGINFO | GETREDIR | UNBLOCK id [TIMEOUT | ERROR]',
  summary: 'Lists, names and closes the connections to this node, and controls client-side caching',
  isBarrier: true,
  run,
};
