/**
 * This module encodes a batch of writes as the data of one log entry. A batch is the unit that the router proposes and
 * the store applies.
 *
 *   batch   := ENTRY_KIND.writes format(1 byte) timeMs(varint) offset awaited pause rules count(varint) mark(varint)* count(varint) write*
 *   offset  := clockOffsetMs(varint) from format 5 on; earlier formats have none, and mean 0
 *   awaited := count(varint) key(length, bytes)* from format 6 on
 *   pause   := pausedSinceMs(varint) in format 7 | (0(1 byte) | 1(1 byte) pausedSinceMs(varint)) in format 8
 *   rules   := 0(1 byte) | (1..14)(1 byte) maxBytes(varint, 0: no limit) policy(1 byte) steps
 *   steps   := protectedLifetimes / LIFETIME_STEP(1 byte) if the rules include `adaptsProtection`
 *   write   := (36(1 byte) completions)? kind(1 byte) fields       completions from cluster version 11 on
 *
 * `timeMs` is the proposing leader's clock, from which TTLs count (docs/internals/raft.md). An empty batch only
 * advances the time. A batch includes the leader's memory rules when the store's differ. The format is stored on disk,
 * so any change needs a new format number.
 */
import { readByteStrings, ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { writeByteStrings, ByteWriter } from '../../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { ENTRY_KIND } from '../../../base/entry-kind.js';
import { type Completion, completionBytes, readCompletions, writeCompletions } from '../../../protocol/completions.js';
import { decodeRewrite, encodeRewrite } from '../compression/rewrite-codec.js';
import { decodeWrite, encodeWrite } from '../operations/commands.js';
import type { EvictionPolicy } from '../reclaim/eviction-policy.js';
import { formatLevelOf, formatRulesOf } from '../formats.js';
import { type MemoryRules, protectionRule } from '../reclaim/memory-limiter.js';
import { LIFETIME_STEP, MAX_LIFETIMES } from '../reclaim/protection.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import { readPlannedPiece, writePlannedPiece } from '../staged/pieces.js';
import { loggedKeyAndValueBytes, type LoggedWrite } from './logged-writes.js';

/** A batch has the shortest format that holds its header. The newest means that maintenance is quarantined. */
const FORMAT = 8;
const WITH_PAUSE = 7;
const WITH_AWAITED_KEYS = 6;
const WITH_OFFSET = 5;
/** Format 3 is the same, but had fewer kinds of writes. */
const WITHOUT_OFFSET = 4;
/** The oldest readable format. Format 2 has no pieces of large values, and is otherwise the same. */
const OLDEST_FORMAT = 2;

/** The write kinds in addition to those of the commands (commands/). */
const KIND = {
  piece: 7,
  finish: 8,
  drop: 9,
  repack: 18,
  execute: 31,
  stage: 32,
  resolve: 33,
  step: 34,
  rewrite: 35,
  completions: 36,
  packedPiece: 37,
} as const;
const POLICY = { noeviction: 0, lru: 1, ttl: 2, 'volatile-lru': 4 } as const;
/** The policy number of `lru` that keeps large values in use, from cluster version 4 on. */
const LRU_KEEPS_LARGE = 3;
/** That of `lru` which also evicts collections like other keys, from cluster version 13 on. */
const LRU_EVICTS_COLLECTIONS = 5;

export interface WriteBatch {
  readonly timeMs: number;
  /** How far `timeMs` is ahead of the leader's wall clock (log-clock.ts); left out if it is 0. */
  readonly clockOffsetMs?: number;
  /** The start of the pause of expiry, during which every batch has it (expiry-pause.ts). */
  readonly pausedSinceMs?: number | undefined;
  /** Whether the store skips expiry, cleaning and eviction for this batch (I166 d). */
  readonly pausesMaintenance?: boolean;
  /** Keys with blocked clients that this batch or a following one writes. They do not affect the store. */
  readonly awaitedKeys?: readonly Uint8Array[] | undefined;
  /** The memory rules in force from this batch on, or undefined if they are unchanged. */
  readonly memoryRules: MemoryRules | undefined;
  /** The result of the leader's `takeReadMarks`, as signed 32-bit integers. */
  readonly readMarks: readonly number[];
  readonly writes: readonly LoggedWrite[];
  /** The IDs that belong to each of the writes. */
  readonly completions?: readonly (readonly Completion[] | undefined)[] | undefined;
}

/** The most bytes that one write adds to a batch beyond its key and value. */
export const WRITE_OVERHEAD_BYTES = 48;

/** Encodes a batch into an entry that the caller owns. The writes' buffers are copied. */
export function encodeWriteBatch(batch: WriteBatch): Uint8Array<ArrayBuffer> {
  let size = 48 + 5 * batch.readMarks.length;
  for (const write of batch.writes) size += loggedBytes(write);
  for (const completions of batch.completions ?? []) size += completionBytes(completions);
  const writer = new ByteWriter(size);
  const { clockOffsetMs = 0, awaitedKeys = [], pausedSinceMs } = batch;
  const format = formatOf(batch);
  writer.uint8(ENTRY_KIND.writes).uint8(format).varint(batch.timeMs);
  if (format >= WITH_OFFSET) writer.varint(clockOffsetMs);
  if (format >= WITH_AWAITED_KEYS) writeByteStrings(writer, awaitedKeys);
  if (format > WITH_PAUSE) writer.uint8(Number(pausedSinceMs !== undefined));
  if (pausedSinceMs !== undefined) writer.varint(pausedSinceMs);
  encodeRules(writer, batch.memoryRules);
  writer.varint(batch.readMarks.length);
  for (const mark of batch.readMarks) writer.varint(mark >>> 0);
  writer.varint(batch.writes.length);
  batch.writes.forEach((write, i) => {
    const completions = batch.completions?.[i];
    if (completions !== undefined && completions.length > 0)
      writeCompletions(writer.uint8(KIND.completions), completions);
    encodeLogged(writer, write);
  });
  // Copying a large value again costs more than the few surplus bytes.
  return (size - writer.length) * 16 < size ? writer.finishView() : writer.finish();
}

/**
 * Decodes a batch. Keys and values are views into `bytes`, which must not change while they are in use. Throws
 * MalformedBytes on invalid input.
 */
export function decodeWriteBatch(bytes: Uint8Array): WriteBatch {
  const reader = new ByteReader(bytes);
  if (reader.uint8() !== ENTRY_KIND.writes) throw new MalformedBytes('not a write batch');
  const format = reader.uint8();
  if (format < OLDEST_FORMAT || format > FORMAT) {
    throw new MalformedBytes(`write batch of format ${format}, this version reads ${OLDEST_FORMAT} to ${FORMAT}`);
  }
  const timeMs = reader.varint();
  const clockOffsetMs = format > WITHOUT_OFFSET ? reader.varint() : 0;
  const awaitedKeys = format > WITH_OFFSET ? readByteStrings(reader) : undefined;
  const pause = format > WITH_AWAITED_KEYS ? decodePauses(reader, format) : undefined;
  const memoryRules = decodeRules(reader);
  const markCount = reader.varint();
  const readMarks: number[] = [];
  for (let i = 0; i < markCount; i++) readMarks.push(reader.varint() | 0);
  const count = reader.varint();
  const writes: LoggedWrite[] = [];
  let completions: (readonly Completion[])[] | undefined;
  for (let i = 0; i < count; i++) {
    if (reader.peek() === KIND.completions) {
      reader.uint8();
      (completions ??= [])[i] = readCompletions(reader);
    }
    writes.push(decodeLogged(reader));
  }
  reader.end();
  const batch = { timeMs, memoryRules, readMarks, writes, completions, ...(awaitedKeys && { awaitedKeys }), ...pause };
  return clockOffsetMs > 0 ? { ...batch, clockOffsetMs } : batch;
}

function decodePauses(reader: ByteReader, format: number): Pick<WriteBatch, 'pausedSinceMs' | 'pausesMaintenance'> {
  if (format === WITH_PAUSE) return { pausedSinceMs: reader.varint() };
  return { pausesMaintenance: true, ...(reader.uint8() === 1 && { pausedSinceMs: reader.varint() }) };
}

function formatOf({ pausesMaintenance, pausedSinceMs, awaitedKeys, clockOffsetMs = 0 }: WriteBatch): number {
  if (pausesMaintenance === true) return FORMAT;
  if (pausedSinceMs !== undefined) return WITH_PAUSE;
  if (awaitedKeys !== undefined) return WITH_AWAITED_KEYS;
  return clockOffsetMs > 0 ? WITH_OFFSET : WITHOUT_OFFSET;
}

function loggedBytes(write: LoggedWrite): number {
  switch (write.type) {
    case 'piece':
    case 'finish':
    case 'execute':
    case 'drop':
    case 'repack':
    case 'rewrite':
    case 'stage':
    case 'resolve':
    case 'step':
      return loggedKeyAndValueBytes(write) + WRITE_OVERHEAD_BYTES;
    default:
      return requestBytes(write) + WRITE_OVERHEAD_BYTES;
  }
}

function encodeLogged(writer: ByteWriter, write: LoggedWrite): void {
  switch (write.type) {
    case 'piece':
      writer.uint8(write.isCompressed === true ? KIND.packedPiece : KIND.piece);
      writer.varint(write.upload).varint(write.totalBytes).varint(write.at);
      writer.lengthAndBytes(write.key).lengthAndBytes(write.bytes);
      return;
    case 'finish':
      writer.uint8(KIND.finish).varint(write.upload).varint(write.totalBytes);
      return encodeWrite(writer, write.write);
    case 'execute':
    case 'drop':
      writer.uint8(KIND[write.type]).varint(write.upload);
      return;
    case 'repack':
      writer.uint8(KIND.repack).lengthAndBytes(write.key).varint(write.version);
      writer.lengthAndBytes(write.value).uint8(write.isCompressed ? 1 : 0);
      return;
    case 'rewrite':
      return encodeRewrite(writer.uint8(KIND.rewrite), write);
    case 'stage':
    case 'resolve':
    case 'step':
      writer.uint8(KIND[write.type]).lengthAndBytes(fromLatin1(write.batch));
      if (write.type === 'stage') writePlannedPiece(writer, write.piece);
      if (write.type === 'resolve') writer.uint8(Number(write.commits));
      return;
    default:
      encodeWrite(writer, write);
  }
}

function decodeLogged(reader: ByteReader): LoggedWrite {
  switch (reader.peek()) {
    case KIND.piece:
    case KIND.packedPiece: {
      const isCompressed = reader.uint8() === KIND.packedPiece;
      const upload = reader.varint();
      const totalBytes = reader.varint();
      const at = reader.varint();
      const key = reader.lengthAndBytes();
      return {
        type: 'piece',
        upload,
        key,
        totalBytes,
        at,
        bytes: reader.lengthAndBytes(),
        ...(isCompressed && { isCompressed }),
      };
    }
    case KIND.finish: {
      reader.uint8();
      const upload = reader.varint();
      const totalBytes = reader.varint();
      const write = decodeWrite(reader);
      if (write.type === 'set' || write.type === 'append' || write.type === 'overwrite')
        return { type: 'finish', upload, totalBytes, write };
      throw new MalformedBytes(`a ${write.type} has no value that could have come in pieces`);
    }
    case KIND.repack: {
      reader.uint8();
      const key = reader.lengthAndBytes();
      const version = reader.varint();
      return { type: 'repack', key, version, value: reader.lengthAndBytes(), isCompressed: reader.uint8() === 1 };
    }
    case KIND.rewrite:
      reader.uint8();
      return { type: 'rewrite', ...decodeRewrite(reader) };
    case KIND.stage:
    case KIND.resolve:
    case KIND.step: {
      const [kind, batch] = [reader.uint8(), toLatin1(reader.lengthAndBytes())];
      if (kind === KIND.stage) return { type: 'stage', batch, piece: readPlannedPiece(reader) };
      return kind === KIND.step ? { type: 'step', batch } : { type: 'resolve', batch, commits: reader.uint8() === 1 };
    }
    case KIND.execute:
    case KIND.drop:
      return { type: reader.uint8() === KIND.drop ? 'drop' : 'execute', upload: reader.varint() };
    default:
      return decodeWrite(reader);
  }
}

function encodeRules(writer: ByteWriter, rules: MemoryRules | undefined): void {
  if (rules === undefined) return void writer.uint8(0);
  writer
    .uint8(markerOf(rules))
    .varint(rules.maxBytes === Infinity ? 0 : rules.maxBytes)
    .uint8(policyNumberOf(rules));
  if (rules.adaptsProtection === true) writer.uint8((rules.protectedLifetimes ?? MAX_LIFETIMES) / LIFETIME_STEP);
}

function policyNumberOf({ policy, keepsLarge, evictsCollections }: MemoryRules): number {
  if (evictsCollections === true) return LRU_EVICTS_COLLECTIONS;
  return keepsLarge === true ? LRU_KEEPS_LARGE : POLICY[policy];
}

/** Rules begin with a byte that is 0 if there are none, and otherwise their format level plus one. */
function markerOf(rules: MemoryRules): number {
  return formatLevelOf(rules) + 1;
}

function decodeRules(reader: ByteReader): MemoryRules | undefined {
  const marker = reader.uint8();
  if (marker === 0) return undefined;
  const rules = { ...decodeMemoryLimit(reader), ...formatRulesOf(marker - 1) };
  if (rules.adaptsProtection !== true) return rules;
  const lifetimes = reader.uint8() * LIFETIME_STEP;
  if (lifetimes < 1) throw new MalformedBytes(`a protection of ${lifetimes} lifetimes`);
  return { ...rules, ...protectionRule(lifetimes) };
}

function decodeMemoryLimit(reader: ByteReader): MemoryRules {
  const declared = reader.varint();
  const maxBytes = declared === 0 ? Infinity : declared;
  const kind = reader.uint8();
  if (kind === LRU_EVICTS_COLLECTIONS) return { maxBytes, policy: 'lru', keepsLarge: true, evictsCollections: true };
  return kind === LRU_KEEPS_LARGE
    ? { maxBytes, policy: 'lru', keepsLarge: true }
    : { maxBytes, policy: decodePolicy(kind) };
}

function decodePolicy(kind: number): EvictionPolicy {
  switch (kind) {
    case POLICY.noeviction:
      return 'noeviction';
    case POLICY.lru:
      return 'lru';
    case POLICY.ttl:
      return 'ttl';
    case POLICY['volatile-lru']:
      return 'volatile-lru';
    default:
      throw new MalformedBytes(`eviction policy of unknown kind ${kind}`);
  }
}
