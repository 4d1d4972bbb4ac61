/** Implements CLIENT, which inspects, names and closes the connections to this port of the node. */
import { retainedLimitError } from '../../client/connection-memory.js';
import type { RedisClient } from '../../client/redis-client.js';
import { cuttingOff, untilWritesEnd } from '../../client/running-writes.js';
import {
  arg,
  type Command,
  CommandError,
  integer,
  integerAtLeast,
  NO_KEYS,
  syntaxError,
  word,
} from '../../definition/command.js';
import { errorReply, OK, type Reply } from '../../resp/replies.js';
import { enableTracking, caching, redirectOf, trackingInfo } from '../../tracking/tracking-commands.js';
import { flagsOf, matchingClients } from './client-filters.js';

/** Validates a client name, which appears in lists with space-separated fields. */
export function clientName(bytes: Buffer): string {
  if (bytes.some((byte) => byte <= 0x20 || byte > 0x7e)) {
    throw new CommandError('ERR Client names cannot contain spaces, newlines or special characters.');
  }
  return bytes.toString('latin1');
}

export function setName(client: RedisClient, ...change: Parameters<RedisClient['trySetName']>): void {
  if (!client.trySetName(...change)) throw new CommandError(retainedLimitError('client_names'));
}

function describe(client: RedisClient): string {
  const { id, address, localAddress, name, database, connectedAtMs, askedAtMs, protocol, library } = client;
  const { libraryVersion, lastCommand } = client;
  const [age, idle] = [connectedAtMs, askedAtMs].map((ms) => Math.floor((performance.now() - ms) / 1000));
  const queued = client.transaction?.queued.length ?? -1;
  const [input, output] = client.connection.buffered();
  return `id=${id} addr=${address} laddr=${localAddress} fd=-1 name=${name} age=${age} idle=${idle} flags=${flagsOf(client)} db=${database} sub=${client.subscriptionCount('channel')} psub=${client.subscriptionCount('pattern')} ssub=${client.subscriptionCount('shard')} multi=${queued} qbuf=${input} omem=${output} cmd=${lastCommand} user=${client.userName} redir=${redirectOf(client)} resp=${protocol} lib-name=${library} lib-ver=${libraryVersion}\n`;
}

function setInfo(client: RedisClient, args: readonly Buffer[]): Reply {
  const attribute = word(args, 1);
  const value = clientName(arg(args, 2));
  if (attribute === 'lib-name') setName(client, 'library', value);
  else if (attribute === 'lib-ver') setName(client, 'libraryVersion', value);
  else throw new CommandError(`ERR Unrecognized option '${arg(args, 1).toString()}'`);
  return OK;
}

/** Closes the matching connections. Each still gets the replies to its started requests, and this one comes last. */
async function kill(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  client.authContext.requireRole('admin');
  const isByAddress = args.length === 1;
  const found = isByAddress
    ? [...client.others].filter(({ address }) => address === arg(args, 0).toString())
    : matchingClients(client, args, 'kill');
  for (const other of found) other.connection.shutDown();
  await cuttingOff(client, () => untilWritesEnd([...found, ...client.departed]));
  if (isByAddress && found.length === 0) throw new CommandError('ERR No such client');
  return isByAddress ? OK : found.length;
}

/**
 * Unblocks another client.
 * @param args The arguments after UNBLOCK.
 */
async function unblock({ others }: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const number = integer(arg(args, 0));
  const mode = args.length < 2 ? 'timeout' : word(args, 1);
  if (args.length > 2 || (mode !== 'timeout' && mode !== 'error')) {
    throw new CommandError('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
  }
  const wait = [...others].find(({ id }) => id === number)?.wait;
  const isError = mode === 'error';
  const reply: Reply = isError ? errorReply('UNBLOCKED client unblocked via CLIENT UNBLOCK') : { type: 'null-array' };
  wait?.stop(reply);
  // A pop in flight may still serve the client.
  return Number((await wait?.outcome) === reply);
}

async function pause(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  client.authContext.requireRole('admin');
  const mode = args.length > 1 ? word(args, 1) : 'all';
  if (args.length > 2 || (mode !== 'all' && mode !== 'write'))
    throw new CommandError('ERR CLIENT PAUSE mode must be WRITE or ALL');
  const ms = integerAtLeast(-Infinity, arg(args, 0), 'timeout is not an integer or out of range');
  if (ms < 0) throw new CommandError('ERR timeout is negative');
  await cuttingOff(client, () => client.node.pause.begin(mode, ms));
  return OK;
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
  ['import-source', 2],
  ['getredir', 1],
  ['trackinginfo', 1],
  ['tracking', -2],
  ['caching', 2],
  ['reply', 2],
  ['unblock', -2],
  ['capa', -2],
  ['pause', -2],
  ['unpause', 1],
]);

function run(client: RedisClient, args: readonly Buffer[]): Reply | Promise<Reply> {
  const subcommand = word(args, 0);
  const arity = ARITY.get(subcommand) ?? args.length;
  if (arity > 0 ? args.length !== arity : args.length < -arity) {
    throw new CommandError(`ERR wrong number of arguments for 'client|${subcommand}' command`);
  }
  switch (subcommand) {
    case 'setname':
      setName(client, 'name', clientName(arg(args, 1)));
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
      return { type: 'text', text: matchingClients(client, args.slice(1), 'list').map(describe).join('') };
    case 'kill':
      return kill(client, args.slice(1));
    case 'no-evict':
      // dcache never evicts clients, so the option is only validated.
      isOn(args, 1);
      return OK;
    case 'no-touch':
      client.isNoTouch = isOn(args, 1);
      return OK;
    case 'import-source':
      client.authContext.requireRole('admin');
      client.authContext.isImport = isOn(args, 1);
      return OK;
    case 'capa':
      if (args.some((_, i) => word(args, i) === 'redirect')) client.capabilities = 'r';
      return OK;
    case 'pause':
      return pause(client, args.slice(1));
    case 'unpause':
      client.authContext.requireRole('admin');
      return client.node.pause.unpause().then(() => OK);
    case 'getredir':
      return redirectOf(client);
    case 'tracking':
      if (isOn(args, 1)) return enableTracking(client, args.slice(2));
      client.stopTracking();
      return OK;
    case 'caching':
      return caching(client, args.slice(1));
    case 'trackinginfo':
      return trackingInfo(client);
    case 'reply':
      // The count includes this command.
      client.suppressedReplies =
        word(args, 1) === 'skip' ? Math.max(2, client.suppressedReplies) : isOn(args, 1) ? 0 : Infinity;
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
    'SETNAME name | GETNAME | SETINFO (LIB-NAME name | LIB-VER version) | ID | INFO | LIST [filter value ...] | KILL (address | filter value [filter value ...]) | PAUSE milliseconds [WRITE | ALL] | UNPAUSE | CAPA capability [capability ...] | NO-EVICT (ON | OFF) | NO-TOUCH (ON | OFF) | IMPORT-SOURCE (ON | OFF) | REPLY (ON | OFF | SKIP) | TRACKING (ON | OFF) [REDIRECT id] [BCAST | OPTIN | OPTOUT] [PREFIX prefix ...] [NOLOOP] | CACHING (YES | NO) | TRACKINGINFO | GETREDIR | UNBLOCK id [TIMEOUT | ERROR]',
  summary:
    'Lists, names and closes the connections to this node, pauses those of all nodes, and controls client-side caching',
  isBarrier: true,
  run,
};
