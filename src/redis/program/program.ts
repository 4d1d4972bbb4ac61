/**
 * Encodes a program, which is sent to the node that owns its keys and runs there atomically. It is either a script, or
 * the commands of a transaction of which some depend on what they read. A program holds everything except the keys.
 */
import { ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { bytesEqual, ByteSlab, EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { forEachPaced, ITEMS_PER_SLICE, mapPaced, type Paced } from '../../base/paced.js';
import { type PendingBytes, pendingLists, writeRawPaced } from '../../base/paced-bytes.js';
import type { Script, SeenKey } from '../../protocol/requests.js';
import type { Protocol } from '../resp/replies.js';

export interface Program {
  readonly text: Uint8Array;
  readonly args: readonly Uint8Array[];
  /** The client's protocol version. */
  readonly protocol: Protocol;
  /** Whether the requesting node will send on the messages that the script publishes. */
  readonly mayPublish?: boolean;
  /** Without a scope, a script can use only its declared keys, in database 0. */
  readonly scope?: ScriptScope | undefined;
}

/**
 * Describes what a script may use besides its declared keys: other keys that have one of these prefixes, if any are given.
 */
export interface ScriptScope {
  /** The client's database. */
  readonly database: number;
  /** Whether the client uses the Redis Cluster port, which has only database 0. */
  readonly isCluster: boolean;
  /** The number of declared keys. Any further key sent with them only determines where the script runs. */
  readonly declared: number;
  readonly prefixes: readonly Uint8Array[];
  /** Declared keys that are empty or too long to be sent as keys; `declared` does not count them. */
  readonly unstorable?: readonly UnstorableKey[] | undefined;
}

export interface UnstorableKey {
  /** The key's 0-based position in KEYS. */
  readonly index: number;
  readonly name: Uint8Array;
}

/** A program that is encoded only if it has to leave this node, or to run in time slices. */
export abstract class LazyProgram implements Script {
  abstract readonly decoded: Program | CommandList<Buffer>;
  abstract readonly readsOnly: boolean;
  abstract readonly bytes: number;
  private encoded: Uint8Array | undefined;

  get program(): Uint8Array {
    if (this.encoded !== undefined) return this.encoded;
    const { decoded } = this;
    return (this.encoded = 'commands' in decoded ? encodeCommands(decoded) : encodeProgram(decoded));
  }
}

/** An upper bound on the tag, the database and the counts of a script. */
const ENVELOPE_BYTES = 24;

export class LazyScript extends LazyProgram {
  readonly decoded: Program;
  readonly readsOnly: boolean;
  /** At least the encoded size. */
  readonly bytes: number;

  constructor(decoded: Program, readsOnly: boolean) {
    super();
    const { text, args, scope } = decoded;
    this.decoded = decoded;
    this.readsOnly = readsOnly;
    this.bytes =
      scope?.unstorable === undefined
        ? ENVELOPE_BYTES + text.length + stringsBytes(args) + (scope === undefined ? 0 : stringsBytes(scope.prefixes))
        : this.program.length;
  }
}

function stringsBytes(strings: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const { length } of strings) bytes += length + (length < 0x80 ? 1 : length < 0x4000 ? 2 : 5);
  return bytes;
}

export function encodeProgram(program: Program): Uint8Array {
  return encoded(program, program.mayPublish === true ? PUBLISHES_TAG : 0);
}

function encoded({ text, args, protocol, scope }: Omit<Program, 'mayPublish'>, tag: number): Uint8Array {
  const writer = scratch;
  writer.clear();
  const extras = scope?.unstorable ? UNSTORABLE_TAG : 0;
  writer.uint8(tag + protocol + (scope === undefined ? 0 : SCOPE_TAG + extras));
  if (scope !== undefined) {
    const { database, isCluster, declared, prefixes } = scope;
    writer
      .uint8(isCluster ? CLUSTER : database)
      .varint(declared)
      .varint(prefixes.length);
    for (const prefix of prefixes) writer.lengthAndBytes(prefix);
    if (scope.unstorable !== undefined) writer.varint(scope.unstorable.length);
    for (const { index, name } of scope.unstorable ?? []) writer.varint(index).lengthAndBytes(name);
  }
  writer.lengthAndBytes(text).varint(args.length);
  for (const arg of args) writer.lengthAndBytes(arg);
  return takeScratch();
}

export interface WatchedKey extends SeenKey {
  /**
   * The content stamp of a stream (types/stream.ts), which is compared instead of the version. For a missing key, it is
   * the absence in decimal digits (I180).
   */
  readonly stamp?: Uint8Array;
}

export interface CommandList<Word = Uint8Array> {
  /** Nothing is applied unless these keys are unchanged. */
  readonly watched: readonly WatchedKey[];
  /** Nothing is applied if the elements of these keys are needed by clients blocked on them. */
  readonly yields?: readonly Uint8Array[] | undefined;
  /** The commands, each starting with its name. Entries may also be scripts (`listedScript`). */
  readonly commands: readonly (readonly Word[])[];
  /** The client's protocol version. */
  readonly protocol: Protocol;
}

/** The flags that are added to the protocol version in the first byte. */
const UNSTORABLE_TAG = 4;
const RETIRED_TAG = 8;
const LIST_TAG = 16;
const PUBLISHES_TAG = 32;
const SCOPE_TAG = 64;
/** Stands for a Redis Cluster client in place of a database number. */
const CLUSTER = 255;
/** Takes the place of a script's source in a command list. Receivers ignore it. */
const LIST_TEXT = fromLatin1('#!upgrade-all-nodes-first\n');

/** Programs and their results are short-lived, so they are assembled in one buffer and copied to a slab. */
const SLAB = new ByteSlab();
const SCRATCH_BYTES = 16 * 1024;
let scratch = new ByteWriter(SCRATCH_BYTES);

function takeScratch(): Uint8Array {
  if (scratch.length <= SCRATCH_BYTES) return scratch.moveTo(SLAB.take(scratch.length), 0);
  const bytes = scratch.finishView();
  scratch = new ByteWriter(SCRATCH_BYTES);
  return bytes;
}

export function encodeCommands({ watched, yields = [], commands, protocol }: CommandList): Uint8Array {
  const writer = scratch;
  writer.clear();
  writer.varint(watched.length);
  for (const seen of watched) writeKeyState(writer, seen);
  writer.varint(commands.length);
  for (const words of commands) {
    writer.varint(words.length);
    for (const word of words) writer.lengthAndBytes(word);
  }
  if (watched.some(({ stamp }) => stamp !== undefined)) {
    for (const { stamp = EMPTY_BYTES } of watched) writer.lengthAndBytes(stamp);
  }
  return encoded({ text: LIST_TEXT, args: [takeScratch(), ...yields], protocol }, LIST_TAG);
}

function writeKeyState(writer: ByteWriter, { key, version, expiresAtMs }: SeenKey): void {
  writer
    .lengthAndBytes(key)
    .varint(version)
    .varint(expiresAtMs === null ? 0 : expiresAtMs + 1);
}

/** Works like `encodeCommands` for a list of any size, and copies each argument only once. */
export function* pendingCommands({ watched, yields = [], commands, protocol }: CommandList): Paced<PendingBytes> {
  const before = new ByteWriter().varint(watched.length);
  yield* forEachPaced(watched, (seen) => writeKeyState(before, seen));
  before.varint(commands.length);
  const words = yield* pendingLists(commands);
  const after = new ByteWriter();
  if (watched.some(({ stamp }) => stamp !== undefined))
    yield* forEachPaced(watched, ({ stamp = EMPTY_BYTES }) => after.lengthAndBytes(stamp));
  const head = new ByteWriter().uint8(LIST_TAG + protocol).lengthAndBytes(LIST_TEXT);
  head.varint(1 + yields.length).varint(before.length + words.length + after.length);
  yield* forEachPaced(yields, (key) => after.lengthAndBytes(key));
  return {
    length: head.length + before.length + words.length + after.length,
    *writeTo(writer) {
      yield* writeRawPaced(writer.raw(head.written()), before.written());
      yield* words.writeTo(writer);
      yield* writeRawPaced(writer, after.written());
    },
  };
}

/**
 * Encodes a script as an entry of a command list: an empty name, whether it only reads, its program and its declared
 * keys.
 */
export function listedScript({ program, readsOnly }: Script, keys: readonly Uint8Array[]): readonly Uint8Array[] {
  return [EMPTY_BYTES, Uint8Array.of(Number(readsOnly)), program, ...keys];
}

/** Reverses `listedScript`. Returns undefined for a plain command. */
export function decodeListedScript(
  words: readonly Uint8Array[],
): { readonly script: Script; readonly keys: readonly Uint8Array[] } | undefined {
  const [name, flag, program] = words;
  if (name?.length !== 0 || program === undefined) return undefined;
  return { script: { program, readsOnly: flag?.[0] === 1 }, keys: words.slice(3) };
}

/** Returns whether the bytes are a list of commands, without the prefix of a batch. */
export function isCommandList(program: Uint8Array): boolean {
  return program[0] === LIST_TAG + 2 || program[0] === LIST_TAG + 3;
}

/**
 * Decodes a program into views of `bytes`.
 * @throws MalformedBytes
 */
export function decodeProgram(bytes: Uint8Array): Program | CommandList<Buffer> {
  const program = decodeEnvelope(bytes, decodeStrings);
  if (!hasListTag(bytes)) return program;
  const { args, protocol } = program;
  const list = new ByteReader(args[0] ?? EMPTY_BYTES);
  const seen = readList(list, readKeyState);
  const commands = readList(list, () => readList(list, readArg));
  const watched = list.remaining === 0 ? seen : seen.map((each) => withStamp(each, list.lengthAndBytes()));
  list.end();
  return { watched, commands, protocol, yields: args.length > 1 ? args.slice(1) : undefined };
}

/** A command list whose commands stay encoded, because a million decoded ones would take hundreds of megabytes. */
export interface EncodedList extends Omit<CommandList, 'commands'> {
  readonly count: number;
  /** Returns a reader for `readCommand`. */
  open(): ByteReader;
}

const SKIPPED_PER_PAUSE = 16 * ITEMS_PER_SLICE;

/** Works like `decodeProgram`, for a program of any size. */
export function* decodeProgramPaced(bytes: Uint8Array): Paced<Program | EncodedList> {
  const deferred: Paced<unknown>[] = [];
  const program = decodeEnvelope(bytes, (reader) => {
    const strings: Uint8Array[] = [];
    deferred.push(readListPaced(reader.fork(), readBytes, strings));
    skipStrings(reader);
    return strings;
  });
  for (const work of deferred) yield* work;
  if (!hasListTag(bytes)) return program;
  const { args, protocol } = program;
  const list = new ByteReader(args[0] ?? EMPTY_BYTES);
  const seen = yield* readListPaced(list, readKeyState);
  const count = list.varint();
  const commands = list.fork();
  for (let left = count, skipped = 0; left > 0; left--) {
    for (let words = list.varint(); words > 0; words--) {
      list.skip(list.varint());
      if (++skipped % SKIPPED_PER_PAUSE === 0) yield;
    }
  }
  const watched = list.remaining === 0 ? seen : yield* mapPaced(seen, (each) => withStamp(each, list.lengthAndBytes()));
  list.end();
  return { watched, count, protocol, yields: args.slice(1), open: () => commands.fork() };
}

export function readCommand(reader: ByteReader): Paced<Buffer[]> {
  return readListPaced(reader, readArg);
}

type ReadStrings = (reader: ByteReader) => readonly Uint8Array[];

const decodeStrings: ReadStrings = (reader) => readList(reader, readBytes);

function skipStrings(reader: ByteReader): void {
  for (let left = reader.varint(); left > 0; left--) reader.skip(reader.varint());
}

function hasListTag(bytes: Uint8Array): boolean {
  return ((bytes[0] ?? 0) & LIST_TAG) !== 0;
}

/** Decodes a script, or the script that wraps a command list. */
function decodeEnvelope(bytes: Uint8Array, readStrings: ReadStrings): Program {
  const reader = new ByteReader(bytes);
  const tag = reader.uint8();
  const protocol = tag % UNSTORABLE_TAG === 3 ? 3 : 2;
  const scope = (tag & SCOPE_TAG) === 0 ? undefined : readScope(reader, tag);
  const text = reader.lengthAndBytes();
  const args = readStrings(reader);
  reader.end();
  const mayPublish = (tag & PUBLISHES_TAG) !== 0;
  return scope === undefined ? { text, args, protocol, mayPublish } : { text, args, protocol, mayPublish, scope };
}

function withStamp(seen: SeenKey, stamp: Uint8Array): WatchedKey {
  return stamp.length === 0 ? seen : { ...seen, stamp };
}

function readScope(reader: ByteReader, tag: number): ScriptScope {
  if ((tag & RETIRED_TAG) !== 0) throw new MalformedBytes('it has lists of keys, which only release 0.11.0 sends');
  const database = reader.uint8();
  const isCluster = database === CLUSTER;
  return {
    database: isCluster ? 0 : database,
    isCluster,
    declared: reader.varint(),
    prefixes: readList(reader, readBytes),
    unstorable: (tag & UNSTORABLE_TAG) === 0 ? undefined : readList(reader, readUnstorableKey),
  };
}

function readUnstorableKey(reader: ByteReader): UnstorableKey {
  return { index: reader.varint(), name: reader.lengthAndBytes() };
}

function readList<Item>(reader: ByteReader, read: (reader: ByteReader) => Item): Item[] {
  const items: Item[] = [];
  for (let left = reader.varint(); left > 0; left--) items.push(read(reader));
  return items;
}

function* readListPaced<Item>(
  reader: ByteReader,
  read: (reader: ByteReader) => Item,
  items: Item[] = [],
): Paced<Item[]> {
  for (let left = reader.varint(); left > 0; left--) if (items.push(read(reader)) % ITEMS_PER_SLICE === 0) yield;
  return items;
}

function readBytes(reader: ByteReader): Uint8Array {
  return reader.lengthAndBytes();
}

function readArg(reader: ByteReader): Buffer {
  const bytes = reader.lengthAndBytes();
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

function readKeyState(reader: ByteReader): SeenKey {
  const [key, version, expiry] = [reader.lengthAndBytes(), reader.varint(), reader.varint()];
  return { key, version, expiresAtMs: expiry === 0 ? null : expiry - 1 };
}

/** The result of a script that may succeed as a staged batch. */
export const TOO_LARGE_FOR_STEP = fromLatin1(
  '-ERR the script takes too much time and was stopped, over many keys or elements; nothing is done\r\n',
);

/** The outcome byte of a command list, which precedes the replies. */
const OUTCOME = { tooLarge: 0, done: 1, changed: 2 } as const;

/** Returns whether a script or a command list was stopped for its size, so that another way to run it may succeed. */
export function isTooLargeResult(encodedReply: Uint8Array): boolean {
  // The result of a script that has published begins with the same byte (published.ts), but is longer.
  if (encodedReply.length === 1) return encodedReply[0] === OUTCOME.tooLarge;
  return bytesEqual(encodedReply, TOO_LARGE_FOR_STEP);
}

/** The prefixes with which release 0.11.0 repeats a program, in time slices or with fewer elements, in a full store. */
const RETRY_TAGS: readonly (number | undefined)[] = [129, 130];

/** Such a program is answered as too large. Its sender then reports the first refusal, which is `OOM`. */
export function isFullStoreRetry(program: Uint8Array): boolean {
  return RETRY_TAGS.includes(program[0]);
}

/** Returns what `encodeReplies` writes before the replies, each of which is preceded by its length. */
export function repliesHeader(count: number): Uint8Array {
  return new ByteWriter(16).uint8(OUTCOME.done).varint(count).finish();
}

/** @param replies The replies in wire format, or the reason why nothing was done. */
export function encodeReplies(replies: readonly Uint8Array[] | 'changed' | 'tooLarge'): Uint8Array {
  if (typeof replies === 'string') return Uint8Array.of(OUTCOME[replies]);
  scratch.clear();
  scratch.uint8(OUTCOME.done).varint(replies.length);
  for (const reply of replies) scratch.lengthAndBytes(reply);
  return takeScratch();
}

/** The result of a command list. `refused` is one reply in wire format that replaces the list: an error, or the reply
 * of a lone command that ran on this node. */
export type CommandReplies = readonly Uint8Array[] | 'changed' | 'tooLarge' | { readonly refused: Uint8Array };

export function decodeReplies(encodedReply: Uint8Array): CommandReplies {
  const outcome = encodedReply[0];
  if (isTooLargeResult(encodedReply)) return 'tooLarge';
  if (outcome === OUTCOME.changed) return 'changed';
  if (outcome !== OUTCOME.done) return { refused: encodedReply };
  return readList(new ByteReader(encodedReply.subarray(1)), readBytes);
}

export function* decodeRepliesPaced(encodedReply: Uint8Array): Paced<CommandReplies> {
  if (encodedReply[0] !== OUTCOME.done) return decodeReplies(encodedReply);
  const reader = new ByteReader(encodedReply.subarray(1));
  const replies: Uint8Array[] = [];
  for (let left = reader.varint(); left > 0; left--) if (replies.push(readBytes(reader)) % ITEMS_PER_SLICE === 0) yield;
  return replies;
}

/** Converts bytes to a Lua string like toLatin1 (base/bytes.ts), but faster for long inputs. */
export function textOf(bytes: Uint8Array): string {
  if (bytes.length <= 64) return toLatin1(bytes);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
}
