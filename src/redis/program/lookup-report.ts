/**
 * Reports a program's hits and misses to the requesting node, and the keys that it has read without declaring them.
 * From cluster version 17 on, a report that lists all of those adds the state in which the program found each, for
 * CLIENT TRACKING.
 *
 *   result := 7(1 byte) counts keys result | 8(1 byte) counts keys states(length, bytes) result
 *   counts := hits(varint) misses(varint)
 *   keys   := count(varint) key(length, bytes)*
 *   states := (version(varint) expiry(varint, 0 for none, otherwise 1 more))*
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { ByteSlab, EMPTY_BYTES } from '../../base/bytes.js';
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import type { SeenKey } from '../../protocol/requests.js';

/** No other result begins with these bytes. */
const LOOKUPS_TAG = 7;
const WITH_STATES_TAG = 8;

export interface LookupReport {
  readonly hits: number;
  readonly misses: number;
  /** The keys that the program has read without declaring them. */
  readonly undeclared: readonly SeenKey[];
  /** Whether `undeclared` lists all such keys, and the requesting node can decode their states. */
  readonly reportsStates?: boolean;
}

export interface DecodedReport {
  readonly hits: number;
  readonly misses: number;
  readonly undeclaredKeys: readonly Uint8Array[];
  /** The input of `undeclaredReadsOf`, which only a tracking client needs. */
  readonly states: Uint8Array | undefined;
  readonly result: Uint8Array;
}

const SLAB = new ByteSlab();
const scratch = new ByteWriter(64);
const statesScratch = new ByteWriter(64);

/** Prepends the report to a result. Returns the result unchanged if nothing was looked up. */
export function withLookups(result: Uint8Array, report: LookupReport): Uint8Array {
  const { hits, misses, undeclared } = report;
  if (hits + misses === 0) return result;
  const hasStates = undeclared.length > 0 && report.reportsStates === true;
  scratch.clear();
  scratch
    .uint8(hasStates ? WITH_STATES_TAG : LOOKUPS_TAG)
    .varint(hits)
    .varint(misses)
    .varint(undeclared.length);
  for (const { key } of undeclared) scratch.lengthAndBytes(key);
  if (hasStates) {
    statesScratch.clear();
    for (const { version, expiresAtMs } of undeclared)
      statesScratch.varint(version).varint(expiresAtMs === null ? 0 : Math.floor(expiresAtMs) + 1);
    scratch.lengthAndBytes(statesScratch.written());
  }
  const at = scratch.length;
  const bytes = scratch.moveTo(SLAB.take(at + result.length), 0);
  bytes.set(result, at);
  return bytes;
}

/** Returns what `withLookups` prepends, for a result that is too large to be copied. */
export function lookupsHeader(report: LookupReport): Uint8Array {
  return withLookups(EMPTY_BYTES, report);
}

/**
 * Reverses `withLookups`, and returns views of `bytes`. Returns undefined if there is no report.
 * @throws MalformedBytes
 */
export function splitLookups(bytes: Uint8Array): DecodedReport | undefined {
  const tag = bytes[0];
  if (tag !== LOOKUPS_TAG && tag !== WITH_STATES_TAG) return undefined;
  const reader = new ByteReader(bytes, 1);
  const hits = reader.varint();
  const misses = reader.varint();
  let undeclaredKeys: readonly Uint8Array[] = NO_ITEMS;
  for (let left = reader.varint(); left > 0; left--) undeclaredKeys = appended(undeclaredKeys, reader.lengthAndBytes());
  const states = tag === WITH_STATES_TAG ? reader.lengthAndBytes() : undefined;
  return { hits, misses, undeclaredKeys, states, result: reader.raw(reader.remaining) };
}

/**
 * Returns the undeclared keys as the program found them, or undefined if the report does not tell all of them.
 * @throws MalformedBytes
 */
export function undeclaredReadsOf({ undeclaredKeys, states }: DecodedReport): readonly SeenKey[] | undefined {
  if (states === undefined) return undefined;
  const reader = new ByteReader(states);
  return undeclaredKeys.map((key) => {
    const [version, expiry] = [reader.varint(), reader.varint()];
    return { key, version, expiresAtMs: expiry === 0 ? null : expiry - 1 };
  });
}
