/**
 * Executes commands on an overlay, at the node that owns their keys. It is the context of every handler that runs
 * there, for a lone command as for a transaction or a script, and also answers a few commands that have no keys.
 */
import { bytesEqual, EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { finished, type Paced } from '../../base/paced.js';
import { markProgress } from '../../base/progress.js';
import { mayUseKey } from '../../core/cluster/users/users.js';
import type { Collection } from '../../protocol/collection.js';
import { decodeAny } from '../../protocol/codecs/any-value.js';
import { nameOf } from '../../protocol/databases.js';
import type { AnswerTo, CollectionFields, Keyspace, OpenCollection, RequestOfType } from '../../core/store/keyspace.js';
import { namesOf } from '../../core/store/operations/change-hash.js';
import type { KeyListener, TransactionOverlay } from '../../core/store/overlay/transaction-overlay.js';
import type { KeyReply } from '../../protocol/replies.js';
import { checkKey, isStorableKey } from '../../protocol/request-checks.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import type { EventClass, KeyEvent, KeyRequest } from '../../protocol/requests.js';
import { eventsOf } from '../../core/store/watch/key-events.js';
import { countLookup, isHit, isLookup } from '../../service/reports/activity/lookups.js';
import { arg, type Command, CommandError, hasArity } from '../definition/command.js';
import { databaseNumber } from '../definition/database-number.js';
import { checkElementSizes } from '../definition/element-size.js';
import { failureReply } from '../definition/error-replies.js';
import type { ClientScope } from '../program/client-scope.js';
import { type ScriptScope, textOf } from '../program/program.js';
import type { KnownSubscribers, PublishedMessage } from '../program/published.js';
import { OK, type Reply } from '../resp/replies.js';
import { type CommandContext, isPaced } from '../spec/handler.js';
import { inDatabase, extractKeys } from '../spec/key-arguments.js';
import { mayCreateKeys } from '../spec/unstorable-keys.js';
import { unsupportedReason } from '../spec/unsupported-commands.js';
import type { DeclaredKeys } from './declared-keys.js';
import type { OnWrite } from './memory-claim.js';
import type { Meter } from './meter.js';
import type { ProgramLookups } from './program-lookups.js';

interface WiderScope extends Pick<ScriptScope, 'isCluster' | 'prefixes'> {
  /** The database for subsequent commands. A script may select another one. */
  database: number;
}

export interface ExecutorDeps {
  /** The commands by lower-case name. */
  readonly table: ReadonlyMap<string, Command>;
  readonly overlay: TransactionOverlay;
  readonly declared: DeclaredKeys;
  /** Set for a script that may also use undeclared keys. */
  readonly scope: WiderScope | undefined;
  /** Set for a staged program that may use the whole keyspace. */
  readonly client: ClientScope | undefined;
  readonly isReadOnly: boolean;
  /** Collects published messages for the caller to send on. Undefined if the caller cannot. */
  readonly published: PublishedMessage[] | undefined;
  readonly subscribers: KnownSubscribers | undefined;
  /** Collects keyspace events. Undefined if there are no subscribers. */
  readonly events: KeyEvent[] | undefined;
  readonly lookups: ProgramLookups;
  readonly onWrite: OnWrite;
  /** Called after each access to a key. It may throw to abort the program. */
  readonly onKeyUsed: (command: Command, key: Uint8Array) => void;
  readonly meter: Meter;
}

const TYPICAL_FIELD_BYTES = 32;

/** The commands that do not count as a use of their keys, as in Redis. */
const PROBES = new Set([
  'exists',
  'type',
  'type|probe',
  'ttl',
  'pttl',
  'expiretime',
  'pexpiretime',
  'object',
  'memory',
]);
const READ_ONLY = 'ERR Write commands are not allowed from read-only scripts.';

export class Executor implements CommandContext, Keyspace, KeyListener {
  readonly keyspace: Keyspace = this;
  readonly random: () => number;
  readonly nowMs: number;
  readonly expiredUpToMs: number;
  readonly indexesGroups = true;
  readonly canBeStaged = true;
  readonly overlay: TransactionOverlay;
  readonly events: KeyEvent[] | undefined;
  readonly isStaged: boolean = false;
  protected readonly deps: ExecutorDeps;
  /** The running command, and the bytes of the values that it has read. */
  private command: Command | undefined;
  private readBytes = 0;
  /** The index of the running command's first event, and the keys that it has deleted, in Latin-1. */
  private firstEvent = 0;
  private deleted: LargeMap<true> | undefined;

  constructor(deps: ExecutorDeps) {
    this.deps = deps;
    this.nowMs = Math.floor(deps.overlay.nowMs);
    this.expiredUpToMs = Math.floor(deps.overlay.expiredUpToMs);
    this.random = deps.overlay.remote?.random ?? Math.random;
    this.overlay = deps.overlay;
    this.events = deps.events;
  }

  readonly notify = (of: EventClass, name: string, key: Uint8Array): void => {
    this.events?.push({ of, name, key });
  };

  /** Emits `new` before the command's other events for the key, unless the command only replaces the key. */
  onCreated(key: Uint8Array): void {
    const { events } = this;
    if (events === undefined || this.deleted?.has(textOf(key)) === true) return;
    // A storing command emits its event before it writes.
    const last = events.length > this.firstEvent ? events.at(-1) : undefined;
    const isNotified = last !== undefined && bytesEqual(last.key, key);
    events.splice(events.length - (isNotified ? 1 : 0), 0, { of: 'n', name: 'new', key });
  }

  onDeleted(key: Uint8Array): void {
    if (this.events !== undefined) (this.deleted ??= new LargeMap()).set(textOf(key), true);
  }

  charge(bytes: number): void {
    this.deps.meter.onBytes(bytes, 0);
  }

  hold(bytes: number): void {
    this.deps.meter.onHeld?.(bytes);
  }

  get isPauseDue(): boolean {
    return this.deps.meter.isPauseDue === true;
  }

  onWholeRead(bytes: number): void {
    this.deps.meter.onWholeRead(bytes);
  }

  prepare(work: Paced<unknown>): void {
    finished(work);
  }

  onLargeElements(bytes: number): void {
    this.deps.meter.onLargeElements(bytes);
  }

  /**
   * Executes a command. A failure is returned as an error reply.
   * @param words The command's name and arguments.
   */
  execute(words: readonly Buffer[]): Reply {
    try {
      const result = this.begin(words);
      if (!isPaced(result)) return this.finishCommand(result);
      let next = result.next();
      for (; next.done !== true; next = result.next()) {
        markProgress();
        this.deps.meter.onPause?.();
      }
      return this.finishCommand(next.value);
    } catch (error) {
      return this.failed(error);
    }
  }

  /** Works like `execute`, but yields at the handler's pauses. */
  *executePaced(words: readonly Buffer[]): Paced<Reply> {
    try {
      const result = this.begin(words);
      return this.finishCommand(isPaced(result) ? yield* result : result);
    } catch (error) {
      return this.failed(error);
    }
  }

  ask<Type extends KeyRequest['type']>(request: RequestOfType<Type>): AnswerTo<Type> {
    this.requireUsable(request.key);
    const reply = this.overlay.execute(request);
    if (this.deps.lookups.takeAccess(request.key) && isLookup(request)) this.count(request.key, reply);
    if (this.command !== undefined) this.deps.onKeyUsed(this.command, request.key);
    this.deps.meter.onBytes(handledBytes(this.overlay, request, reply), fieldsHandled(this.overlay, request, reply));
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    if (this.command?.isDirect === true && this.events !== undefined) {
      for (const event of eventsOf(request, reply, this.expiredUpToMs))
        if (event.name !== 'expired' || this.deleted?.has(textOf(event.key)) === true) this.events.push(event);
    }
    // MGET may name one value many times.
    if (reply.type === 'get' && this.command?.isDirect === true && !this.isStaged)
      this.countRead(reply.value?.length ?? 0);
    // A request is answered in kind.
    return reply as AnswerTo<Type>;
  }

  open<Open extends OpenCollection>(key: Uint8Array, of: Collection, decode: (fields: CollectionFields) => Open): Open {
    this.requireUsable(key);
    if (this.deps.lookups.takeAccess(key)) this.count(key, this.overlay.execute({ type: 'inspect', key }));
    const opened = this.overlay.open(key, of, decode);
    if (this.command !== undefined) this.deps.onKeyUsed(this.command, key);
    return opened;
  }

  private count(key: Uint8Array, reply: KeyReply): void {
    const { lookups, scope, declared } = this.deps;
    countLookup(lookups, isHit(reply));
    if (scope !== undefined && isStorableKey(key) && !declared.has(key))
      lookups.onUndeclaredKey(this.overlay.seenOf(key));
  }

  private begin(words: readonly Buffer[]): Reply | Paced<Reply> {
    const command = this.commandOf(words);
    const { handler } = command;
    if (handler === undefined) return this.withoutKeys(command, words.slice(1));
    const args = inDatabase(this.deps.scope?.database ?? 0, command, words.slice(1));
    checkElementSizes(command, args);
    this.enter(command, args);
    // A command that is refused for one of its keys must not have written to another.
    if (command.isDirect === true && command.keys[1] < 0)
      for (const key of extractKeys(command, args)) this.requireUsable(key);
    return handler(this, args);
  }

  protected enter(command: Command, args: readonly Buffer[]): void {
    markProgress();
    this.deps.lookups.beginCommand(command, args);
    this.command = command;
    this.readBytes = 0;
    this.firstEvent = this.events?.length ?? 0;
    this.deleted = undefined;
    this.overlay.meter = this.deps.meter;
    this.overlay.listener = this;
    this.overlay.isProbing = PROBES.has(command.name);
  }

  protected finishCommand(reply: Reply): Reply {
    this.command = undefined;
    this.deps.lookups.endCommand(true);
    this.overlay.endCommand();
    this.deps.meter.onCommandEnd?.();
    return reply;
  }

  protected failed(error: unknown): Reply {
    // After a defect or a stack overflow the overlay may be half changed.
    if (!(error instanceof CommandError || error instanceof DcacheError)) throw error;
    if (this.deps.meter.refusesLarge && error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') throw error;
    this.command = undefined;
    this.deps.lookups.endCommand(false);
    this.overlay.endCommand();
    this.deps.meter.onCommandEnd?.();
    return failureReply(error, true);
  }

  /** @throws CommandError if the command is unknown, has the wrong arity or writes in a read-only script. */
  protected commandOf(words: readonly Buffer[]): Command {
    const { table, isReadOnly, onWrite } = this.deps;
    const name = textOf(words[0] ?? EMPTY_BYTES);
    const listed = table.get(name) ?? table.get(name.toLowerCase());
    const command = listed?.variantFor?.(words) ?? listed;
    if (command === undefined) {
      const reason = unsupportedReason(name.toLowerCase());
      const suffix = reason === undefined ? '' : `: ${name.toUpperCase()}; ${reason}`;
      throw new CommandError(`ERR Unknown Redis command called from script${suffix}`);
    }
    if (!hasArity(command, words.length)) {
      throw new CommandError('ERR Wrong number of args calling Redis command from script');
    }
    if (command.flags.includes('write')) {
      if (isReadOnly) throw new CommandError(READ_ONLY);
      onWrite(command, words);
    }
    return command;
  }

  private countRead(bytes: number): void {
    const max = LIMITS.maxScriptMemoryBytes;
    this.readBytes += bytes;
    // The size of a single value has been checked by the overlay.
    if (this.readBytes > Math.max(max, bytes))
      throw new DcacheError('VALUE_TOO_LARGE', `the values have more than ${max} bytes`);
  }

  /**
   * Checks that a key may be used. A key that a script builds is checked against its user's permissions.
   * @throws CommandError
   */
  protected requireUsable(key: Uint8Array): void {
    const {
      command,
      deps: { scope },
    } = this;
    if (!isStorableKey(key)) {
      if (command !== undefined && command.isDirect !== true && mayCreateKeys(command)) checkKey(key);
      return;
    }
    if (scope !== undefined && mayUseKey(scope, nameOf(key))) return;
    if (this.deps.declared.has(key)) return;
    const name = Buffer.from(nameOf(key)).toString().slice(0, 200);
    if (scope === undefined) {
      throw new CommandError(
        `ERR the script uses the undeclared key '${name}': pass all keys after numkeys, as in EVAL script 1 ` +
          `${name}, and read them from KEYS`,
      );
    }
    throw new CommandError(`NOPERM the user may not use the key "${name}"`);
  }

  protected withoutKeys({ name, onKeyspace }: Command, args: readonly Buffer[]): Reply | Paced<Reply> {
    if (onKeyspace !== undefined) throw new DcacheError('VALUE_TOO_LARGE', 'only a staged batch locks a database');
    const { nowMs } = this;
    switch (name) {
      case 'select':
        return this.select(arg(args, 0));
      case 'client|no-touch':
        this.overlay.isNoTouch = true;
        return OK;
      case 'ping':
        return args[0] ?? { type: 'status', text: 'PONG' };
      case 'echo':
        return args[0] ?? null;
      case 'time':
        return [String(Math.floor(nowMs / 1000)), String((nowMs % 1000) * 1000)];
      case 'publish':
      case 'spublish':
        return this.publish(name, args);
    }
    throw new CommandError('ERR This Redis command is not allowed from script');
  }

  /** Selects the database for the rest of the script. */
  private select(index: Buffer): Reply {
    const { scope } = this.deps;
    const database = databaseNumber(index);
    if (database > 0 && scope?.isCluster !== false) throw new CommandError('ERR SELECT is not allowed in cluster mode');
    if (scope !== undefined) scope.database = database;
    return OK;
  }

  /** Queues a message and replies with the number of its subscribers. */
  private publish(name: string, args: readonly Buffer[]): Reply {
    const { published, subscribers, isReadOnly } = this.deps;
    if (isReadOnly) throw new CommandError(READ_ONLY);
    if (published === undefined) throw new CommandError('ERR This Redis command is not allowed from script');
    const [isSharded, channel] = [name === 'spublish', arg(args, 0)];
    published.push({ isSharded, channel, data: arg(args, 1) });
    return subscribers?.receiversOf(isSharded, channel, (bytes) => this.charge(bytes)) ?? 0;
  }
}

function fieldsHandled(overlay: TransactionOverlay, request: KeyRequest, reply: KeyReply): number {
  if (request.type === 'change-hash')
    return request.change.type === 'set' ? request.change.fields.length : namesOf(request.change).length;
  if (request.type !== 'get' || request.hash === undefined || reply.type !== 'get') return 0;
  if (request.hash.type === 'fields') return request.hash.names.length;
  if (request.hash.type === 'any' && reply.value !== null && decodeAny(reply.value).of === undefined) return 0;
  const bytes = reply.value?.length ?? 0;
  if (bytes <= LIMITS.maxTransactionBytes) return bytes / TYPICAL_FIELD_BYTES;
  // Most of such a reply is large elements.
  const inspected = overlay.execute({ type: 'inspect', key: request.key });
  return Math.min(
    (inspected.type === 'inspect' && inspected.fieldCount) || 0,
    LIMITS.maxTransactionBytes / TYPICAL_FIELD_BYTES,
  );
}

function handledBytes(overlay: TransactionOverlay, request: KeyRequest, reply: KeyReply): number {
  if (request.type === 'change-hash')
    return (request.change.type === 'set' && request.change.distinctBytes) || requestBytes(request);
  if ((request.type === 'append' || request.type === 'overwrite') && reply.type === request.type)
    return overlay.costOfRange(request.key, request.value.length, true);
  if (request.type !== 'get' || reply.type !== 'get') return 0;
  if (request.range === undefined) return reply.value?.length ?? 0;
  return overlay.costOfRange(request.key, reply.value?.length ?? 0, false);
}
