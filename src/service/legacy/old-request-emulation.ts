/**
 * This module emulates requests that release 0.1.0 does not support, for as long as a node of that release is in the
 * cluster. It reads the value, writes on condition that the version is unchanged, and retries if another client was
 * faster. Each request is therefore atomic, with one exception: a change to the TTL alone keeps the version, and goes
 * unnoticed between the read and the write.
 */
import { EMPTY_BYTES, fromLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { releaseOnAllNodes } from '../../core/cluster/cluster-version.js';
import { encodeAny } from '../../protocol/codecs/any-value.js';
import { lengthRefusal, overwritten } from '../../core/store/operations/append.js';
import { partOf } from '../../core/store/operations/get.js';
import { added } from '../../core/store/operations/increment.js';
import { conditionHolds, mayExpireAt } from '../../core/store/operations/write-options.js';
import { ALWAYS, type Condition, type KvRequest, type Lifetime } from '../../protocol/requests.js';
import type { Ask, KvAnswer } from '../ask.js';

export const UPGRADE_REQUIRED = `transactions need ${releaseOnAllNodes('transactions')}: dcache cluster status lists the older nodes`;

type AnswerOf<Type extends KvAnswer['type']> = Extract<KvAnswer, { type: Type }>;
type RequestOf<Type extends KvRequest['type']> = Extract<KvRequest, { type: Type }>;
type Rejected = Extract<ReturnType<typeof added>, { type: 'rejected' }>;

/**
 * Emulates a request. Rejects with a DcacheError.
 * @param request A request for which `isExtendedRequest` holds.
 * @param ask Executes the old kinds of requests.
 */
export async function emulateWithOldRequests(ask: Ask, request: KvRequest, nowMs: () => number): Promise<KvAnswer> {
  switch (request.type) {
    case 'get': {
      const answer = await sendTyped(ask, { type: 'get', key: request.key });
      if (answer.value !== null && request.hash?.type === 'any') {
        return { ...answer, value: encodeAny(undefined, answer.value) };
      }
      if (answer.value === null || request.range === undefined) return answer;
      return { ...answer, value: answer.value.slice(...partOf(answer.value.length, request.range)) };
    }
    case 'set':
      return set(ask, request, nowMs);
    case 'delete':
      return take(ask, request);
    case 'expire':
      return expire(ask, request, nowMs);
    case 'add':
      return change(ask, request.key, (before) => {
        const value = added(before ?? undefined, request.delta);
        if (typeof value !== 'string') return value;
        return { value: fromLatin1(value), toReply: (version) => ({ type: 'add', value, version }) };
      });
    case 'overwrite':
      if (request.value.length === 0) {
        const { valueBytes, version } = await sendTyped(ask, { type: 'inspect', key: request.key });
        return { type: 'overwrite', valueBytes, version };
      }
      return change(ask, request.key, (before) => {
        const { offset, value: patch } = request;
        const refusal = lengthRefusal(offset + patch.length);
        if (refusal !== undefined) return refusal;
        const value = overwritten(before ?? EMPTY_BYTES, offset, patch);
        return { value, toReply: (version) => ({ type: 'overwrite', valueBytes: value.length, version }) };
      });
    case 'transaction':
      throw new DcacheError('INVALID_ARGUMENT', UPGRADE_REQUIRED);
    default:
      return ask(request);
  }
}

/** Executes a request whose reply has the same type. */
async function sendTyped<Type extends KvRequest['type']>(ask: Ask, request: RequestOf<Type>): Promise<AnswerOf<Type>> {
  const answer = await ask(request);
  if (answer.type !== request.type)
    throw new DcacheError('INTERNAL', `a ${request.type} was answered by ${answer.type}`);
  return answer as AnswerOf<Type>;
}

/**
 * Emulates a set with an absolute expiry time. A time in the past deletes the value that the set would have replaced.
 */
function set(ask: Ask, request: RequestOf<'set'>, nowMs: () => number): Promise<KvAnswer> {
  const lifetime = toLegacyLifetime(request.lifetime, nowMs());
  if (lifetime !== 'expired') return ask({ ...request, lifetime });
  const { key, condition } = request;
  return retryOnConflict(async () => {
    const { value, version } = await sendTyped(ask, { type: 'get', key });
    const old = request.returnOld ? value : null;
    const before = value === null ? undefined : { version, expiresAtMs: Infinity };
    if (!conditionHolds(condition, before)) return { type: 'set', applied: false, version, old };
    const done = value === null || (await deleteVersion(ask, key, version));
    return done ? { type: 'set', applied: true, version: 0, old } : undefined;
  });
}

/** Deletes a value and returns it. */
function take(ask: Ask, { key, condition }: RequestOf<'delete'>): Promise<KvAnswer> {
  return retryOnConflict(async () => {
    const { value: old, version } = await sendTyped(ask, { type: 'get', key });
    const shouldDelete = old !== null && conditionHolds(condition, { version, expiresAtMs: Infinity });
    if (!shouldDelete) return { type: 'delete', deleted: false, old };
    return (await deleteVersion(ask, key, version)) ? { type: 'delete', deleted: true, old } : undefined;
  });
}

function expire(ask: Ask, request: RequestOf<'expire'>, nowMs: () => number): Promise<KvAnswer> {
  const { key, conditions, returnValue } = request;
  return retryOnConflict(async () => {
    const before = await sendTyped(ask, { type: 'inspect', key });
    const { value, version } =
      returnValue === true ? await sendTyped(ask, { type: 'get', key }) : { value: undefined, version: before.version };
    const oldValue = value === undefined ? {} : { value };
    if (!before.found || version === 0) return { type: 'expire', changed: false, applied: false, ...oldValue };
    const now = nowMs();
    const lifetime = toLegacyLifetime(request.lifetime, now);
    const expiresAtMs = lifetime === 'expired' ? now : lifetime.type === 'ttl' ? now + lifetime.ttlMs : Infinity;
    if (!mayExpireAt(conditions, before.ttlMs === null ? Infinity : now + before.ttlMs, expiresAtMs))
      return { type: 'expire', changed: false, applied: false, ...oldValue };
    if (lifetime === 'expired') {
      const deleted = await deleteVersion(ask, key, version);
      return deleted ? { type: 'expire', changed: true, applied: true, ...oldValue } : undefined;
    }
    const { changed } = await sendTyped(ask, { type: 'expire', key, lifetime });
    return { type: 'expire', changed, applied: true, ...oldValue };
  });
}

interface Change {
  readonly value: Uint8Array;
  readonly toReply: (version: number) => KvAnswer;
}

/** Replaces the value with the result of `next`, keeping its TTL. */
function change(ask: Ask, key: Uint8Array, next: (value: Uint8Array | null) => Change | Rejected): Promise<KvAnswer> {
  return retryOnConflict(async () => {
    const before = await sendTyped(ask, { type: 'get', key });
    const after = next(before.value);
    if ('code' in after) throw new DcacheError(after.code, after.message);
    const condition: Condition =
      before.value === null ? { type: 'absent' } : { type: 'version', version: before.version };
    const { value } = after;
    const lifetime = { type: 'keep' } as const;
    const { applied, version } = await sendTyped(ask, {
      type: 'set',
      key,
      value,
      lifetime,
      condition,
      returnOld: false,
    });
    return applied ? after.toReply(version) : undefined;
  });
}

async function deleteVersion(ask: Ask, key: Uint8Array, version: number): Promise<boolean> {
  const condition = version === 0 ? ALWAYS : ({ type: 'version', version } as const);
  return (await sendTyped(ask, { type: 'delete', key, condition })).deleted;
}

function toLegacyLifetime(lifetime: Lifetime, nowMs: number): Lifetime | 'expired' {
  if (lifetime.type !== 'until') return lifetime;
  const ttlMs = lifetime.atMs - nowMs;
  return ttlMs <= 0 ? 'expired' : { type: 'ttl', ttlMs: Math.min(ttlMs, LIMITS.maxTtlMs) };
}

/** Retries until no concurrent write interferes. */
async function retryOnConflict(attempt: () => Promise<KvAnswer | undefined>): Promise<KvAnswer> {
  const deadlineMs = performance.now() + LIMITS.defaultRequestTimeoutMs;
  do {
    const answer = await attempt();
    if (answer !== undefined) return answer;
  } while (performance.now() < deadlineMs);
  throw new DcacheError('OVERLOADED', 'the key keeps being modified concurrently; nothing was changed, try again');
}
