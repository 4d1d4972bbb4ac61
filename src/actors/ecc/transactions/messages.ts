/**
 * Encodes the messages of cross-partition transactions (docs/internals/transactions.md). A message travels as the program
 * of a scripted request, so the router takes it to the primary of its first key, and only nodes can send one.
 */
import { readByteStrings, ByteReader } from '../../../base/byte-reader.js';
import { writeByteStrings, ByteWriter } from '../../../base/byte-writer.js';
import { ByteSlab, fromLatin1, toLatin1 } from '../../../base/bytes.js';
import type { PartitionName } from '../../../core/cluster/map/cluster-map.js';
import { type Effects, readEffects, readOneOf, writeEffects } from '../../../core/store/log/effects.js';
import type { DatabaseSet } from '../../../protocol/databases.js';
import type { KeyRequest, KvRequest } from '../../../protocol/requests.js';
import { isMessage, isScripted, MESSAGE_TAG, type ScriptedTransaction } from '../../../protocol/programs.js';
import {
  decodePiece,
  type PlannedPiece,
  readPlannedPiece,
  writePlannedPiece,
} from '../../../core/store/staged/pieces.js';

/** `mark` only notes the state of keys. `read` also excludes writers, and `write` excludes every other request. */
export type LockMode = 'mark' | 'read' | 'write';
const MODES = ['mark', 'read', 'write', 'blind', 'blind-read'] as const;

/** Names something that one primary has issued: a lockset, or a log index. Epoch 0 stands for none. */
export interface Token {
  readonly epoch: number;
  readonly serial: number;
}

export const NO_TOKEN: Token = { epoch: 0, serial: 0 };

export interface WholeLock {
  readonly databases: DatabaseSet;
  /** Whether it takes no lock yet, and only waits for what may take long (I190 c). */
  readonly isProbe: boolean;
}

export type Message = { readonly id: string; readonly token: Token } &
  /**
   * Locks the keys of the request's inspects and describes them, and answers its gets. The token of the first one has
   * epoch 0, and as its serial the number of the partition that the sender expects (I74 c).
   */
  (
    | {
        readonly type: 'lock';
        readonly mode: LockMode;
        readonly ageMs: number;
        readonly homeKey: Uint8Array;
        /** Whether the programs are not expected to read values, or in mode `read` only small ones (I220). */
        readonly isBlind?: boolean;
        /** It is set only for a staged batch. See `copyHorizonMs`. */
        readonly horizonMs?: number;
        /** Set if a staged batch locks whole databases instead of the keys. */
        readonly whole?: WholeLock;
      }
    /** Asks for the vote of a partition that is only read, which then releases its locks. */
    | { readonly type: 'validate' }
    | { readonly type: 'prepare'; readonly effects: Effects }
    /**
     * Locks and prepares effects that only replace keys (I158). Its token is that of a first
     * lock. With `findsKeys`, the vote has a byte for each write, which says whether its key exists.
     */
    | {
        readonly type: 'replace';
        readonly ageMs: number;
        readonly homeKey: Uint8Array;
        readonly findsKeys: boolean;
        readonly effects: Effects;
      }
    /** `participants` has one key of each other partition that holds an intent. */
    | { readonly type: 'decide'; readonly effects: Effects; readonly participants: readonly Uint8Array[] }
    /** The token is that of the previous reply, if the commit is repeated. */
    | { readonly type: 'commit' }
    | { readonly type: 'abort' }
    | { readonly type: 'query' }
    /** The rounds of an optimistic read, for keys of any of the node's partitions. */
    | { readonly type: 'read' | 'confirm'; readonly keys: readonly Uint8Array[] }
    /** The next three belong to staged batches. This one asks for the next part of the last value that was read. */
    | { readonly type: 'rest'; readonly offset: number }
    | { readonly type: 'admit' }
    | { readonly type: 'stage'; readonly piece: PlannedPiece }
    /**
     * A batch of a migration (store/migration/record-batch.ts), which is routed to `target` and not by its key. The id
     * names the source, and the token's serial numbers its batches.
     */
    | { readonly type: 'import'; readonly target: PartitionName; readonly batch: Uint8Array }
  );

export type MessageOf<Type extends Message['type']> = Extract<Message, { readonly type: Type }>;

const TYPES = [
  'lock',
  'validate',
  'prepare',
  'decide',
  'commit',
  'abort',
  'query',
  'rest',
  'admit',
  'stage',
  'import',
  'read',
  'confirm',
  'replace',
] as const;
/** `pending` answers a query for an undecided transaction, and a commit whose entry is not durable yet. */
const VERDICTS = ['no', 'yes', 'pending'] as const;
export type Verdict = (typeof VERDICTS)[number];

export interface Response {
  readonly verdict: Verdict;
  readonly token: Token;
  /** The rest of a lock reply (key-snapshots.ts). */
  readonly body: ByteReader;
}

const SLAB = new ByteSlab();
const INITIAL_BYTES = 192;
const SCRATCH = new ByteWriter();

/** Returns whether the request is a message that may be sent again although it may have been executed. */
export function isIdempotent(request: KvRequest): boolean {
  const type = messageTypeOf(request);
  return type !== undefined && type !== 'decide' && type !== 'replace';
}

/** Returns undefined for a request that is no message. */
export function messageTypeOf(request: KvRequest): Message['type'] | undefined {
  return isMessage(request) && isScripted(request) ? TYPES[request.script.program[1] ?? 0] : undefined;
}

/** Returns whether the request stages the flush of a database. */
export function stagesFlush(request: KvRequest): boolean {
  const message = isScripted(request) && isMessage(request) ? decodeMessage(request.script.program) : undefined;
  return message?.type === 'stage' && decodePiece(message.piece.bytes).clears !== undefined;
}

/** Returns the partition to which a batch of a migration goes, or undefined for any other request. */
export function importTargetOf(request: KvRequest): PartitionName | undefined {
  if (!isScripted(request) || messageTypeOf(request) !== 'import') return undefined;
  const message = decodeMessage(request.script.program);
  return message.type === 'import' ? message.target : undefined;
}

/** @param reads The inspects and gets of a lock message. The first is for `key`. */
export function requestWith(message: Message, key: Uint8Array, reads?: readonly KeyRequest[]): ScriptedTransaction {
  const { type, id, token } = message;
  // An internal error may have interrupted its last use.
  SCRATCH.clear();
  const writer = SCRATCH.uint8(MESSAGE_TAG).uint8(TYPES.indexOf(type));
  writer.lengthAndBytes(fromLatin1(id)).varint(token.epoch).varint(token.serial);
  if (type === 'lock')
    writer
      .uint8(MODES.indexOf(message.isBlind !== true ? message.mode : message.mode === 'write' ? 'blind' : 'blind-read'))
      .varint(message.ageMs)
      .lengthAndBytes(message.homeKey);
  if (type === 'lock' && message.horizonMs !== undefined) writer.varint(message.horizonMs);
  if (type === 'lock' && message.whole !== undefined)
    writer.varint(message.whole.databases).uint8(Number(message.whole.isProbe));
  if ('keys' in message) writeByteStrings(writer, message.keys);
  if (type === 'rest') writer.varint(message.offset);
  if (type === 'stage') writePlannedPiece(writer, message.piece);
  if (type === 'import') writer.varint(message.target.group).varint(message.target.position).raw(message.batch);
  if (type === 'replace') writer.varint(message.ageMs).lengthAndBytes(message.homeKey).uint8(Number(message.findsKeys));
  if ('effects' in message) writeEffects(writer, message.effects);
  if (type === 'decide') writeByteStrings(writer, message.participants);
  const script = {
    program: SLAB.copyOf(writer.written()),
    readsOnly: type === 'lock' || type === 'validate' || type === 'rest' || 'keys' in message,
  };
  writer.reset();
  return { type: 'transaction', key, unchanged: [], requests: reads ?? [{ type: 'inspect', key }], script };
}

/**
 * Decodes a message into views of `program`.
 * @throws MalformedBytes
 */
export function decodeMessage(program: Uint8Array): Message {
  const reader = new ByteReader(program);
  reader.uint8();
  const type = readOneOf(reader, TYPES);
  const id = toLatin1(reader.lengthAndBytes());
  const token = { epoch: reader.varint(), serial: reader.varint() };
  if (type === 'read' || type === 'confirm') return { type, id, token, keys: readByteStrings(reader) };
  if (type === 'lock') {
    const mode = readOneOf(reader, MODES);
    return {
      type,
      id,
      token,
      mode: mode === 'blind' ? 'write' : mode === 'blind-read' ? 'read' : mode,
      isBlind: mode === 'blind' || mode === 'blind-read',
      ageMs: reader.varint(),
      homeKey: reader.lengthAndBytes(),
      ...(reader.remaining > 0 && { horizonMs: reader.varint() }),
      ...(reader.remaining > 0 && { whole: { databases: reader.varint(), isProbe: reader.uint8() === 1 } }),
    };
  }
  if (type === 'rest') return { type, id, token, offset: reader.varint() };
  if (type === 'stage') return { type, id, token, piece: readPlannedPiece(reader) };
  if (type === 'import') {
    const target = { group: reader.varint(), position: reader.varint() };
    return { type, id, token, target, batch: reader.raw(reader.remaining) };
  }
  if (type === 'replace') {
    const [ageMs, homeKey, findsKeys] = [reader.varint(), reader.lengthAndBytes(), reader.uint8() === 1];
    return { type, id, token, ageMs, homeKey, findsKeys, effects: readEffects(reader) };
  }
  if (type === 'prepare') return { type, id, token, effects: readEffects(reader) };
  if (type === 'decide')
    return { type, id, token, effects: readEffects(reader), participants: readByteStrings(reader) };
  return { type, id, token };
}

/** Returns the writer, to which a lock reply appends its body. */
export function beginResponse(verdict: Verdict, { epoch, serial }: Token = NO_TOKEN): ByteWriter {
  return new ByteWriter(SLAB.take(INITIAL_BYTES)).uint8(VERDICTS.indexOf(verdict)).varint(epoch).varint(serial);
}

/** @throws MalformedBytes */
export function decodeResponse(bytes: Uint8Array): Response {
  const body = new ByteReader(bytes);
  return { verdict: readOneOf(body, VERDICTS), token: { epoch: body.varint(), serial: body.varint() }, body };
}
