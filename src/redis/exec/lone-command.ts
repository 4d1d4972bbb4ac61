/**
 * Executes one small command on one collection without an overlay. Its keyspace reads each field straight from the store,
 * and collects the changes as one write. A command that needs more is abandoned without any effect, and runs on the
 * overlay (executor.ts).
 */
import { MalformedBytes } from '../../base/byte-reader.js';
import { bytesEqual, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { Features } from '../../compat/features.js';
import type { Collection } from '../../store/collection.js';
import { ROOT_FIELD } from '../../store/hashes/bucket-tables.js';
import type { Field } from '../../store/hashes/fields.js';
import type { BranchMemo, CollectionFields, Keyspace, OpenCollection } from '../../store/keyspace.js';
import type { ReadKey } from '../../store/overlay/overlay-key.js';
import type { FieldReader, HashChange, KeyEvent, Script } from '../../store/requests.js';
import { KeyNeeded, type LoneResult } from '../../store/scripts.js';
import { ROOT_NAME } from '../../types/tree-root.js';
import { type Protocol, type Reply, writtenReply } from '../resp/replies.js';
import { decodeProgram, encodeCommands, isCommandList, type WatchedKey } from '../scripts/program.js';
import type { BranchCache } from './branch-cache.js';
import { type Command, hasArity } from './command.js';
import { type CommandContext, isPaced } from './handler.js';

/** The limits of a small command. They keep it far below those of a transaction. */
const MOST_BYTES = 128 * 1024;
const MOST_ELEMENTS = 1_000;
/** The overhead counted for a command and for each of its arguments. */
const WORD_BYTES = 8;

const NOT_WATCHED: readonly WatchedKey[] = [];

/** A command as a program. It is encoded only if it has to leave this node or to run on an overlay. */
export class LoneCommand implements Script {
  readonly command: Command;
  readonly args: readonly Buffer[];
  readonly protocol: Protocol;
  readonly readsOnly: boolean;
  readonly bytes: number;
  private encoded: Uint8Array | undefined;

  constructor(command: Command, args: readonly Buffer[], protocol: Protocol) {
    this.command = command;
    this.args = args;
    this.protocol = protocol;
    this.readsOnly = !command.flags.includes('write');
    let bytes = command.name.length + 8 * WORD_BYTES;
    for (const { length } of args) bytes += length + WORD_BYTES;
    this.bytes = bytes;
  }

  get program(): Uint8Array {
    const { command, args, protocol } = this;
    return (this.encoded ??= encodeCommands({
      watched: NOT_WATCHED,
      commands: [[fromLatin1(command.name), ...args]],
      protocol,
    }));
  }
}

/** Decodes a program that is a single unconditional command. Returns undefined for any other, and for a malformed one. */
export function loneCommandIn(
  table: ReadonlyMap<string, Command>,
  { program, readsOnly }: Script,
): LoneCommand | undefined {
  if (!isCommandList(program) || program.length > MOST_BYTES) return undefined;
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
  const call = new LoneCommand(command, args, list.protocol);
  return call.readsOnly === readsOnly ? call : undefined;
}

export interface LoneSetting {
  readonly nowMs: number;
  readonly features: Features;
  readonly wantsEvents: boolean;
  /** It is given only for a read-only command. */
  readonly branchCache?: BranchCache | undefined;
}

/**
 * Returns undefined if the command must run on an overlay.
 * @throws KeyNeeded
 */
export function executeLone(
  { command, args, protocol, bytes }: LoneCommand,
  key: Uint8Array,
  read: ReadKey,
  setting: LoneSetting,
): LoneResult | undefined {
  const { handler } = command;
  if (handler === undefined || command.isDirect === true || bytes > MOST_BYTES) return undefined;
  const context = new LoneContext(key, read, setting);
  let reply: Reply;
  try {
    const result = handler(context, args);
    const step = isPaced(result) ? result.next() : undefined;
    if (step !== undefined && step.done !== true) return undefined;
    reply = step === undefined ? (result as Reply) : step.value;
  } catch (error) {
    // The overlay words every error, and logs any defect.
    if (error instanceof KeyNeeded) throw error;
    return undefined;
  }
  const encodedReply = writtenReply(reply, protocol);
  if (encodedReply.length > LIMITS.largeValueBytes) return undefined;
  return { encodedReply, write: context.write, events: context.events };
}

/** It is thrown often enough that a stack trace would cost more than the command. */
const NEEDS_OVERLAY = new Error('the command needs an overlay');

const QUOTA: CommandContext['quota'] = {
  grant(wanted) {
    if (wanted > MOST_ELEMENTS) throw NEEDS_OVERLAY;
    return wanted;
  },
};

const ignoreEvent: CommandContext['notify'] = () => undefined;

/** Up to this many changes are searched linearly. */
const FEW_CHANGES = 32;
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

class LoneContext implements CommandContext, Keyspace, CollectionFields {
  readonly keyspace: Keyspace = this;
  readonly random = Math.random;
  readonly quota = QUOTA;
  readonly key: Uint8Array;
  readonly nowMs: number;
  readonly indexesGroups: boolean;
  readonly allowsCompactTrees: boolean;
  readonly allowsLargeElements: boolean;
  readonly notify: CommandContext['notify'];
  readonly events: KeyEvent[] | undefined;
  /** The saved changes. */
  write: LoneResult['write'];
  branches: BranchMemo | undefined;
  private readonly branchCache: BranchCache | undefined;
  private readonly read: ReadKey;
  private of: Collection | undefined;
  /** Undefined if the key does not exist. */
  private reader: FieldReader | undefined;
  /** The changed fields and their values, with undefined for a removed one. */
  private readonly names: string[] = [];
  private readonly values: (Uint8Array | undefined)[] = [];
  private bytes = 0;

  constructor(key: Uint8Array, read: ReadKey, { nowMs, features, wantsEvents, branchCache }: LoneSetting) {
    this.branchCache = branchCache;
    this.key = key;
    this.read = read;
    this.nowMs = Math.floor(nowMs);
    this.indexesGroups = features.consumerIndexes;
    this.allowsCompactTrees = features.compactTrees;
    this.allowsLargeElements = features.largeElements;
    const events: KeyEvent[] | undefined = wantsEvents ? [] : undefined;
    this.events = events;
    this.notify =
      events === undefined ? ignoreEvent : (of, name, changed) => void events.push({ of, name, key: changed });
  }

  ask(): never {
    throw NEEDS_OVERLAY;
  }

  open<Open extends OpenCollection>(key: Uint8Array, of: Collection, decode: (fields: CollectionFields) => Open): Open {
    if (this.of !== undefined || (key !== this.key && !bytesEqual(key, this.key))) throw NEEDS_OVERLAY;
    const found = this.read({ type: 'inspect', key, opens: true });
    if (found.type !== 'inspect' || (found.found && found.of !== of)) throw NEEDS_OVERLAY;
    this.of = of;
    this.reader = found.reader;
    if (found.valueBytes > BRANCHING_BYTES) this.branches = this.branchCache?.memoFor(this.read, key, found.version);
    return decode(this);
  }

  get(name: string): Uint8Array | undefined {
    const index = this.names.length === 0 ? -1 : this.names.indexOf(name);
    if (index >= 0) return this.values[index];
    const value = this.reader === undefined ? null : this.reader.field(borrowedBytesOf(name));
    if (value === undefined) throw NEEDS_OVERLAY;
    this.count(value?.length ?? 0);
    return value ?? undefined;
  }

  set(name: string, value: Uint8Array | undefined): void {
    const { names, values } = this;
    const index = names.indexOf(name);
    if (index < 0 && names.push(name) > FEW_CHANGES) throw NEEDS_OVERLAY;
    values[index < 0 ? values.length : index] = value;
    this.count(name.length + (value?.length ?? 0));
  }

  delete(name: string): void {
    this.set(name, undefined);
  }

  save(): void {
    const { key, of, values } = this;
    const fields: Field[] = [];
    const names: Uint8Array[] = [];
    let index = 0;
    for (const text of this.names) {
      const name = text === ROOT_FIELD ? ROOT_NAME : fromLatin1(text);
      const value = values[index++];
      if (value === undefined) names.push(name);
      else fields.push({ name, value });
    }
    if (of === undefined || fields.length + (this.reader === undefined ? 0 : names.length) === 0) return;
    if (this.reader === undefined && this.write === undefined) this.notify('n', 'new', key);
    const change: HashChange =
      this.reader === undefined ? { type: 'set', fields, of } : { type: 'edit', fields, names, of };
    this.write = { type: 'change-hash', key, change };
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    if (this.bytes > MOST_BYTES) throw NEEDS_OVERLAY;
  }
}
