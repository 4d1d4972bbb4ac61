/**
 * Runs commands for scripts and transactions, on an overlay at the node that owns their keys. It supports the commands
 * on individual keys, and a few that have no keys.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { namesOf } from '../../store/commands/change-hash.js';
import type { TransactionOverlay } from '../../store/overlay/transaction-overlay.js';
import { mayUseKey } from '../../cluster/users/users.js';
import { nameOf } from '../../store/databases.js';
import type { BuiltKeys } from '../../store/scripts.js';
import {
  checkKey,
  isStorableKey,
  isWrite,
  type KeyEvent,
  type KeyReply,
  type KeyRequest,
  requestBytes,
} from '../../store/requests.js';
import { eventsOf } from '../../store/watch/key-events.js';
import { unsupportedReason } from '../commands/unsupported-commands.js';
import { arg, type Command, CommandError, waysTogether } from '../exec/command.js';
import { databaseNumber, NOT_YET } from '../exec/database-number.js';
import type { DeliveryQuota } from '../exec/delivery-quota.js';
import { inDatabase } from '../exec/key-arguments.js';
import { failureReply } from '../resp/error-replies.js';
import type { Paced } from '../exec/pacing.js';
import {
  type CommandHandler,
  type HandlerContext,
  driveHandler,
  driveHandlerPaced,
  type Plan,
  toReplies,
} from '../exec/plan.js';
import { OK, type Reply, replyBytes } from '../resp/replies.js';
import { mayCreateKeys } from '../exec/unstorable-keys.js';
import { witness } from './command-events.js';
import type { KeyLists } from './key-lists.js';
import type { OnWrite } from './memory-claim.js';
import { type ScriptScope, textOf } from './program.js';
import type { PublishedMessage } from './published.js';

interface WiderScope extends Pick<ScriptScope, 'isCluster' | 'prefixes'> {
  /** The database for subsequent commands. A script may select another one. */
  database: number;
  readonly isHere: BuiltKeys;
  /** Returns the key lists for KEYS. */
  readonly lists: () => KeyLists;
}

export interface CommandsWithin extends HandlerContext {
  readonly quota: DeliveryQuota;
  readonly onWrite: OnWrite;
  /** The commands by lower-case name. */
  readonly table: ReadonlyMap<string, Command>;
  readonly draft: TransactionOverlay;
  /** The keys that may be used, in the store's form. */
  readonly keys: Set<string>;
  /** Set for a script that may also use undeclared keys. */
  readonly scope?: WiderScope | undefined;
  isReadOnly: boolean;
  /** If set, a command that is too large aborts all of them instead of producing an error reply. */
  readonly refusesLarge?: true;
  readonly nowMs: number;
  /** Collects published messages for the caller to send on. Undefined if the caller cannot. */
  readonly published?: PublishedMessage[] | undefined;
  /** Collects keyspace events. Undefined if there are no subscribers. */
  readonly events?: KeyEvent[] | undefined;
  /** Called with the number of bytes that a command processed, and the approximate number of fields. */
  readonly onBytes?: (bytes: number, fields: number) => void;
  /** Called whenever a command has processed many items without making a request. */
  readonly onPause?: (() => void) | undefined;
}

const USUAL_FIELD_BYTES = 32;

/** The commands on the whole keyspace, which are useless where only a few keys are available. */
const ABOUT_ALL = new Set(['scan', 'keys', 'randomkey', 'dbsize', 'flushdb', 'flushall']);

/** Executes a command. A failure is returned as an error reply. */
export function commandWithin(within: CommandsWithin, all: readonly Buffer[]): Reply {
  try {
    const [command, words] = [commandOf(within, all), all.slice(1)];
    const { name } = command;
    const plain = withoutKeys(within, name, words);
    if (plain !== undefined) return plain;
    if (name === 'publish' || name === 'spublish') return publish(within, name, words);
    const args = inDatabase(within.scope?.database ?? 0, command, words);
    if (command.plan !== undefined) return execute(within, command.plan(args));
    if (command.handler !== undefined)
      return delivered(within, command, follow(within, command, args, command.handler(args, within)));
    if (name === 'keys' && within.scope !== undefined) {
      const asked = { database: within.scope.database, pattern: arg(words, 0) };
      return within.scope.lists().find(asked, (names) => within.onBytes?.(0, names));
    }
    if (!ABOUT_ALL.has(name)) throw new CommandError('ERR This Redis command is not allowed from script');
    throw new CommandError(`ERR ${name.toUpperCase()} operates on all keys; call it outside the script`);
  } catch (error) {
    return failed(within, error);
  }
}

/** Works like `commandWithin`, but yields at the handler's pauses. */
export function* commandTimeSliced(within: CommandsWithin, all: readonly Buffer[]): Paced<Reply> {
  try {
    const command = commandOf(within, all);
    if (command.plan !== undefined || command.handler === undefined) return commandWithin(within, all);
    const args = inDatabase(within.scope?.database ?? 0, command, all.slice(1));
    const { execute: ask, onReply } = witnessed(within, command, args);
    return delivered(within, command, onReply(yield* driveHandlerPaced(command.handler(args, within), ask)));
  } catch (error) {
    return failed(within, error);
  }
}

/**
 * Counts the reply of a consumer command against the quota.
 * @throws DeliveryTooLarge if the quota is exceeded.
 */
function delivered({ quota }: CommandsWithin, { delivers }: Command, reply: Reply): Reply {
  if (delivers !== undefined) quota.onDelivered(replyBytes(reply));
  return reply;
}

/** @throws CommandError if the command is unknown, has the wrong arity or writes in a read-only script. */
function commandOf({ table, isReadOnly, onWrite }: CommandsWithin, all: readonly Buffer[]): Command {
  const name = textOf(all[0] ?? EMPTY_BYTES).toLowerCase();
  const command = table.get(name);
  if (command === undefined) {
    const reason = unsupportedReason(name);
    const suffix = reason === undefined ? '' : `: ${name.toUpperCase()}; ${reason}`;
    throw new CommandError(`ERR Unknown Redis command called from script${suffix}`);
  }
  const { arity } = command;
  if (arity > 0 ? all.length !== arity : all.length < -arity) {
    throw new CommandError('ERR Wrong number of args calling Redis command from script');
  }
  if (command.flags.includes('write')) {
    if (isReadOnly) throw new CommandError('ERR Write commands are not allowed from read-only scripts.');
    onWrite(command, all);
  }
  return command;
}

function failed({ refusesLarge }: CommandsWithin, error: unknown): Reply {
  // A defect, or a stack that is full: the draft is perhaps half changed.
  if (!(error instanceof CommandError || error instanceof DcacheError)) throw error;
  if (refusesLarge && error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') throw error;
  return failureReply(error, true);
}

/** Queues a message and replies 0, since the number of recipients is not known yet. */
function publish({ published, isReadOnly }: CommandsWithin, name: string, args: readonly Buffer[]): Reply {
  if (isReadOnly) throw new CommandError('ERR Write commands are not allowed from read-only scripts.');
  if (published === undefined) throw new CommandError('ERR This Redis command is not allowed from script');
  published.push({ isSharded: name === 'spublish', channel: arg(args, 0), data: arg(args, 1) });
  return 0;
}

function execute(within: CommandsWithin, plan: Plan): Reply {
  for (const { key } of plan.requests) requireUsable(within, key);
  for (const { key } of plan.atOnce?.unchanged ?? []) if (isThere(within, key)) plan.atOnce?.otherwise();
  const most = LIMITS.maxScriptMemoryBytes;
  let bytes = 0;
  const replies = plan.requests.map((request) => {
    const reply = executeOne(within, request);
    within.events?.push(...eventsOf(request, reply, within.nowMs));
    if (reply.type === 'get') bytes += reply.value?.length ?? 0;
    // One value may be named many times.
    if (bytes > most) throw new DcacheError('VALUE_TOO_LARGE', `the values have more than ${most} bytes`);
    return reply;
  });
  return toReplies(plan, replies);
}

function follow(within: CommandsWithin, command: Command, args: readonly Buffer[], handler: CommandHandler): Reply {
  const { events, onPause } = within;
  if (events === undefined) return driveHandler(handler, (request) => askDeclared(within, request, command), onPause);
  const { execute: ask, onReply } = witnessed(within, command, args);
  return onReply(driveHandler(handler, ask, onPause));
}

/** Executes a handler's requests while recording the resulting keyspace events. */
interface Witnessed {
  readonly execute: (request: KeyRequest) => KeyReply;
  readonly onReply: (reply: Reply) => Reply;
}

function witnessed(within: CommandsWithin, command: Command, args: readonly Buffer[]): Witnessed {
  const { events } = within;
  const written = new Set<string>();
  const eventsBy =
    events &&
    witness({
      command,
      args,
      isWritten: (key) => written.has(textOf(key)),
      isThere: (key) => readWithin(within, 'exists', [key]) === 1,
      read: (name, ...words) => readWithin(within, name, words),
    });
  return {
    execute(request) {
      if (isWrite(request)) written.add(textOf(request.key));
      return askDeclared(within, request, command);
    },
    onReply(reply) {
      events?.push(...(eventsBy?.(reply) ?? []));
      return reply;
    },
  };
}

/**
 * Runs a read that no client requested. Returns undefined if it is refused, as for a key of another type; the client's
 * own command then reports why.
 * @param args The arguments, with keys in the store's form.
 */
export function readWithin(within: CommandsWithin, name: string, args: readonly Buffer[]): Reply | undefined {
  const { plan, handler } = within.table.get(name) ?? {};
  try {
    return plan
      ? execute(within, plan(args))
      : handler && driveHandler(handler(args, within), (part) => askDeclared(within, part));
  } catch (error) {
    if (error instanceof CommandError || error instanceof DcacheError) return undefined;
    throw error;
  }
}

function askDeclared(within: CommandsWithin, request: KeyRequest, command?: Command): KeyReply {
  if (command !== undefined && !isStorableKey(request.key) && mayCreateKeys(command)) checkKey(request.key);
  requireUsable(within, request.key);
  return executeOne(within, request);
}

function executeOne({ draft, onBytes, refusesLarge }: CommandsWithin, request: KeyRequest): KeyReply {
  // A script would keep the half of the command that came before: it is refused as a whole, at its end.
  if (request.type === 'change-hash' && refusesLarge) checkChange(request);
  const reply = draft.execute(request);
  onBytes?.(handledBytes(draft, request, reply), fieldsHandled(request, reply));
  return reply;
}

/** Refuses a change that would be too large to write, before much time is spent on it. */
function checkChange(request: Extract<KeyRequest, { readonly type: 'change-hash' }>): void {
  const bytes = requestBytes(request);
  const most = request.change.type === 'remove' ? LIMITS.maxHashChangeBytes : LIMITS.maxTransactionBytes;
  if (bytes > most)
    throw new DcacheError('VALUE_TOO_LARGE', `the change has ${bytes} bytes, at most ${most} are allowed`);
}

function fieldsHandled(request: KeyRequest, reply: KeyReply): number {
  if (request.type === 'change-hash')
    return request.change.type === 'set' ? request.change.fields.length : namesOf(request.change).length;
  if (request.type !== 'get' || request.hash === undefined || reply.type !== 'get') return 0;
  return request.hash.type === 'fields' ? request.hash.names.length : (reply.value?.length ?? 0) / USUAL_FIELD_BYTES;
}

function handledBytes(draft: TransactionOverlay, request: KeyRequest, reply: KeyReply): number {
  if (request.type === 'change-hash') return requestBytes(request);
  if (reply.type === 'append' || reply.type === 'overwrite') return reply.valueBytes;
  if (request.type !== 'get' || reply.type !== 'get') return 0;
  if (request.range === undefined) return reply.value?.length ?? 0;
  // For a part of a value all of it is looked at.
  const whole = draft.execute({ type: 'inspect', key: request.key });
  return whole.type === 'inspect' ? whole.valueBytes : 0;
}

function isThere({ draft }: CommandsWithin, key: Uint8Array): boolean {
  const found = draft.execute({ type: 'inspect', key });
  return found.type === 'inspect' && found.found;
}

/** Selects the database for the rest of the script. */
function select({ scope }: CommandsWithin, [index]: readonly Buffer[]): Reply {
  const database = index === undefined ? 0 : databaseNumber(index);
  if (database > 0 && scope?.isCluster !== false) {
    throw new CommandError(`ERR ${scope === undefined ? NOT_YET : 'SELECT is not allowed in cluster mode'}`);
  }
  if (scope !== undefined) scope.database = database;
  return OK;
}

/**
 * Checks that a key may be used. A key that a script builds must be in the same hash slot as its declared keys, and is
 * checked against its user's permissions.
 * @throws CommandError or KeyNeeded
 */
function requireUsable({ keys, scope }: CommandsWithin, key: Uint8Array): void {
  if (!isStorableKey(key)) return;
  if (scope !== undefined && mayUseKey(scope, nameOf(key)) && scope.isHere(key)) return;
  if (keys.has(textOf(key))) return;
  const name = Buffer.from(nameOf(key)).toString().slice(0, 200);
  if (scope === undefined) {
    throw new CommandError(
      `ERR the script uses the undeclared key '${name}': pass all keys after numkeys, as in EVAL script 1 ` +
        `${name}, and read them from KEYS`,
    );
  }
  if (!mayUseKey(scope, nameOf(key))) throw new CommandError(`NOPERM the user may not use the key "${name}"`);
  throw elsewhere(name, scope.isCluster);
}

function elsewhere(name: string, isCluster: boolean): CommandError {
  const problem = `CROSSSLOT the script uses the key '${name}', which is not in the hash slot of its declared keys`;
  return new CommandError(`${problem}: ${waysTogether(isCluster)}`);
}

function withoutKeys(within: CommandsWithin, name: string, args: readonly Buffer[]): Reply | undefined {
  const { nowMs } = within;
  switch (name) {
    case 'select':
      return select(within, args);
    case 'ping':
      return args[0] ?? { type: 'status', text: 'PONG' };
    case 'echo':
      return args[0] ?? null;
    case 'time':
      return [String(Math.floor(nowMs / 1000)), String((nowMs % 1000) * 1000)];
    default:
      return undefined;
  }
}
