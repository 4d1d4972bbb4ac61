/** This module measures requests for bounded queues and batches. */
import { LIMITS } from '../base/limits.js';
import type { Field } from './fields.js';
import type { HashChange, KvRequest } from './requests.js';

/** The overhead counted for each part of a transaction. */
const PART_BYTES = 48;

/** The overhead counted for each named field of a hash. */
const FIELD_BYTES = 8;

function namesBytes(names: readonly Uint8Array[]): number {
  return names.reduce((sum, { length }) => sum + length + FIELD_BYTES, 0);
}

function fieldsBytes(fields: readonly Field[]): number {
  return fields.reduce(
    (sum, { name, value, expiresAtMs }) =>
      sum + name.length + value.length + FIELD_BYTES * (expiresAtMs === undefined ? 1 : 2),
    0,
  );
}

function changeBytes(change: HashChange): number {
  switch (change.type) {
    case 'set':
      return fieldsBytes(change.fields);
    case 'edit':
      return fieldsBytes(change.fields) + namesBytes(change.names);
    case 'sweep':
      return 0;
    case 'rename':
      return change.from.length + FIELD_BYTES;
    case 'remove':
      return namesBytes(change.names);
    case 'increment':
      return change.name.length + FIELD_BYTES;
    case 'add':
      return change.name.length + change.delta.length + FIELD_BYTES;
  }
}

/** Returns the bytes of key and value that the request carries, which is what bounded queues count. */
export function requestBytes(request: KvRequest): number {
  switch (request.type) {
    case 'set':
    case 'append':
    case 'overwrite':
      return request.key.length + request.value.length;
    case 'add':
      return request.key.length + request.delta.length;
    case 'change-hash':
      return request.key.length + changeBytes(request.change);
    case 'transaction': {
      let bytes =
        request.script?.bytes ?? (request.script?.program ?? request.lastDeletes ?? request.packed?.bytes)?.length ?? 0;
      for (const { key } of request.unchanged) bytes += key.length + PART_BYTES;
      for (const part of request.requests) bytes += requestBytes(part) + PART_BYTES;
      return bytes;
    }
    case 'scan':
      return request.prefix.length + request.cursor.length;
    case 'count':
    case 'flush':
      return 0;
    case 'get':
      return request.key.length + (request.hash?.type === 'fields' ? namesBytes(request.hash.names) : 0);
    case 'inspect':
    case 'delete':
    case 'expire':
    case 'increment':
      return request.key.length;
  }
}

/** Returns the request's value, borrowed, if it is large enough to be transferred in pieces. */
export function largeValueOf(request: KvRequest): Uint8Array | undefined {
  if (request.type !== 'set' && request.type !== 'append' && request.type !== 'overwrite') return undefined;
  return request.value.length > LIMITS.largeValueBytes ? request.value : undefined;
}
