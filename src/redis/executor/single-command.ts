/**
 * Executes a small command on one collection, bitmap or HyperLogLog, or a batch of them, without an overlay. Its keyspace
 * reads straight from the store, and collects the changes as one write. If a command needs more, all are abandoned
 * without any effect, and run on the overlay (executor.ts).
 */
import { MalformedBytes } from '../../base/byte-reader.js';
import { bytesEqual, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import type { Collection } from '../../protocol/collection.js';
import { ROOT_FIELD } from '../../core/store/collections/bucket-tables.js';
import type { Field } from '../../protocol/fields.js';
import type {
  AnswerTo,
  BranchMemo,
  CollectionFields,
  Keyspace,
  OpenCollection,
  RequestOfType,
} from '../../core/store/keyspace.js';
import type { ReadKey } from '../../core/store/overlay/overlay-key.js';
import type { FieldReader } from '../../protocol/replies.js';
import type { KeyEvent, KeyRequest, Script } from '../../protocol/requests.js';
import { KeyNeeded, type SingleCommandResult } from '../../core/store/scripts.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import { ROOT_NAME } from '../../core/types/tree-root.js';
import { countLookup, countLookups } from '../../service/reports/activity/lookups.js';
import { type Command, hasArity } from '../definition/command.js';
import { withLookups } from '../program/lookup-report.js';
import { encodeBatchResults, LazyBatch } from '../program/program-batch.js';
import {
  type CommandList,
  decodeProgram,
  encodeReplies,
  isCommandList,
  type WatchedKey,
  LazyProgram,
} from '../program/program.js';
import { onlyPushes, withWokenKeys } from '../program/woken-keys.js';
import { toEncodedReply } from '../resp/encode-reply.js';
import type { Protocol, Reply } from '../resp/replies.js';
import { type CommandContext, isPaced } from '../spec/handler.js';
import type { BranchCache } from './branch-cache.js';
import { LiveFields } from './live-fields.js';
import { ProgramLookups } from './program-lookups.js';
import { SmallString } from './small-string.js';

/** The limits of a small command. They keep it far below those of a transaction. */
const MAX_BYTES = 128 * 1024;
/** The overhead counted for a command and for each of its arguments. */
const ARG_OVERHEAD_BYTES = 8;

const NOT_WATCHED: readonly WatchedKey[] = [];

/** A command as a program. */
export class SingleCommand extends LazyProgram {
  readonly command: Command;
  readonly args: readonly Buffer[];
  readonly protocol: Protocol;
  readonly readsOnly: boolean;
  readonly bytes: number;

  constructor(command: Command, args: readonly Buffer[], protocol: Protocol) {
    super();
    this.command = command;
    this.args = args;
    this.protocol = protocol;
    this.readsOnly = !command.flags.includes('write');
    let bytes = command.name.length + 8 * ARG_OVERHEAD_BYTES;
    for (const { length } of args) bytes += length + ARG_OVERHEAD_BYTES;
    this.bytes = bytes;
  }

  get decoded(): CommandList<Buffer> {
    const { command, args, protocol } = this;
    return { watched: NOT_WATCHED, commands: [[nameOf(command), ...args]], protocol };
  }
}

const COMMAND_NAMES = new Map<string, Buffer>();

function nameOf({ name }: Command): Buffer {
  let bytes = COMMAND_NAMES.get(name);
  if (bytes === undefined) COMMAND_NAMES.set(name, (bytes = Buffer.alloc(name.length, name)));
  return bytes;
}

/** Returns the commands of a program that has only plain commands on its first key. */
function commandsOf(script: Script, table: ReadonlyMap<string, Command>): readonly SingleCommand[] | undefined {
  if (script instanceof LazyBatch) {
    const commands = script.programs.map((each) => (each.indexes[0] === 0 ? each.script : undefined));
    return commands.every((each) => each instanceof SingleCommand) ? commands : undefined;
  }
  const only = script instanceof LazyProgram ? script : decodeSingleCommand(table, script);
  return only instanceof SingleCommand && only.bytes <= MAX_BYTES ? [only] : undefined;
}

/** Decodes a program that is a single unconditional command. Returns undefined for any other, and for a malformed one. */
function decodeSingleCommand(
  table: ReadonlyMap<string, Command>,
  { program, readsOnly }: Script,
): SingleCommand | undefined {
  if (!isCommandList(program) || program.length > MAX_BYTES) return undefined;
  let list: ReturnType<typeof decodeProgram>;
  try {
    list = decodeProgram(program);
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
  if (!('commands' in list) || list.commands.length !== 1 || list.watched.length > 0 || list.yields !== undefined)
    return undefined;
  const [name, ...args] = list.commands[0] ?? [];
  const command = name && table.get(toLatin1(name));
  if (command === undefined || !hasArity(command, 1 + args.length)) return undefined;
  const call = new SingleCommand(command, args, list.protocol);
  return call.readsOnly === readsOnly ? call : undefined;
}

export interface SingleCommandDeps {
  /** The commands by lower-case name. */
  readonly table: ReadonlyMap<string, Command>;
  readonly nowMs: number;
  readonly wantsEvents: boolean;
  readonly watch?: Pick<KeyWatch, 'consumersOf' | 'reservedMs'> | undefined;
  /** It is given only for a read-only command. */
  readonly branchCache?: BranchCache | undefined;
}

/**
 * Returns undefined if the program must run on an overlay.
 * @throws KeyNeeded
 */
export function executeSingle(
  script: Script,
  key: Uint8Array,
  read: ReadKey,
  setting: SingleCommandDeps,
): SingleCommandResult | undefined {
  const calls = commandsOf(script, setting.table);
  if (calls === undefined || (script.bytes ?? 0) > MAX_BYTES) return undefined;
  // An abandoned attempt costs an exception, and no other command on a hash or set would succeed.
  if (calls.some(isOnFields) && !(calls.length === 1 && calls.every(isOnFieldTtls))) return undefined;
  const { watch } = setting;
  const hasConsumers = watch !== undefined && watch.consumersOf(key) > 0;
  if (hasConsumers && mayNeedToWait(calls, watch.reservedMs(key) !== undefined)) return undefined;
  const context = new SingleKeyContext(key, read, setting);
  let reply: Uint8Array;
  try {
    reply =
      script instanceof LazyBatch
        ? encodeBatchResults(calls.map((each) => context.execute(each)))
        : context.execute(calls[0]!);
  } catch (error) {
    // The overlay formats every error, and logs any defect.
    if (error instanceof KeyNeeded) throw error;
    return undefined;
  }
  // A command that was not encoded is answered without the envelope of a list, which `decodeReplies` allows.
  const listed = script.bytes === undefined ? encodeReplies([reply]) : reply;
  const { write, events, lookups } = context;
  const result = withLookups(listed, lookups);
  const wakes = hasConsumers && write?.type === 'change-hash' && calls.some(isPush);
  return { encodedReply: wakes ? withWokenKeys(result, [key]) : result, write, events };
}

/** Returns whether a command could see elements that belong to blocked clients (I56), which the overlay decides. */
function mayNeedToWait(calls: readonly SingleCommand[], isReserved: boolean): boolean {
  if (calls.every(({ command }) => onlyPushes(command) || command.flags.includes('blocking'))) return false;
  return isReserved || calls.some(isPush);
}

function isOnFields({ command: { group } }: SingleCommand): boolean {
  return group === 'hash' || group === 'set';
}

function isOnFieldTtls({ command: { name, usage }, args }: SingleCommand): boolean {
  return usage.includes('FIELDS numfields') && name !== 'hgetdel' && args.length <= THRESHOLDS.singleCommandChanges;
}

function isPush({ command: { group, flags } }: SingleCommand): boolean {
  return group !== 'stream' && group !== 'hash' && flags.includes('denyoom');
}

/** It is thrown often enough that a stack trace would cost more than the command. */
const NEEDS_OVERLAY = new Error('the command needs an overlay');

function checkCount(count: number): void {
  if (count > THRESHOLDS.singleCommandElements) throw NEEDS_OVERLAY;
}

const ignoreEvent: CommandContext['notify'] = () => undefined;

/** A smaller collection has no branches below its root. */
const BRANCHING_BYTES = 4 * 1024;

/** One scratch array for each usual length of a field name. */
const NAMES = Array.from({ length: 48 }, (_, length) => new Uint8Array(length));

/** Works like `fromLatin1`, but the result is valid only until the next call. */
function borrowedBytesOf(name: string): Uint8Array {
  const bytes = NAMES[name.length];
  if (bytes === undefined) return fromLatin1(name);
  for (let i = 0; i < bytes.length; i++) bytes[i] = name.charCodeAt(i);
  return bytes;
}

class SingleKeyContext implements CommandContext, Keyspace, CollectionFields {
  readonly keyspace: Keyspace = this;
  readonly random = Math.random;
  readonly checkCount = checkCount;
  readonly canBeStaged = false;
  readonly key: Uint8Array;
  readonly nowMs: number;
  readonly indexesGroups = true;
  readonly allowsCompactTrees = true;
  readonly allowsLargeElements = true;
  readonly notify: CommandContext['notify'];
  readonly events: KeyEvent[] | undefined;
  readonly lookups = new ProgramLookups();
  branches: BranchMemo | undefined;
  private readonly branchCache: BranchCache | undefined;
  private readonly read: ReadKey;
  /** The key is used either through requests or as an open collection. Only the overlay emits all events of requests. */
  private asked: SmallString | LiveFields | undefined;
  private call: SingleCommand | undefined;
  private of: Collection | undefined;
  /** Undefined if the key does not exist. */
  private reader: FieldReader | undefined;
  /** The changed root, with null for a removed one. Most pushes and pops change nothing else, and so need no Map. */
  private root: Uint8Array | null | undefined;
  /** The other changed fields and their values, with undefined for a removed one. */
  private changes: Map<string, Uint8Array | undefined> | undefined;
  /** What the previous command has decoded, and whether the running one has opened the collection. */
  private opened: OpenCollection | undefined;
  private isOpen = false;
  private hasUnsaved = false;
  private hasSaved = false;
  /** Whether an earlier command may have deleted the key, so that a write would have to drop its expiry time. */
  private wasEmptied = false;
  private replyBytes = 0;
  private bytes = 0;

  constructor(key: Uint8Array, read: ReadKey, { nowMs, wantsEvents, branchCache }: SingleCommandDeps) {
    this.branchCache = branchCache;
    this.key = key;
    this.read = read;
    this.nowMs = Math.floor(nowMs);
    const events: KeyEvent[] | undefined = wantsEvents ? [] : undefined;
    this.events = events;
    this.notify =
      events === undefined ? ignoreEvent : (of, name, changed) => void events.push({ of, name, key: changed });
  }

  /** A command that sets an earlier expiry time needs an overlay. */
  get expiredUpToMs(): number {
    return this.nowMs;
  }

  /** Returns the encoded reply. */
  execute(call: SingleCommand): Uint8Array {
    const { args, protocol } = call;
    const { handler, isDirect } = call.command;
    if (handler === undefined || isDirect === true) throw NEEDS_OVERLAY;
    this.isOpen = false;
    this.call = call;
    this.wasEmptied = this.root === null;
    this.lookups.beginCommand(call.command, args);
    const result = handler(this, args);
    const step = isPaced(result) ? result.next() : undefined;
    if (this.hasUnsaved || (step !== undefined && step.done !== true)) throw NEEDS_OVERLAY;
    this.lookups.endCommand(true);
    const encoded = toEncodedReply(step === undefined ? (result as Reply) : step.value, protocol);
    this.replyBytes += encoded.length;
    if (this.replyBytes > LIMITS.largeValueBytes) throw NEEDS_OVERLAY;
    return encoded;
  }

  ask<Type extends KeyRequest['type']>(request: RequestOfType<Type>): AnswerTo<Type> {
    if ((this.of ?? this.events) !== undefined || !bytesEqual(request.key, this.key)) throw NEEDS_OVERLAY;
    const answer = (this.asked = this.tryRead())?.answer(request);
    if (answer === undefined) throw NEEDS_OVERLAY;
    if (this.lookups.takeAccess(request.key)) countLookups(this.lookups, request, answer);
    if (this.asked instanceof SmallString) this.charge(this.asked.costBytes);
    // A request is answered in kind.
    return answer as AnswerTo<Type>;
  }

  private tryRead(): SmallString | LiveFields | undefined {
    const { asked, call, read, key } = this;
    const group = call?.command.group;
    if (group === 'hash') return asked ?? LiveFields.tryRead(read, key, this.nowMs, (bytes) => this.count(bytes));
    if (group === 'json') return asked ?? SmallString.tryRead(read, key, false, group);
    if (group !== 'bitmap' && group !== 'hyperloglog') return undefined;
    return asked ?? SmallString.tryRead(read, key, call?.readsOnly === true);
  }

  /** The bytes of a string are handled in bulk, and so cost less than those of fields. */
  charge(bytes: number): void {
    if (this.asked !== undefined) this.count(bytes / 8);
  }

  open<Open extends OpenCollection>(key: Uint8Array, of: Collection, decode: (fields: CollectionFields) => Open): Open {
    if (this.isOpen || this.asked !== undefined || (key !== this.key && !bytesEqual(key, this.key)))
      throw NEEDS_OVERLAY;
    if (this.of === undefined) this.lookUp(of);
    else if (this.of !== of) throw NEEDS_OVERLAY;
    this.isOpen = true;
    if (this.lookups.takeAccess(key)) countLookup(this.lookups, this.exists);
    // A collection keeps its kind, so the same function has decoded it.
    return this.opened?.isReusable === true ? (this.opened as Open) : (this.opened = decode(this));
  }

  /** Whether the collection exists after the earlier commands of the batch. */
  private get exists(): boolean {
    return this.root === undefined ? this.reader !== undefined : this.root !== null;
  }

  private lookUp(of: Collection): void {
    const { key } = this;
    const found = this.read({ type: 'inspect', key, opens: true });
    if (found.type !== 'inspect' || (found.found && found.of !== of)) throw NEEDS_OVERLAY;
    // Only an overlay shows WATCH that a batch has created the key and emptied it again (I180 b).
    if (found.absence !== undefined) throw NEEDS_OVERLAY;
    this.of = of;
    this.reader = found.reader;
    if (found.valueBytes > BRANCHING_BYTES) this.branches = this.branchCache?.memoFor(this.read, key, found.version);
  }

  get(name: string): Uint8Array | undefined {
    if (this.root !== undefined && name === ROOT_FIELD) return this.root ?? undefined;
    if (this.changes?.has(name) === true) return this.changes.get(name);
    const value = this.reader === undefined ? null : this.reader.field(borrowedBytesOf(name));
    if (value === undefined) throw NEEDS_OVERLAY;
    this.count(value?.length ?? 0);
    return value ?? undefined;
  }

  set(name: string, value: Uint8Array | undefined): void {
    if (this.wasEmptied) throw NEEDS_OVERLAY;
    if (name === ROOT_FIELD) this.root = value ?? null;
    else if ((this.changes ??= new Map()).set(name, value).size > THRESHOLDS.singleCommandChanges) throw NEEDS_OVERLAY;
    this.hasUnsaved = true;
    this.count(name.length + (value?.length ?? 0));
  }

  delete(name: string): void {
    this.set(name, undefined);
  }

  save(): void {
    if (!this.hasUnsaved) return;
    if (!this.hasSaved && this.reader === undefined && this.write !== undefined) this.notify('n', 'new', this.key);
    this.hasUnsaved = false;
    this.hasSaved = true;
  }

  get write(): SingleCommandResult['write'] {
    const { key, of, root, changes } = this;
    if (of === undefined || (changes === undefined && root === undefined)) return this.asked?.write;
    const fields: Field[] = [];
    const names: Uint8Array[] = [];
    changes?.forEach((value, text) => {
      if (value === undefined) names.push(fromLatin1(text));
      else fields.push({ name: fromLatin1(text), value });
    });
    if (root === null) names.push(ROOT_NAME);
    else if (root !== undefined) fields.push({ name: ROOT_NAME, value: root });
    if (this.reader !== undefined) return { type: 'change-hash', key, change: { type: 'edit', fields, names, of } };
    return fields.length === 0 ? undefined : { type: 'change-hash', key, change: { type: 'set', fields, of } };
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    if (this.bytes > MAX_BYTES) throw NEEDS_OVERLAY;
  }
}
