/** This module validates, evaluates and encodes for the log the TTLs and conditions of writes. */
import { assertNever } from '../../../base/assert.js';
import { type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { earliestExpiry, type ExpiryPause } from '../log/expiry-pause.js';
import type { LogTime } from '../log/log-clock.js';
import {
  ALWAYS,
  type Condition,
  NO_EXPIRY,
  type Lifetime,
  type LifetimeCondition,
} from '../../../protocol/requests.js';
import { MAX_48_BITS } from '../../../protocol/codecs/field-bytes.js';

/** The state that a write is decided on: the newest unexpired value of its key. */
export interface CurrentValue {
  readonly version: number;
  /** The expiry time, or Infinity if the key never expires. */
  readonly expiresAtMs: number;
}

const KIND = { forever: 0, keep: 1, ttl: 2, until: 3 } as const;

/** The store's clock, and the pause that holds it back, if any. */
type StoreTime = LogTime & { readonly expiryPause?: ExpiryPause | undefined };

/** Returns the log time at which a key written at `now` expires, or Infinity if it never does. */
export function expiryOf(lifetime: Lifetime, before: CurrentValue | undefined, now: StoreTime): number {
  const { expiryPause: pause } = now;
  // The time 0 stands for a TTL that is not positive, which deletes the key even during a pause.
  if (pause === undefined || (lifetime.type === 'until' && lifetime.atMs === 0))
    return requestedExpiry(lifetime, before, now);
  const logTime = { timeMs: Math.max(now.timeMs, pause.nowMs), clockOffsetMs: now.clockOffsetMs };
  return Math.max(requestedExpiry(lifetime, before, logTime), earliestExpiry(pause, now.timeMs));
}

function requestedExpiry(lifetime: Lifetime, before: CurrentValue | undefined, now: LogTime): number {
  switch (lifetime.type) {
    case 'forever':
      return Infinity;
    case 'keep':
      return before?.expiresAtMs ?? Infinity;
    case 'ttl':
      return now.timeMs + lifetime.ttlMs;
    case 'until':
      return lifetime.atMs + now.clockOffsetMs;
    default:
      return assertNever(lifetime, 'lifetime');
  }
}

/**
 * Returns whether the conditions allow a key's expiry time to change from `beforeMs` to `afterMs`. Infinity means no
 * expiry.
 */
export function mayExpireAt(
  conditions: readonly LifetimeCondition[] | undefined,
  beforeMs: number,
  afterMs: number,
): boolean {
  return conditions?.every((condition) => expiryConditionHolds(condition, beforeMs, afterMs)) ?? true;
}

function expiryConditionHolds(condition: LifetimeCondition, beforeMs: number, afterMs: number): boolean {
  switch (condition) {
    case 'none':
      return beforeMs === Infinity;
    case 'some':
      return beforeMs < Infinity;
    case 'longer':
      return afterMs > beforeMs;
    case 'shorter':
      return afterMs < beforeMs;
    default:
      return assertNever(condition, 'condition of a lifetime');
  }
}

/**
 * Returns the remaining TTL, or null if there is none. It is at least 1, because a key that has expired by this node's
 * clock exists until the log says otherwise.
 */
export function timeLeftMs(expiresAtMs: number, nowMs: number): number | null {
  return expiresAtMs === Infinity ? null : Math.max(1, expiresAtMs - nowMs);
}

/** Returns a key's expiry time as clients see it: in wall-clock time, or null if it has none. */
export function wallExpiry(expiresAtMs: number, clockOffsetMs: number): number | null {
  return expiresAtMs === Infinity ? null : Math.max(1, expiresAtMs - clockOffsetMs);
}

/** Converts an expiry time to its record form: 0 for no expiry, otherwise capped at 48 bits. */
export function storedExpiry(expiresAtMs: number): number {
  return expiresAtMs === Infinity ? 0 : Math.min(expiresAtMs, MAX_48_BITS);
}

export function encodeLifetime(writer: ByteWriter, lifetime: Lifetime): void {
  writer.uint8(KIND[lifetime.type]);
  if (lifetime.type === 'ttl') writer.varint(lifetime.ttlMs);
  if (lifetime.type === 'until') writer.varint(lifetime.atMs);
}

export function decodeLifetime(reader: ByteReader): Lifetime {
  const kind = reader.uint8();
  switch (kind) {
    case KIND.forever:
      return NO_EXPIRY;
    case KIND.keep:
      return { type: 'keep' };
    case KIND.ttl:
      return { type: 'ttl', ttlMs: reader.varint() };
    case KIND.until:
      return { type: 'until', atMs: reader.varint() };
    default:
      throw new MalformedBytes(`lifetime of unknown kind ${kind}`);
  }
}

const CONDITION_KIND = { always: 0, absent: 1, present: 2, version: 3 } as const;

/** @param before The key's state, or undefined if it does not exist. */
export function conditionHolds(condition: Condition, before: CurrentValue | undefined): boolean {
  switch (condition.type) {
    case 'always':
      return true;
    case 'absent':
      return before === undefined;
    case 'present':
      return before !== undefined;
    case 'version':
      return before?.version === condition.version;
    default:
      return assertNever(condition, 'condition');
  }
}

export function encodeCondition(writer: ByteWriter, condition: Condition): void {
  writer.uint8(CONDITION_KIND[condition.type]);
  if (condition.type === 'version') writer.varint(condition.version);
}

export function decodeCondition(reader: ByteReader): Condition {
  const kind = reader.uint8();
  switch (kind) {
    case CONDITION_KIND.always:
      return ALWAYS;
    case CONDITION_KIND.absent:
      return { type: 'absent' };
    case CONDITION_KIND.present:
      return { type: 'present' };
    case CONDITION_KIND.version:
      return { type: 'version', version: reader.varint() };
    default:
      throw new MalformedBytes(`condition of unknown kind ${kind}`);
  }
}
