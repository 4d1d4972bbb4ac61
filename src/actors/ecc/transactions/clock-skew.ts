/**
 * Converts the expiry times of keys and hash fields, so that a TTL keeps its length between nodes whose clocks differ
 * (I43 e). `skewMs` is how far the owner's clock is ahead of the coordinator's.
 */
import { encodeFields, type Field, fieldsIn } from '../../../protocol/fields.js';
import {
  encodeNamedFields,
  decodeNamedFields,
  decodePage,
  pageOf,
} from '../../../core/store/collections/hash-answers.js';
import type { GetRequest, KeyRequest } from '../../../protocol/requests.js';
import type { StoredKey } from '../../../core/store/staged/plan-batch.js';
import type { KeySnapshot } from '../../locked-keys/key-snapshots.js';

export function writeForOwner(write: KeyRequest, skewMs: number): KeyRequest {
  if (skewMs === 0) return write;
  if (write.type === 'change-hash' && 'fields' in write.change)
    return { ...write, change: { ...write.change, fields: write.change.fields.map((field) => shift(field, skewMs)) } };
  if (!('lifetime' in write) || write.lifetime.type !== 'until') return write;
  return { ...write, lifetime: { type: 'until', atMs: Math.max(1, write.lifetime.atMs + skewMs) } };
}

export function storedForOwner(stored: StoredKey | undefined, skewMs: number): StoredKey | undefined {
  if (skewMs === 0 || stored === undefined) return stored;
  const { expiresAtMs, recreate } = stored;
  return {
    ...stored,
    expiresAtMs: expiresAtMs === null ? null : expiresAtMs + skewMs,
    recreate: recreate && (() => recreate().map((write) => writeForOwner(write, skewMs))),
  };
}

export function snapshotForCoordinator(snapshot: KeySnapshot, skewMs: number): KeySnapshot {
  if (skewMs === 0) return snapshot;
  const { expiresAtMs, of, content } = snapshot;
  return {
    ...snapshot,
    expiresAtMs: expiresAtMs === null ? null : expiresAtMs - skewMs,
    content: of === 'hash' ? shiftAll(content, -skewMs) : content,
  };
}

export function replyForCoordinator({ hash }: GetRequest, reply: Uint8Array, skewMs: number): Uint8Array {
  if (skewMs === 0) return reply;
  if (hash?.type === 'fields')
    return encodeNamedFields(decodeNamedFields(reply, hash.names).map((field) => field && shift(field, -skewMs)));
  if (hash?.type === 'page') {
    const { next, fields } = decodePage(reply);
    return pageOf(next, encodeFields(fields.map((field) => shift(field, -skewMs))));
  }
  return hash?.type === 'all' || hash?.type === 'some' ? shiftAll(reply, -skewMs) : reply;
}

function shiftAll(fields: Uint8Array, byMs: number): Uint8Array {
  return encodeFields(fieldsIn(fields).map((field) => shift(field, byMs)));
}

function shift(field: Field, byMs: number): Field {
  return field.expiresAtMs === undefined ? field : { ...field, expiresAtMs: Math.max(1, field.expiresAtMs + byMs) };
}
