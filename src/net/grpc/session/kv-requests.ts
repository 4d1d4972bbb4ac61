/** Converts requests between internal and generated types. Buffers are passed on, not copied. */
import { ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError, invalid } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { partsOf } from '../../../protocol/bulk-sets.js';
import { decodeChange, decodeFieldQuery, encodeChange, encodeFieldQuery } from '../../../protocol/codecs/hash-codec.js';
import { withWriteId } from '../../../protocol/completions.js';
import { decodeWriteId, encodeWriteId } from '../../../protocol/write-ids.js';
import { isExtendedRequest } from '../../../protocol/extended-requests.js';
import {
  ALWAYS,
  NO_EXPIRY,
  LIFETIME_CONDITIONS,
  type Condition,
  type FieldQuery,
  type KvRequest,
  type Lifetime,
  type LifetimeCondition,
  documentSet,
} from '../../../protocol/requests.js';
import {
  LifetimeCondition as WireLifetimeCondition,
  type Condition as WireCondition,
  type ExpireRequest,
  type KvRequest as WireEnvelope,
  type SetRequest,
  type TransactionRequest,
  type DocumentRequest,
} from '../generated/dcache/v1/kv.js';
import { documentNumber, tryDocumentOf } from '../../../protocol/data-types.js';

export type WireRequest = NonNullable<WireEnvelope['request']>;

/** Converts a request. Throws a DcacheError if it is missing or inconsistent. */
export function readRequest(wire: WireRequest | undefined): KvRequest {
  if (wire === undefined)
    throw new DcacheError('INVALID_ARGUMENT', 'the request is missing or of a kind that this version does not know');
  switch (wire.$case) {
    case 'get': {
      const { key, range, notesMiss, watchesMiss, hash, claim } = wire.value;
      if (claim !== undefined && (hash !== undefined || claim.durationMs > LIMITS.maxRequestTimeoutMs))
        throw invalid(`a claim lasts up to ${LIMITS.maxRequestTimeoutMs} ms, and excludes hash`);
      if ((range ?? hash ?? claim) === undefined && notesMiss !== true) return { type: 'get', key };
      if (range !== undefined && hash !== undefined) throw invalid('range and hash are mutually exclusive');
      return {
        type: 'get',
        key,
        ...(range === undefined ? {} : { range }),
        ...(notesMiss === true ? { notesMiss } : {}),
        ...(notesMiss === true && watchesMiss === true ? { watchesMiss } : {}),
        ...(claim === undefined ? {} : { claim, notesMiss: true }),
        ...(hash === undefined ? {} : { hash: decodeAll(hash, decodeFieldQuery) }),
      };
    }
    case 'set':
      return readSet(wire.value);
    case 'delete': {
      const { key, condition, returnOld } = wire.value;
      return { type: 'delete', key, condition: readCondition(condition), ...(returnOld === true ? { returnOld } : {}) };
    }
    case 'inspect':
      return { type: 'inspect', key: wire.value.key, ...(wire.value.isUse === true && { isUse: true }) };
    case 'expire':
      return readExpire(wire.value);
    case 'increment':
      return { type: 'increment', key: wire.value.key, delta: BigInt(wire.value.delta) };
    case 'add':
      return { type: 'add', key: wire.value.key, delta: wire.value.delta };
    case 'overwrite':
      return { type: 'overwrite', key: wire.value.key, offset: wire.value.offset, value: wire.value.value };
    case 'changeHash':
      return { type: 'change-hash', key: wire.value.key, change: decodeAll(wire.value.change, decodeChange) };
    case 'transaction':
      return readTransaction(wire.value);
    case 'newer': {
      const { request } = wire.value;
      return request?.$case === 'document' ? readDocumentRequest(request.value) : readRequest(request);
    }
    case 'append':
      return { type: 'append', key: wire.value.key, value: wire.value.value };
    case 'scan': {
      const { prefix, cursor, withValues, withHashes, withFieldExpiry, withDocuments, partition } = wire.value;
      const limit = wire.value.limit === 0 ? LIMITS.defaultScanPage : wire.value.limit;
      const hashes =
        withHashes === true
          ? {
              withHashes,
              ...(withFieldExpiry === true && { withFieldExpiry }),
              ...(withDocuments === true && { withDocuments }),
              ...(wire.value.skipsCollections === true && { skipsCollections: true as const }),
            }
          : {};
      const effect = wire.value.invalidates === true && { invalidates: true as const };
      return { type: 'scan', prefix, cursor, withValues, ...hashes, ...effect, limit, ...onlyPartition(partition) };
    }
    case 'count':
      return {
        type: 'count',
        ...onlyPartition(wire.value.partition),
        ...(wire.value.onlyExpiring === true && { onlyExpiring: true }),
      };
    case 'flush': {
      const { partition, database, fromTag } = wire.value;
      return {
        type: 'flush',
        ...onlyPartition(partition),
        ...(database === undefined ? {} : { database }),
        ...(fromTag !== undefined && { fromTag }),
      };
    }
  }
}

/** Works like `readRequest`, and includes the ID of a write. */
export function readEnvelope({ request: wire, writeId }: WireEnvelope): KvRequest {
  return withWriteId(readRequest(wire), writeId && decodeAll(writeId, decodeWriteId, 'write ID'));
}

export function encodedWriteId({ writeId }: KvRequest): Uint8Array | undefined {
  return writeId && encodeWriteId(new ByteWriter(32), writeId).finish();
}

/** Decodes all of `bytes` with `read`. Throws INVALID_ARGUMENT if they are malformed. */
function decodeAll<T>(bytes: Uint8Array, read: (reader: ByteReader) => T, what = 'hash operation'): T {
  try {
    const reader = new ByteReader(bytes);
    const value = read(reader);
    reader.end();
    return value;
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    throw new DcacheError('INVALID_ARGUMENT', `the ${what} cannot be decoded: ${error.message}`, {
      cause: error,
    });
  }
}

function onlyPartition(partition: number | undefined): { partition?: number } {
  return partition === undefined ? {} : { partition };
}

function readSet(wire: SetRequest): KvRequest {
  const { key, value, condition, returnOld } = wire;
  return { type: 'set', key, value, lifetime: readLifetime(wire), returnOld, condition: readCondition(condition) };
}

function readDocumentRequest({ kind, keepsType, request: wire }: DocumentRequest): KvRequest {
  const as = tryDocumentOf(kind);
  const request = readRequest(wire);
  if (as !== undefined && request.type === 'get') return { as, ...request };
  if (as !== undefined && request.type === 'set') return documentSet(request, as, keepsType);
  throw new DcacheError('INVALID_ARGUMENT', 'the document is of a kind that this version does not know');
}

function readExpire({ key, conditions, returnValue, ...times }: ExpireRequest): KvRequest {
  return {
    type: 'expire',
    key,
    lifetime: readLifetime({ ...times, keepTtl: false }),
    ...(conditions.length > 0 ? { conditions: conditions.map(readLifetimeCondition) } : {}),
    ...(returnValue === true ? { returnValue } : {}),
  };
}

interface WireTimes {
  readonly ttlMs: number;
  readonly endsAtMs?: number | undefined;
  readonly keepTtl: boolean;
}

function readLifetime({ ttlMs, endsAtMs, keepTtl }: WireTimes): Lifetime {
  if (ttlMs === 0 && endsAtMs === undefined && !keepTtl) return NO_EXPIRY;
  const given = [ttlMs !== 0, endsAtMs !== undefined, keepTtl].filter(Boolean).length;
  if (given > 1) throw new DcacheError('INVALID_ARGUMENT', 'ttl_ms, ends_at_ms and keep_ttl are mutually exclusive');
  if (keepTtl) return { type: 'keep' };
  if (endsAtMs !== undefined) return { type: 'until', atMs: endsAtMs };
  return { type: 'ttl', ttlMs };
}

const WIRE_LIFETIME_CONDITIONS: Readonly<Record<LifetimeCondition, WireLifetimeCondition>> = {
  none: WireLifetimeCondition.LIFETIME_CONDITION_NONE,
  some: WireLifetimeCondition.LIFETIME_CONDITION_SOME,
  longer: WireLifetimeCondition.LIFETIME_CONDITION_LONGER,
  shorter: WireLifetimeCondition.LIFETIME_CONDITION_SHORTER,
};

function readLifetimeCondition(wire: WireLifetimeCondition): LifetimeCondition {
  const condition = LIFETIME_CONDITIONS.find((known) => WIRE_LIFETIME_CONDITIONS[known] === wire);
  if (condition === undefined)
    throw new DcacheError('INVALID_ARGUMENT', 'a TTL condition is of a kind that this version does not know');
  return condition;
}

function readTransaction({ unchanged, requests, script, bulk, sharesReply }: TransactionRequest): KvRequest {
  const parts = requests.map(({ request, valueBytes, writeId }) => {
    if (valueBytes > 0 || (writeId?.length ?? 0) > 0)
      throw invalid('the requests of a transaction take neither value_bytes nor write_id');
    // This is checked first, because deeply nested transactions would overflow the stack.
    const part = request?.$case === 'transaction' ? undefined : readRequest(request);
    if (part !== undefined && 'key' in part && part.type !== 'transaction') return part;
    throw new DcacheError('INVALID_ARGUMENT', 'a transaction must consist of single-key requests');
  });
  const seen = unchanged.map(({ key, version, endsAtMs }) => {
    return { key, version, expiresAtMs: endsAtMs === 0 ? null : endsAtMs };
  });
  const key = (parts[0] ?? seen[0])?.key ?? EMPTY_BYTES;
  return {
    type: 'transaction',
    key,
    unchanged: seen,
    requests: parts,
    ...(script && { script }),
    ...(bulk === true && { isBulk: true }),
    ...(bulk === true && sharesReply === true && { sharesReply }),
  };
}

/** Converts a condition. `false` is refused, because it could mean the opposite condition or none. */
function readCondition(wire: WireCondition | undefined): Condition {
  const { condition } = wire ?? {};
  if (condition?.value === false)
    throw invalid(`the condition has ${condition.$case}: false; set absent or present to true, or omit the condition`);
  if (wire?.miss && condition?.$case !== 'absent') throw invalid('a condition with miss needs absent: true');
  switch (condition?.$case) {
    case undefined:
      return ALWAYS;
    case 'absent':
      return wire?.miss === undefined ? { type: 'absent' } : { type: 'absent', miss: wire.miss };
    case 'present':
      return { type: 'present' };
    case 'version':
      return { type: 'version', version: condition.value };
  }
}

export function writeRequest(request: KvRequest): WireRequest {
  const wire = writeFields(request);
  if ((wire.$case === 'get' || wire.$case === 'set') && 'as' in request && request.as !== undefined) {
    // The protocol has a form of its own for documents, so that no receiver takes one for a string.
    const value = { kind: documentNumber(request.as), keepsType: 'keepsType' in request, request: wire };
    return { $case: 'newer', value: { request: { $case: 'document', value } } };
  }
  if (!isExtendedRequest(request)) return wire;
  switch (wire.$case) {
    case 'get':
    case 'set':
    case 'delete':
    case 'expire':
      return { $case: 'newer', value: { request: wire } };
    default:
      return wire;
  }
}

function writeFields(request: KvRequest): WireRequest {
  switch (request.type) {
    case 'get': {
      const { key, range, notesMiss, watchesMiss, hash, claim } = request;
      return {
        $case: 'get',
        value: { key, range, notesMiss, watchesMiss, claim, hash: hash && encodedFieldQuery(hash) },
      };
    }
    case 'set': {
      const { key, value, lifetime, returnOld } = request;
      const keepTtl = lifetime.type === 'keep';
      const condition = writeCondition(request.condition);
      const { ttlMs, endsAtMs } = writeLifetime(lifetime);
      return { $case: 'set', value: { key, value, ttlMs, endsAtMs, keepTtl, condition, returnOld } };
    }
    case 'delete': {
      const { key, condition, returnOld } = request;
      return { $case: 'delete', value: { key, condition: writeCondition(condition), returnOld } };
    }
    case 'inspect':
      return { $case: 'inspect', value: { key: request.key, isUse: request.isUse } };
    case 'expire': {
      const { key, lifetime, returnValue } = request;
      const conditions = (request.conditions ?? []).map((condition) => WIRE_LIFETIME_CONDITIONS[condition]);
      return { $case: 'expire', value: { key, ...writeLifetime(lifetime), conditions, returnValue } };
    }
    case 'increment':
      return { $case: 'increment', value: { key: request.key, delta: request.delta.toString() } };
    case 'add':
      return { $case: 'add', value: { key: request.key, delta: request.delta } };
    case 'append':
      return { $case: 'append', value: { key: request.key, value: request.value } };
    case 'overwrite':
      return { $case: 'overwrite', value: { key: request.key, offset: request.offset, value: request.value } };
    case 'change-hash': {
      const { key, change } = request;
      return { $case: 'changeHash', value: { key, change: written((writer) => encodeChange(writer, change)) } };
    }
    case 'transaction': {
      const unchanged = request.unchanged.map(({ key, version, expiresAtMs }) => {
        return { key, version, endsAtMs: expiresAtMs ?? 0 };
      });
      const requests = partsOf(request).map((part) => {
        return { id: 0, timeoutMs: 0, forwarded: false, request: writeRequest(part), valueBytes: 0 };
      });
      const { script, isBulk: bulk, sharesReply } = request;
      return { $case: 'transaction', value: { unchanged, requests, script, bulk, sharesReply } };
    }
    case 'scan': {
      const { prefix, cursor, limit, withValues, withHashes, withFieldExpiry, withDocuments, partition } = request;
      return {
        $case: 'scan',
        value: {
          prefix,
          cursor,
          limit,
          withValues,
          withHashes,
          withFieldExpiry,
          withDocuments,
          skipsCollections: request.skipsCollections,
          invalidates: request.invalidates,
          partition,
        },
      };
    }
    case 'count':
      return { $case: 'count', value: { partition: request.partition, onlyExpiring: request.onlyExpiring } };
    case 'flush':
      return {
        $case: 'flush',
        value: { partition: request.partition, database: request.database, fromTag: request.fromTag },
      };
  }
}

function encodedFieldQuery(query: FieldQuery): Uint8Array {
  return written((writer) => encodeFieldQuery(writer, query));
}

function written(write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter();
  write(writer);
  return writer.finish();
}

function writeLifetime(lifetime: Lifetime): Omit<WireTimes, 'keepTtl'> {
  const endsAtMs = lifetime.type === 'until' ? lifetime.atMs : undefined;
  return { ttlMs: lifetime.type === 'ttl' ? lifetime.ttlMs : 0, endsAtMs };
}

function writeCondition(condition: Condition): WireCondition | undefined {
  switch (condition.type) {
    case 'always':
      return undefined;
    case 'absent':
      return { condition: { $case: 'absent', value: true }, miss: condition.miss };
    case 'present':
      return { condition: { $case: 'present', value: true } };
    case 'version':
      return { condition: { $case: 'version', value: condition.version } };
  }
}
