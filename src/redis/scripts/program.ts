/**
 * What travels to the node that leads some keys, to run there all at once: a script, or the commands of a transaction of which some decide by what
 * they read. Everything but the keys.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { bytesEqual, EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import type { Script, SeenKey } from '../../store/requests.js';
import type { Protocol } from '../resp/replies.js';

export interface Program {
  readonly text: Uint8Array;
  readonly args: readonly Uint8Array[];
  /** Of the client. */
  readonly protocol: Protocol;
  /** Whoever has asked for it hands on what it publishes. */
  readonly mayPublish?: boolean;
  /** Left out where a node of an earlier release may have to run it: then it uses only keys that it declares, of database 0. */
  readonly scope?: ScriptScope;
}

/** What a script may use beside the keys that it declares: others that lie with them, and have one of these prefixes if there are some. */
export interface ScriptScope {
  /** Of the client. */
  readonly database: number;
  /** Of Redis Cluster, whose clients have database 0 alone. */
  readonly isCluster: boolean;
  /** How many keys it has declared; what comes with them beyond that says only where it runs. */
  readonly declared: number;
  readonly prefixes: readonly Uint8Array[];
  /** For its calls of KEYS (key-lists.ts). */
  readonly lists?: readonly KeyList[] | undefined;
  /** Declared keys that are empty or too long to be sent as keys; `declared` does not count them. From cluster version 7 on. */
  readonly unstorable?: readonly UnstorableKey[] | undefined;
}

export interface UnstorableKey {
  /** Its position in KEYS, counted from 0. */
  readonly place: number;
  readonly name: Uint8Array;
}

export interface KeyList {
  readonly database: number;
  readonly pattern: Uint8Array;
  readonly names: readonly Uint8Array[];
}

export function encodeProgram(program: Program): Uint8Array {
  return encoded(program, program.mayPublish === true ? PUBLISHES_SIGN : 0);
}

function encoded({ text, args, protocol, scope }: Omit<Program, 'mayPublish'>, sign: number): Uint8Array {
  const writer = new ByteWriter(args.reduce((sum, arg) => sum + arg.length + 5, text.length + 16));
  const extras = (scope?.lists ? KEY_LISTS_SIGN : 0) + (scope?.unstorable ? UNSTORABLE_SIGN : 0);
  writer.uint8(sign + protocol + (scope === undefined ? 0 : SCOPE_SIGN + extras));
  if (scope !== undefined) {
    const { database, isCluster, declared, prefixes } = scope;
    writer
      .uint8(isCluster ? CLUSTER : database)
      .varint(declared)
      .varint(prefixes.length);
    for (const prefix of prefixes) writer.lengthAndBytes(prefix);
    if (scope.lists !== undefined) writeKeyLists(writer, scope.lists);
    if (scope.unstorable !== undefined) writer.varint(scope.unstorable.length);
    for (const { place, name } of scope.unstorable ?? []) writer.varint(place).lengthAndBytes(name);
  }
  writer.lengthAndBytes(text).varint(args.length);
  for (const arg of args) writer.lengthAndBytes(arg);
  return writer.finish();
}

function writeKeyLists(writer: ByteWriter, lists: readonly KeyList[]): void {
  writer.varint(lists.length);
  for (const { database, pattern, names } of lists) {
    writer.uint8(database).lengthAndBytes(pattern).varint(names.length);
    for (const name of names) writer.lengthAndBytes(name);
  }
}

export interface WatchedKey extends SeenKey {
  /** The content stamp of a stream (collections/stream.ts), which is compared instead of the version. From cluster version 7 on. */
  readonly stamp?: Uint8Array;
}

export interface CommandList {
  /** Nothing is done unless they are still so. */
  readonly watched: readonly WatchedKey[];
  /** Nor if what these have is needed for clients that wait for them. From cluster version 5 on. */
  readonly yields?: readonly Uint8Array[] | undefined;
  /** Each with its name in front. From cluster version 7 on, also scripts (`listedScript`). */
  readonly commands: readonly (readonly Uint8Array[])[];
  /** Of the client. */
  readonly protocol: Protocol;
}

/** Are added to the protocol. */
const UNSTORABLE_SIGN = 4;
const KEY_LISTS_SIGN = 8;
const LIST_SIGN = 16;
const PUBLISHES_SIGN = 32;
const SCOPE_SIGN = 64;
/** In place of a database. */
const CLUSTER = 255;
/** Where the text of a script is: nodes that know no lists take it for one, quote this, and do nothing. */
const LIST_TEXT = fromLatin1('#!upgrade-all-nodes-first\n');

export function encodeCommands({ watched, yields = [], commands, protocol }: CommandList): Uint8Array {
  const writer = new ByteWriter().varint(watched.length);
  for (const { key, version, expiresAtMs } of watched) {
    writer
      .lengthAndBytes(key)
      .varint(version)
      .varint(expiresAtMs === null ? 0 : expiresAtMs + 1);
  }
  writer.varint(commands.length);
  for (const words of commands) {
    writer.varint(words.length);
    for (const word of words) writer.lengthAndBytes(word);
  }
  if (watched.some(({ stamp }) => stamp !== undefined)) {
    for (const { stamp = EMPTY_BYTES } of watched) writer.lengthAndBytes(stamp);
  }
  return encoded({ text: LIST_TEXT, args: [writer.finish(), ...yields], protocol }, LIST_SIGN);
}

/** A script as an entry of a list of commands: an empty name, whether it only reads, its program and its declared keys. */
export function listedScript({ program, readsOnly }: Script, keys: readonly Uint8Array[]): readonly Uint8Array[] {
  return [EMPTY_BYTES, Uint8Array.of(Number(readsOnly)), program, ...keys];
}

/** The inverse of `listedScript`; undefined for the words of a command. */
export function listedScriptIn(
  words: readonly Uint8Array[],
): { readonly script: Script; readonly keys: readonly Uint8Array[] } | undefined {
  const [name, flag, program] = words;
  if (name?.length !== 0 || program === undefined) return undefined;
  return { script: { program, readsOnly: flag?.[0] === 1 }, keys: words.slice(3) };
}

/** Views of `bytes`. @throws MalformedBytes */
export function decodeProgram(bytes: Uint8Array): Program | CommandList {
  const reader = new ByteReader(bytes);
  const sign = reader.uint8();
  const protocol = sign % UNSTORABLE_SIGN === 3 ? 3 : 2;
  const scope = (sign & SCOPE_SIGN) === 0 ? {} : { scope: scopeIn(reader, sign) };
  const text = reader.lengthAndBytes();
  const args = listIn(reader, bytesIn);
  reader.end();
  const mayPublish = (sign & PUBLISHES_SIGN) !== 0;
  if ((sign & LIST_SIGN) === 0) return { text, args, protocol, mayPublish, ...scope };
  const list = new ByteReader(args[0] ?? EMPTY_BYTES);
  const seen = listIn(list, seenIn);
  const commands = listIn(list, () => listIn(list, bytesIn));
  const watched = list.remaining === 0 ? seen : seen.map((each) => withStamp(each, list.lengthAndBytes()));
  list.end();
  return { watched, commands, protocol, ...(args.length > 1 && { yields: args.slice(1) }) };
}

function withStamp(seen: SeenKey, stamp: Uint8Array): WatchedKey {
  return stamp.length === 0 ? seen : { ...seen, stamp };
}

function scopeIn(reader: ByteReader, sign: number): ScriptScope {
  const database = reader.uint8();
  const isCluster = database === CLUSTER;
  return {
    database: isCluster ? 0 : database,
    isCluster,
    declared: reader.varint(),
    prefixes: listIn(reader, bytesIn),
    lists: (sign & KEY_LISTS_SIGN) === 0 ? undefined : listIn(reader, keyListIn),
    unstorable: (sign & UNSTORABLE_SIGN) === 0 ? undefined : listIn(reader, unstorableKeyIn),
  };
}

function unstorableKeyIn(reader: ByteReader): UnstorableKey {
  return { place: reader.varint(), name: reader.lengthAndBytes() };
}

function keyListIn(reader: ByteReader): KeyList {
  return { database: reader.uint8(), pattern: reader.lengthAndBytes(), names: listIn(reader, bytesIn) };
}

function listIn<Item>(reader: ByteReader, read: (reader: ByteReader) => Item): Item[] {
  const items: Item[] = [];
  for (let left = reader.varint(); left > 0; left--) items.push(read(reader));
  return items;
}

function bytesIn(reader: ByteReader): Uint8Array {
  return reader.lengthAndBytes();
}

function seenIn(reader: ByteReader): SeenKey {
  const [key, version, end] = [reader.lengthAndBytes(), reader.varint(), reader.varint()];
  return { key, version, expiresAtMs: end === 0 ? null : end - 1 };
}

/** What a script tells that may get through if it runs in turns (store/scripts.ts). */
export const TOO_MUCH_AT_ONCE = fromLatin1(
  '-ERR the script takes too much time and was stopped, over many keys or elements; nothing is done\r\n',
);

/** What a list of commands has come to, in front of the replies. */
const OUTCOME = { tooLarge: 0, done: 1, changed: 2, limitUnused: 4 } as const;

/** Whether a script or a list of commands was stopped for its size, so that another way to run it may succeed. */
export function isTooMuch(encodedReply: Uint8Array): boolean {
  // The result of a script that has published begins with the same byte (published.ts), but is longer.
  return (
    (encodedReply.length === 1 && encodedReply[0] === OUTCOME.tooLarge) || bytesEqual(encodedReply, TOO_MUCH_AT_ONCE)
  );
}

/** Precedes a program that has a delivery limit, behind the sign of a long script if there is one. From cluster version 7 on. */
const LIMIT_SIGN = 130;

export function withDeliveryLimit(program: Uint8Array, limit: number): Uint8Array {
  return new ByteWriter(program.length + 8).uint8(LIMIT_SIGN).varint(limit).raw(program).finish();
}

/** The inverse of `withDeliveryLimit`; the limit is Infinity if there is none. Returns a view. @throws MalformedBytes */
export function splitDeliveryLimit(bytes: Uint8Array): { readonly program: Uint8Array; readonly limit: number } {
  if (bytes[0] !== LIMIT_SIGN) return { program: bytes, limit: Infinity };
  const reader = new ByteReader(bytes.subarray(1));
  return { limit: reader.varint(), program: reader.raw(reader.remaining) };
}

/** The result of a program whose delivery limit cut no command short. It has no effect, because it would be refused as before. */
export function encodeLimitUnused(largestDelivery: number): Uint8Array {
  return new ByteWriter().uint8(OUTCOME.limitUnused).varint(largestDelivery).finish();
}

/** The inverse of `encodeLimitUnused`; undefined for any other result. */
export function largestDeliveryIn(encodedReply: Uint8Array): number | undefined {
  return encodedReply[0] === OUTCOME.limitUnused ? new ByteReader(encodedReply.subarray(1)).varint() : undefined;
}

/** @param replies as they are written to the client; else why nothing is done */
export function encodeReplies(replies: readonly Uint8Array[] | 'changed' | 'tooLarge'): Uint8Array {
  if (typeof replies === 'string') return Uint8Array.of(OUTCOME[replies]);
  const writer = new ByteWriter(replies.reduce((sum, { length }) => sum + length + 5, 8));
  writer.uint8(OUTCOME.done).varint(replies.length);
  for (const reply of replies) writer.lengthAndBytes(reply);
  return writer.finish();
}

/** `refused`: the error in place of all replies, as it is written to the client. */
export type CommandReplies = readonly Uint8Array[] | 'changed' | 'tooLarge' | { readonly refused: Uint8Array };

export function decodeReplies(encodedReply: Uint8Array): CommandReplies {
  const [outcome] = encodedReply;
  if (isTooMuch(encodedReply)) return 'tooLarge';
  if (outcome === OUTCOME.changed) return 'changed';
  if (outcome !== OUTCOME.done) return { refused: encodedReply };
  return listIn(new ByteReader(encodedReply.subarray(1)), bytesIn);
}

/** Bytes as strings of Lua: as toLatin1 (base/bytes.ts), faster for long ones. */
export function textOf(bytes: Uint8Array): string {
  if (bytes.length <= 64) return toLatin1(bytes);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
}
