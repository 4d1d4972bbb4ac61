/** Converts replies between internal and generated types. Buffers are passed on, not copied. */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError, isErrorCode } from '../../../base/errors.js';
import { type Collection, collectionNumber, tryCollectionOf } from '../../../protocol/collection.js';
import { type DocumentKind, documentNumber, tryDocumentOf } from '../../../protocol/data-types.js';
import { asRejection, type KeyReply, type InlineReply } from '../../../protocol/replies.js';
import type { ErrorReply as WireError, KvReply as WireEnvelope } from '../generated/dcache/v1/kv.js';

export type WireReply = NonNullable<WireEnvelope['reply']>;
export function writeReply(reply: InlineReply): WireReply {
  switch (reply.type) {
    case 'get': {
      const { value, version, miss, isClaimed } = reply;
      return { $case: 'get', value: { found: value !== null, value: value ?? EMPTY_BYTES, version, miss, isClaimed } };
    }
    case 'set': {
      const { applied, version, old } = reply;
      return { $case: 'set', value: { applied, version, oldFound: old !== null, oldValue: old ?? EMPTY_BYTES } };
    }
    case 'delete':
      return { $case: 'delete', value: { deleted: reply.deleted, oldValue: reply.old ?? undefined } };
    case 'inspect': {
      const { found, version, valueBytes, ttlMs, expiresAtMs, fieldCount, of, as } = reply;
      const document = as && documentNumber(as);
      const collection = of && collectionNumber(of);
      const times = { expires: ttlMs !== null, ttlMs: ttlMs ?? 0, endsAtMs: expiresAtMs ?? 0 };
      return { $case: 'inspect', value: { found, version, valueBytes, ...times, fieldCount, collection, document } };
    }
    case 'expire': {
      const { changed, applied, value } = reply;
      return { $case: 'expire', value: { changed, applied, value: value ?? undefined } };
    }
    case 'increment':
      return { $case: 'increment', value: { value: reply.value.toString(), version: reply.version } };
    case 'add':
      return { $case: 'add', value: { value: reply.value, version: reply.version } };
    case 'append':
    case 'overwrite':
      return { $case: reply.type, value: { valueBytes: reply.valueBytes, version: reply.version } };
    case 'change-hash':
      return {
        $case: 'changeHash',
        value: { count: reply.count, value: reply.value ?? undefined, version: reply.version },
      };
    case 'transaction': {
      const replies = (reply.replies ?? []).map((part) => ({ id: 0, reply: writeReply(part), valueBytes: 0 }));
      return { $case: 'transaction', value: { applied: reply.replies !== null, replies, told: reply.encodedReply } };
    }
    case 'scan': {
      const entries = reply.entries.map(({ of, as, ...entry }) => {
        return {
          ...entry,
          ttlMs: entry.ttlMs ?? 0,
          collection: of && collectionNumber(of),
          document: as && documentNumber(as),
        };
      });
      return { $case: 'scan', value: { entries, cursor: reply.cursor } };
    }
    case 'count':
      return { $case: 'count', value: { keys: reply.keys, marked: [...(reply.otherDbKeys ?? [])] } };
    case 'flush':
      return { $case: 'flush', value: { removed: reply.removed } };
    case 'rejected':
      return writeError(reply);
  }
}

/** Converts a collection type. An unknown type is read as a hash, since this version can do nothing more with it. */
function ofCollection(number: number | undefined): { readonly of?: Collection } {
  const of = number === undefined ? undefined : tryCollectionOf(number);
  return of === undefined || of === 'hash' ? {} : { of };
}

function ofDocument(number: number | undefined): { readonly as?: DocumentKind } {
  const as = number === undefined ? undefined : tryDocumentOf(number);
  return as === undefined ? {} : { as };
}

export function writeError({ code, message }: Pick<DcacheError, 'code' | 'message'>): WireReply {
  const isNew = code === 'WRONG_TYPE';
  const value = isNew ? { code: 'INVALID_ARGUMENT', message, newerCode: code } : { code, message };
  return { $case: 'error', value };
}

function readError({ code, message, newerCode }: WireError): DcacheError {
  const wireCode = newerCode ?? code;
  return new DcacheError(isErrorCode(wireCode) ? wireCode : 'OUTCOME_UNKNOWN', message);
}

/** Converts a reply. Throws the DcacheError that it carries, or OUTCOME_UNKNOWN if it cannot be interpreted. */
export function readReply(wire: WireReply | undefined): InlineReply {
  switch (wire?.$case) {
    case undefined:
      throw new DcacheError('OUTCOME_UNKNOWN', 'the node sent a reply that this version does not know');
    case 'error':
      throw readError(wire.value);
    case 'get': {
      const { found, value: bytes, version, miss, isClaimed } = wire.value;
      const value = found ? bytes : null;
      if (isClaimed !== undefined) return { type: 'get', value, version, isClaimed, ...(miss && { miss }) };
      return miss === undefined ? { type: 'get', value, version } : { type: 'get', value, version, miss };
    }
    case 'set': {
      const { applied, version, oldFound, oldValue } = wire.value;
      return { type: 'set', applied, version, old: oldFound ? oldValue : null };
    }
    case 'delete': {
      const { deleted, oldValue } = wire.value;
      return { type: 'delete', deleted, ...(oldValue === undefined ? {} : { old: oldValue }) };
    }
    case 'inspect': {
      const { found, version, valueBytes, expires, ttlMs, endsAtMs, fieldCount } = wire.value;
      const times = { ttlMs: expires ? ttlMs : null, expiresAtMs: expires ? endsAtMs : null };
      const fields = fieldCount === undefined ? {} : { fieldCount, ...ofCollection(wire.value.collection) };
      return { type: 'inspect', found, version, valueBytes, ...times, ...fields, ...ofDocument(wire.value.document) };
    }
    case 'expire': {
      const { changed, applied, value } = wire.value;
      return { type: 'expire', changed, applied, ...(value === undefined ? {} : { value }) };
    }
    case 'increment':
      return { type: 'increment', value: BigInt(wire.value.value), version: wire.value.version };
    case 'add':
      return { type: 'add', value: wire.value.value, version: wire.value.version };
    case 'append':
    case 'overwrite':
      return { type: wire.$case, valueBytes: wire.value.valueBytes, version: wire.value.version };
    case 'changeHash': {
      const { count, value, version } = wire.value;
      return { type: 'change-hash', count, value: value ?? null, version };
    }
    case 'transaction': {
      const { applied, replies, told: encodedReply } = wire.value;
      return {
        type: 'transaction',
        replies: applied ? replies.map(readPart) : null,
        ...(encodedReply === undefined ? {} : { encodedReply }),
      };
    }
    case 'scan': {
      const entries = wire.value.entries.map(({ key, value, version, ttlMs, isHash, collection, document }) => ({
        key,
        value,
        version,
        ttlMs: ttlMs === 0 ? null : ttlMs,
        ...(isHash === true ? { isHash, ...ofCollection(collection) } : ofDocument(document)),
      }));
      return { type: 'scan', entries, cursor: wire.value.cursor };
    }
    case 'count': {
      const { keys, marked: otherDbKeys } = wire.value;
      return { type: 'count', keys, ...(otherDbKeys.length === 0 ? {} : { otherDbKeys }) };
    }
    case 'flush':
      return { type: 'flush', removed: wire.value.removed };
  }
}

function readPart({ reply }: WireEnvelope): KeyReply {
  if (reply?.$case === 'error') {
    return asRejection(readError(reply.value));
  }
  const part = reply?.$case === 'transaction' ? undefined : readReply(reply);
  if (part === undefined || !isKeyReply(part))
    throw new DcacheError('OUTCOME_UNKNOWN', 'the node sent a transaction reply that this version does not know');
  return part;
}

function isKeyReply(reply: InlineReply): reply is Exclude<KeyReply, { type: 'rejected' }> {
  return !['scan', 'count', 'flush', 'transaction', 'rejected'].includes(reply.type);
}

export type ReplyMessage<Kind> = Extract<WireReply, { $case: Kind }> extends { value: infer Message } ? Message : never;

/**
 * Extracts the message of the given kind for a unary call. The router always answers a request with a reply of the same
 * kind.
 */
export function replyMessage<Kind extends WireReply['$case']>(kind: Kind, reply: WireReply): ReplyMessage<Kind> {
  assert(reply.$case === kind, 'a reply has the type of its request');
  return reply.value as ReplyMessage<Kind>;
}
