/** This module validates whole requests. Clients use it too, so it is apart from the code that executes them. */
import { DcacheError, invalid } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { atomicLimit, atomicLimitOf } from './atomic-limit.js';
import { isBulkPart } from './bulk-sets.js';
import { SCAN_END, type Condition, type KvRequest, type Lifetime } from './requests.js';
import { ALL_DATABASES } from './databases.js';
import { isInt64, parseDecimal } from './number-values.js';
import { checkInteger, checkKey, checkValueBytes } from './request-checks.js';
import { requestBytes } from './request-sizes.js';
import { isMessage, isStaged } from './programs.js';

/** The largest offset into a value, from either end. */
const MAX_OFFSET = Number.MAX_SAFE_INTEGER;

type RequestsByType = { readonly [Request in KvRequest as Request['type']]: Request };

const CHECKS: { readonly [Type in keyof RequestsByType]: (request: RequestsByType[Type]) => void } = {
  get({ key, range, hash }) {
    checkKey(key);
    if (hash?.type === 'page') {
      checkInteger('the start position of a page', hash.from, 0, SCAN_END);
      checkInteger('the page limit', hash.limit, 1, LIMITS.maxScanPage);
    }
    if (hash?.type === 'some') checkInteger('the position of fields', hash.at, 0, SCAN_END - 1);
    if (range === undefined) return;
    checkInteger('the first byte of the range', range.first, -MAX_OFFSET, MAX_OFFSET);
    checkInteger('the last byte of the range', range.last, -MAX_OFFSET, MAX_OFFSET);
  },
  inspect({ key }) {
    checkKey(key);
  },
  set({ key, value, condition, lifetime }) {
    checkKey(key);
    checkValueBytes(value.length);
    checkCondition(condition);
    checkLifetime(lifetime);
  },
  delete({ key, condition }) {
    checkKey(key);
    checkCondition(condition);
  },
  expire({ key, lifetime }) {
    checkKey(key);
    checkLifetime(lifetime);
  },
  increment({ key, delta }) {
    checkKey(key);
    if (!isInt64(delta)) throw invalid('the increment must fit 64 bits');
  },
  add({ key, delta }) {
    checkKey(key);
    if (parseDecimal(delta) !== undefined) return;
    throw invalid(`the number to add is "${delta.slice(0, 40)}"; it must be a decimal number, like 0.5 or -2`);
  },
  append({ key, value }) {
    checkKey(key);
    checkValueBytes(value.length);
  },
  overwrite({ key, offset, value }) {
    checkKey(key);
    checkInteger('the offset', offset, 0, Number.MAX_SAFE_INTEGER);
    // Only a patch can make a string long.
    checkValueBytes(
      offset + value.length,
      value.length > LIMITS.largeValueBytes ? LIMITS.maxValueBytes : LIMITS.maxStringBytes,
    );
  },
  'change-hash'(request) {
    const { key, change } = request;
    checkKey(key);
    if (change.type === 'edit' || change.type === 'rename' || change.type === 'sweep')
      throw invalid(`a change of the kind ${change.type} is internal, and not available to clients`);
    if (change.type === 'increment' && !isInt64(change.delta)) throw invalid('the increment must fit 64 bits');
    if (change.type === 'add' && parseDecimal(change.delta) === undefined) {
      throw invalid(`the number to add is "${change.delta.slice(0, 40)}"; it must be a decimal number, like 0.5 or -2`);
    }
    const bytes = requestBytes(request);
    if (bytes <= LIMITS.maxTransactionBytes) return;
    const max = atomicLimitOf([request]);
    if (bytes <= max) return;
    const message = `the change of a hash has ${bytes} bytes, at most ${max} are allowed`;
    throw new DcacheError('VALUE_TOO_LARGE', `${message}; nothing was changed`);
  },
  transaction(request) {
    const { unchanged, requests } = request;
    const parts = unchanged.length + (request.packed?.count ?? requests.length);
    if (parts === 0 || parts > LIMITS.maxTransactionRequests)
      throw invalid(`the transaction has ${parts} parts; it must have 1 to ${LIMITS.maxTransactionRequests}`);
    for (const { key, version, expiresAtMs } of unchanged) {
      checkKey(key);
      checkInteger('the watched version of a key', version, 0, Number.MAX_SAFE_INTEGER);
      checkInteger('the watched expiry time of a key', expiresAtMs ?? 0, 0, Number.MAX_SAFE_INTEGER);
    }
    for (const part of requests) checkRequest(part);
    if (
      request.isBulk === true &&
      (unchanged.length > 0 || request.script !== undefined || !requests.every(isBulkPart))
    )
      throw invalid(`a bulk set consists of unconditional sets of strings of up to ${LIMITS.maxCompressedBytes} bytes`);
    const bytes = requestBytes(request);
    if (bytes <= LIMITS.maxTransactionBytes || isStaged(request)) return;
    const max = isMessage(request) ? atomicLimit(LIMITS.maxFieldBytes) : atomicLimitOf(requests);
    if (bytes <= max) return;
    const message = `the transaction has ${bytes} bytes, at most ${max} are allowed`;
    throw new DcacheError('VALUE_TOO_LARGE', `${message}; nothing was changed`);
  },
  scan({ prefix, cursor, limit, maxVisits = 1 }) {
    if (prefix.length > LIMITS.maxKeyBytes)
      throw invalid(`the prefix is longer than a key can be (${LIMITS.maxKeyBytes} bytes)`);
    if (cursor.length > LIMITS.maxCursorBytes)
      throw invalid(`the cursor has ${cursor.length} bytes, at most ${LIMITS.maxCursorBytes} are allowed`);
    checkInteger('the page limit', limit, 1, LIMITS.maxScanPage);
    checkInteger('the entries to examine', maxVisits, 1, Number.MAX_SAFE_INTEGER);
  },
  flush({ database = 0 }) {
    checkInteger('the database', database, 0, ALL_DATABASES);
  },
  count: () => undefined,
};

/**
 * Validates a request. Throws INVALID_ARGUMENT, KEY_TOO_LARGE or VALUE_TOO_LARGE, naming the field and the limit. Call
 * it once, where a request enters a node or leaves a client; the request is trusted afterwards.
 */
export function checkRequest<Type extends keyof RequestsByType>(
  request: RequestsByType[Type] & { readonly type: Type },
): void {
  const type: Type = request.type;
  CHECKS[type](request);
}

function checkLifetime(lifetime: Lifetime): void {
  if (lifetime.type === 'ttl') checkInteger('the TTL in ms', lifetime.ttlMs, 1, LIMITS.maxTtlMs);
  if (lifetime.type === 'until')
    checkInteger('the expiry time in ms since 1970', lifetime.atMs, 0, Number.MAX_SAFE_INTEGER);
}

function checkCondition(condition: Condition): void {
  if (condition.type === 'version')
    checkInteger('the version of a condition', condition.version, 1, Number.MAX_SAFE_INTEGER);
}
