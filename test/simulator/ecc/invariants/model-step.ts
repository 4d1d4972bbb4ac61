/** Executes one request on the Map store, starting from the state that its keys have at a primary. */
import { fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import type { LogTime } from '../../../../src/core/store/log/log-clock.js';
import type { Collection } from '../../../../src/protocol/collection.js';
import { encodeFields, fieldsIn } from '../../../../src/protocol/fields.js';
import { bytesOf, type KvReply } from '../../../../src/protocol/replies.js';
import { isWrite, type KeyRequest, type KvRequest } from '../../../../src/protocol/requests.js';
import { MapStore } from '../../../oracle/map-store.js';

/** A longer value is not worth its copies. */
export const MAX_MODELLED_BYTES = 128 * 1024;

export interface KeyState {
  /** The fields of a collection are sorted. */
  readonly value: Uint8Array;
  readonly of?: Collection;
  readonly version: number;
  /** In log time, or Infinity. */
  readonly expiresAtMs: number;
}

/** The states by key in Latin-1, with null for a missing key. */
export type States = ReadonlyMap<string, KeyState | null>;

/** Returns the requests for single keys that it consists of, unless the model lacks one of their features. */
export function modelledPartsOf(request: KvRequest): readonly KeyRequest[] | undefined {
  if (!('key' in request)) return undefined;
  if (request.type !== 'transaction') return isModelled(request) ? [request] : undefined;
  const { script, unchanged, requests } = request;
  return script === undefined && unchanged.length === 0 && requests.every(isModelled) ? requests : undefined;
}

function isModelled(request: KeyRequest): boolean {
  switch (request.type) {
    case 'get':
      return request.as === undefined && (request.hash?.type ?? 'fields') === 'fields';
    case 'set':
      return (request.as ?? request.isCompressed) === undefined && !('miss' in request.condition);
    case 'overwrite':
      return request.removedBytes === undefined && request.offset < MAX_MODELLED_BYTES;
    case 'change-hash':
      if (request.change.type === 'set') return request.change.fields.every((field) => field.expiresAtMs === undefined);
      return ['remove', 'increment', 'add'].includes(request.change.type);
    default:
      return true;
  }
}

export function stepModel(parts: readonly KeyRequest[], before: States, time: LogTime): [KvReply[], States] {
  const store = new MapStore();
  store.advanceTime(time.timeMs);
  store.clockOffsetMs = time.clockOffsetMs;
  for (const [key, state] of before) {
    if (state === null) continue;
    store['put'](key, state);
    store['lastVersion'] = Math.max(store['lastVersion'], state.version);
  }
  const replies = parts.map((part) => (isWrite(part) ? store.apply(part) : store.read(part, time.timeMs)));
  return [replies, new Map([...before.keys()].map((key) => [key, sorted(store['records'].get(key) ?? null)]))];
}

export function sorted(state: KeyState | null): KeyState | null {
  if (state?.of === undefined) return state;
  return { ...state, value: encodeFields(fieldsIn(state.value).toSorted((a, b) => Buffer.compare(a.name, b.name))) };
}

/** Describes the first field of `expected` that `actual` does not have, apart from the ignored ones. */
export function differenceOf(actual: object | null, expected: object | null, ...ignored: string[]): string | undefined {
  if (actual === null || expected === null)
    return actual === expected ? undefined : `the key is ${actual === null ? 'missing' : 'there'}`;
  for (const [name, value] of Object.entries(expected)) {
    if (ignored.includes(name)) continue;
    const [found, wanted] = [textOf(Reflect.get(actual, name)), textOf(value)];
    if (found !== wanted) return `${name} is ${shortened(found)} instead of ${shortened(wanted)}`;
  }
  return undefined;
}

/** Returns the reply with its value in one piece. It stays pinned. */
export function unpinned(reply: KvReply): KvReply {
  if (reply.type !== 'pinned') return reply;
  const value = fromLatin1(reply.value.parts.map((part) => toLatin1(bytesOf(part))).join(''));
  return { type: 'get', value, version: reply.version };
}

function textOf(value: unknown): string {
  return value instanceof Uint8Array ? `"${toLatin1(value)}"` : String(value);
}

function shortened(text: string): string {
  return text.length > 40 ? `${JSON.stringify(text.slice(1, 30))} (${text.length - 2} bytes)` : text;
}
