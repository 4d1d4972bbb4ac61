/** This module derives Redis keyspace notification events from a request and its reply, as far as those reveal them. */
import { assertNever } from '../../base/assert.js';
import type { EventClass, HashChange, KeyEvent, KvReply, KvRequest, Lifetime } from '../requests.js';

type Happening = readonly [of: EventClass, name: string];

const DELETED: Happening = ['g', 'del'];
const OF_STRINGS = { increment: 'incrby', add: 'incrbyfloat', append: 'append', overwrite: 'setrange' } as const;
const OF_HASHES = { set: 'hset', remove: 'hdel', increment: 'hincrby', add: 'hincrbyfloat' } as const;

/**
 * Returns a request's events in order, or none if it changed nothing. Keys are borrowed from the request.
 * @param nowMs The wall-clock time at which the request was decided.
 */
export function eventsOf(request: KvRequest, reply: KvReply | undefined, nowMs: number): readonly KeyEvent[] {
  if (reply === undefined || reply.type === 'rejected' || !('key' in request)) return [];
  if (request.type === 'transaction') {
    const replies = reply.type === 'transaction' ? reply.replies : null;
    return request.requests.flatMap((part, i) => eventsOf(part, replies?.[i], nowMs));
  }
  const named = (all: readonly Happening[]): KeyEvent[] => all.map(([of, name]) => ({ of, name, key: request.key }));
  switch (request.type) {
    case 'get':
    case 'inspect':
      return [];
    case 'set':
      return reply.type === 'set' && reply.applied ? named([['$', 'set'], ...ofEnd(request.lifetime, nowMs)]) : [];
    case 'delete':
      return reply.type === 'delete' && reply.deleted ? named([DELETED]) : [];
    case 'expire':
      if (reply.type !== 'expire' || !reply.applied) return [];
      return named(
        request.lifetime.type === 'forever' && reply.changed ? [['g', 'persist']] : ofEnd(request.lifetime, nowMs),
      );
    case 'increment':
    case 'add':
    case 'append':
    case 'overwrite':
      return request.type === 'overwrite' && request.value.length === 0 ? [] : named([['$', OF_STRINGS[request.type]]]);
    case 'change-hash':
      return reply.type === 'change-hash' ? named(ofFields(request.change, reply.count, reply.version === 0)) : [];
    default:
      return assertNever(request, 'request');
  }
}

function ofEnd(lifetime: Lifetime, nowMs: number): readonly Happening[] {
  if (lifetime.type === 'forever' || lifetime.type === 'keep') return [];
  return [lifetime.type === 'until' && lifetime.atMs <= nowMs ? DELETED : ['g', 'expire']];
}

/** @param count The number of fields added or removed. */
function ofFields(change: HashChange, count: number, isGone: boolean): readonly Happening[] {
  const { type, of = 'hash' } = change;
  // The commands of the other types say themselves what they have done; what is left brings a collection from elsewhere.
  if ((of !== 'hash' && of !== 'set') || type === 'edit' || type === 'rename') return [['g', 'restore']];
  const goesByCount = of === 'set' || type === 'remove' || (change.type === 'set' && change.onlyNew === true);
  if (goesByCount && count === 0) return [];
  const done: Happening = of === 'set' ? ['s', type === 'remove' ? 'srem' : 'sadd'] : ['h', OF_HASHES[type]];
  return isGone ? [done, DELETED] : [done];
}
