/** This module derives Redis keyspace notification events from a request and its reply, as far as those reveal them. */
import { assertNever } from '../../../base/assert.js';
import { bytesEqual } from '../../../base/bytes.js';
import type { StringLike } from '../../../protocol/data-types.js';
import type { KeyReply, KvReply } from '../../../protocol/replies.js';
import type { EventClass, HashChange, KeyEvent, KeyRequest, KvRequest, Lifetime } from '../../../protocol/requests.js';

type EventKind = readonly [of: EventClass, name: string];

const DELETED: EventKind = ['g', 'del'];
const EXPIRED: EventKind = ['x', 'expired'];
const SET_EVENTS: Readonly<Record<StringLike, EventKind>> = { string: ['$', 'set'], json: ['d', 'json.set'] };
const STRING_EVENTS = { increment: 'incrby', add: 'incrbyfloat', append: 'append', overwrite: 'setrange' } as const;
const HASH_EVENTS = {
  set: 'hset',
  remove: 'hdel',
  increment: 'hincrby',
  add: 'hincrbyfloat',
  sweep: 'hexpired',
} as const;

/**
 * Returns a request's events in order, or none if it changed nothing. Keys are borrowed from the request. A reply does not
 * reveal whether the key existed, so the caller adds `new`, and drops `expired` for a key that was missing.
 * @param nowMs The wall-clock time at which the request was decided, or 0 while expiry is paused.
 */
export function eventsOf(request: KvRequest, reply: KvReply | undefined, nowMs: number): readonly KeyEvent[] {
  if (reply === undefined || reply.type === 'rejected' || !('key' in request)) return [];
  if (request.type === 'transaction') {
    const replies = reply.type === 'transaction' ? reply.replies : null;
    const own = withOwnVersions(request.requests, replies ?? []);
    return request.requests.flatMap((part, i) => eventsOf(part, own[i], nowMs));
  }
  const named = (all: readonly EventKind[]): KeyEvent[] => all.map(([of, name]) => ({ of, name, key: request.key }));
  switch (request.type) {
    case 'get':
    case 'inspect':
      return [];
    case 'set':
      if (reply.type !== 'set' || !reply.applied) return [];
      return named(
        isPast(request.lifetime, nowMs)
          ? [EXPIRED]
          : [SET_EVENTS[request.as ?? 'string'], ...expiryEvents(request.lifetime, nowMs)],
      );
    case 'delete':
      return reply.type === 'delete' && reply.deleted ? named([DELETED]) : [];
    case 'expire':
      if (reply.type !== 'expire' || !reply.applied) return [];
      return named(
        request.lifetime.type === 'forever' && reply.changed
          ? [['g', 'persist']]
          : expiryEvents(request.lifetime, nowMs),
      );
    case 'increment':
    case 'add':
    case 'append':
    case 'overwrite':
      return request.type === 'overwrite' && request.value.length === 0
        ? []
        : named([['$', STRING_EVENTS[request.type]]]);
    case 'change-hash':
      return reply.type === 'change-hash' ? named(fieldEvents(request.change, reply.count, reply.version === 0)) : [];
    default:
      return assertNever(request, 'request');
  }
}

/**
 * Consecutive changes to one hash are written once and all report its final version (operations/hash-runs.ts). If that is
 * 0, only the last one that removed something has deleted the hash, so the others get another version.
 */
function withOwnVersions(requests: readonly KeyRequest[], replies: readonly KeyReply[]): readonly KeyReply[] {
  const own = [...replies];
  let deletedLater: Uint8Array | undefined;
  for (let i = own.length - 1; i >= 0; i--) {
    const [request, reply] = [requests[i], own[i]];
    if (request?.type !== 'change-hash') deletedLater = undefined;
    else if (reply?.type !== 'change-hash') continue;
    else if (reply.version !== 0) deletedLater = undefined;
    else if (deletedLater !== undefined && bytesEqual(deletedLater, request.key)) own[i] = { ...reply, version: 1 };
    else deletedLater = reply.count > 0 ? request.key : undefined;
  }
  return own;
}

function isPast(lifetime: Lifetime, nowMs: number): boolean {
  return lifetime.type === 'until' && lifetime.atMs <= nowMs;
}

function expiryEvents(lifetime: Lifetime, nowMs: number): readonly EventKind[] {
  if (lifetime.type === 'forever' || lifetime.type === 'keep') return [];
  return [isPast(lifetime, nowMs) ? EXPIRED : ['g', 'expire']];
}

/** @param count The number of fields added or removed. */
function fieldEvents(change: HashChange, count: number, isDeleted: boolean): readonly EventKind[] {
  const { type, of = 'hash' } = change;
  // The commands of other types emit their own events, and the remaining changes move a collection.
  if ((of !== 'hash' && of !== 'set') || type === 'edit' || type === 'rename') return [['g', 'restore']];
  const dependsOnCount =
    of === 'set' || type === 'remove' || type === 'sweep' || (change.type === 'set' && change.onlyNew === true);
  if (dependsOnCount && count === 0) return [];
  const done: EventKind = of === 'set' ? ['s', type === 'remove' ? 'srem' : 'sadd'] : ['h', HASH_EVENTS[type]];
  return isDeleted ? [done, DELETED] : [done];
}
