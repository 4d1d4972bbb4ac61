/**
 * This module defines the keys and encodings of all records in the log database. All integers are big-endian, so that
 * keys sort by index.
 *
 *   key                          value, after the CRC-32C (4 bytes) of key and value
 *   'e' index:u64                entry: type:u8 term:u64 data
 *   'm' 'format'                 u32, one more than the cluster version whose formats the entries and the snapshot may use
 *   'm' 'base'                   index:u64 term:u64
 *   'm' 'hard-state'             term:u64 vote:u64 commit:u64
 *   'm' 'snapshot'               index:u64 term:u64 membership-length:u32 membership:JSON description
 *   'm' 'journal'                id:u64 of the current round of the journal (journal.ts), length of its file:u64
 *   'm' 'identity'               JSON
 *
 * The checksum covers the key, so a record under the wrong index is detected like one with a flipped bit. Any change to
 * this layout needs its own cluster version (cluster/cluster-version.ts), because that is how earlier releases know to
 * refuse a directory.
 */
import { asBuffer } from '../../../base/bytes.js';
import { isClusterId, isNodeId, isRaftId } from '../../../base/ids.js';
import type { LogIdentity } from '../../../core/raft/log-store.js';
import type { ConfState, Entry, EntryType, HardState, Snapshot } from '../../../core/raft/types.js';
import { crc32c } from '../crc32c.js';

const CHECKSUM_BYTES = 4;
const ENTRY_PREFIX = 0x65; // 'e'
const ENTRY_HEADER_BYTES = CHECKSUM_BYTES + 1 + 8;
const ENTRY_TYPES = ['normal', 'conf-change', 'conf-change-v2'] as const satisfies readonly EntryType[];
const U32 = 2 ** 32;

const metaKey = (name: string): Buffer => Buffer.from(`m${name}`, 'latin1');

export const KEYS = {
  format: metaKey('format'),
  base: metaKey('base'),
  hardState: metaKey('hard-state'),
  snapshot: metaKey('snapshot'),
  identity: metaKey('identity'),
  journal: metaKey('journal'),
  /** Every entry's key is at least this and below `entriesEnd`. */
  entriesStart: Buffer.from([ENTRY_PREFIX]),
  entriesEnd: Buffer.from([ENTRY_PREFIX + 1]),
} as const;

/** The database's record of the current journal round. */
export interface JournalRound {
  readonly id: number;
  readonly fileBytes: number;
}

/** Signals a record that differs from what was written. The message continues the phrase "the record of X". */
export class DamagedRecord extends Error {
  override readonly name = 'DamagedRecord';
}

export function entryKey(index: number): Buffer {
  const key = Buffer.allocUnsafe(9);
  key[0] = ENTRY_PREFIX;
  writeU64(key, 1, index);
  return key;
}

export function indexOfEntryKey(key: Uint8Array): number {
  if (key.length !== 9) throw new DamagedRecord('has a key of the wrong length');
  return readU64(asBuffer(key), 1);
}

/** Returns whether the checksum of `value` is valid for `key`. */
export function hasValidChecksum(key: Uint8Array, value: Buffer): boolean {
  return value.length >= CHECKSUM_BYTES && value.readUInt32BE(0) === checksum(key, value);
}

/** Encodes an entry into a new buffer, copying `entry.data`. */
export function encodeEntry(key: Uint8Array, entry: Entry): Buffer {
  const value = Buffer.allocUnsafe(ENTRY_HEADER_BYTES + entry.data.length);
  value[CHECKSUM_BYTES] = ENTRY_TYPES.indexOf(entry.type);
  writeU64(value, CHECKSUM_BYTES + 1, entry.term);
  value.set(entry.data, ENTRY_HEADER_BYTES);
  return seal(key, value);
}

/**
 * Decodes an entry that shares the memory of `value`, which the caller must own.
 * @throws DamagedRecord
 */
export function decodeEntry(key: Uint8Array, value: Buffer): Entry {
  verifyChecksum(key, value, ENTRY_HEADER_BYTES);
  const type = ENTRY_TYPES[value[CHECKSUM_BYTES] ?? ENTRY_TYPES.length];
  if (type === undefined) throw new DamagedRecord('has an unknown entry type');
  return {
    index: indexOfEntryKey(key),
    term: readU64(value, CHECKSUM_BYTES + 1),
    type,
    data: value.subarray(ENTRY_HEADER_BYTES),
  };
}

export function encodeFormat(clusterVersion: number): Buffer {
  const value = Buffer.alloc(CHECKSUM_BYTES + 4);
  value.writeUInt32BE(clusterVersion + 1, CHECKSUM_BYTES);
  return seal(KEYS.format, value);
}

/**
 * Returns the cluster version of the format record.
 * @throws DamagedRecord
 */
export function decodeFormat(value: Buffer): number {
  verifyChecksum(KEYS.format, value, CHECKSUM_BYTES + 4);
  return value.readUInt32BE(CHECKSUM_BYTES) - 1;
}

export function encodeBase(base: { readonly index: number; readonly term: number }): Buffer {
  return encodeIntegers(KEYS.base, [base.index, base.term]);
}

/** @throws DamagedRecord */
export function decodeBase(value: Buffer): { readonly index: number; readonly term: number } {
  const [index = 0, term = 0] = decodeIntegers(KEYS.base, value, 2);
  return { index, term };
}

export function encodeRound({ id, fileBytes }: JournalRound): Buffer {
  return encodeIntegers(KEYS.journal, [id, fileBytes]);
}

/** @throws DamagedRecord */
export function decodeRound(value: Buffer): JournalRound {
  const [id = 0, fileBytes = 0] = decodeIntegers(KEYS.journal, value, 2);
  return { id, fileBytes };
}

export function encodeHardState(state: HardState): Buffer {
  return encodeIntegers(KEYS.hardState, [state.term, state.vote, state.commit]);
}

/** @throws DamagedRecord */
export function decodeHardState(value: Buffer): HardState {
  const [term = 0, vote = 0, commit = 0] = decodeIntegers(KEYS.hardState, value, 3);
  return { term, vote, commit };
}

export function encodeSnapshot({ metadata, data }: Snapshot): Buffer {
  const membership = Buffer.from(JSON.stringify(metadata.confState));
  const head = Buffer.alloc(CHECKSUM_BYTES + 8 + 8 + 4);
  writeU64(head, CHECKSUM_BYTES, metadata.index);
  writeU64(head, CHECKSUM_BYTES + 8, metadata.term);
  head.writeUInt32BE(membership.length, CHECKSUM_BYTES + 16);
  return seal(KEYS.snapshot, Buffer.concat([head, membership, data]));
}

/**
 * Decodes a snapshot that shares the memory of `value`.
 * @throws DamagedRecord
 */
export function decodeSnapshot(value: Buffer): Snapshot {
  const headerBytes = CHECKSUM_BYTES + 8 + 8 + 4;
  verifyChecksum(KEYS.snapshot, value, headerBytes);
  const membershipEnd = headerBytes + value.readUInt32BE(CHECKSUM_BYTES + 16);
  const confState = parseJson(value.subarray(headerBytes, membershipEnd));
  if (!isConfState(confState)) throw new DamagedRecord('has no membership');
  return {
    metadata: { index: readU64(value, CHECKSUM_BYTES), term: readU64(value, CHECKSUM_BYTES + 8), confState },
    data: value.subarray(membershipEnd),
  };
}

export function encodeIdentity(identity: LogIdentity): Buffer {
  const json = Buffer.from(JSON.stringify(identity));
  return seal(KEYS.identity, Buffer.concat([Buffer.alloc(CHECKSUM_BYTES), json]));
}

/** @throws DamagedRecord */
export function decodeIdentity(value: Buffer): LogIdentity {
  verifyChecksum(KEYS.identity, value, CHECKSUM_BYTES);
  const parsed = parseJson(value.subarray(CHECKSUM_BYTES));
  if (!isRecord(parsed)) throw new DamagedRecord('is not an identity');
  const { nodeId, raftId, mode, clusterId } = parsed;
  if (typeof nodeId !== 'string' || !isNodeId(nodeId)) throw new DamagedRecord('has no node id');
  if (typeof raftId !== 'number' || !isRaftId(raftId)) throw new DamagedRecord('has no raft id');
  if (mode !== 'raft' && mode !== 'ecc') throw new DamagedRecord('has no mode');
  if (clusterId === undefined) return { nodeId, raftId, mode, clusterId: undefined };
  if (typeof clusterId !== 'string' || !isClusterId(clusterId)) throw new DamagedRecord('has no cluster id');
  return { nodeId, raftId, mode, clusterId };
}

export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function encodeIntegers(key: Uint8Array, integers: readonly number[]): Buffer {
  const value = Buffer.alloc(CHECKSUM_BYTES + 8 * integers.length);
  for (const [i, integer] of integers.entries()) writeU64(value, CHECKSUM_BYTES + 8 * i, integer);
  return seal(key, value);
}

function decodeIntegers(key: Uint8Array, value: Buffer, count: number): number[] {
  verifyChecksum(key, value, CHECKSUM_BYTES + 8 * count);
  return Array.from({ length: count }, (_, i) => readU64(value, CHECKSUM_BYTES + 8 * i));
}

/** Writes the checksum into the first four bytes. */
function seal(key: Uint8Array, value: Buffer): Buffer {
  value.writeUInt32BE(checksum(key, value), 0);
  return value;
}

function verifyChecksum(key: Uint8Array, value: Buffer, minimumBytes: number): void {
  if (value.length < minimumBytes) throw new DamagedRecord(`is truncated after ${value.length} bytes`);
  if (value.readUInt32BE(0) !== checksum(key, value)) throw new DamagedRecord('has a wrong checksum');
}

function checksum(key: Uint8Array, value: Buffer): number {
  return crc32c(value.subarray(CHECKSUM_BYTES), crc32c(key));
}

export function writeU64(target: Buffer, at: number, integer: number): void {
  target.writeUInt32BE(Math.floor(integer / U32), at);
  target.writeUInt32BE(integer % U32, at + 4);
}

/** Returns undefined for an integer beyond 2^53, which would be rounded. */
export function tryReadU64(source: Buffer, at: number): number | undefined {
  const integer = source.readUInt32BE(at) * U32 + source.readUInt32BE(at + 4);
  return Number.isSafeInteger(integer) ? integer : undefined;
}

function readU64(source: Buffer, at: number): number {
  const integer = tryReadU64(source, at);
  if (integer === undefined) throw new DamagedRecord('has an integer beyond 2^53');
  return integer;
}

function parseJson(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString('utf8'));
  } catch (error) {
    throw new DamagedRecord('is not JSON', { cause: error });
  }
}

function isConfState(value: unknown): value is ConfState {
  if (!isRecord(value)) return false;
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = value;
  return [voters, votersOutgoing, learners, learnersNext].every(isIdList) && typeof autoLeave === 'boolean';
}

function isIdList(value: unknown): value is number[] {
  return Array.isArray(value) && value.every((id) => typeof id === 'number' && isRaftId(id));
}
