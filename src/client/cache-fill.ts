/**
 * Reads a key for `getOrSet`, and computes and stores its value if it is missing or stale.
 *
 * The cache is optional here: if it is unavailable or refuses a value, the caller gets the computed one. An invalidated
 * value is never stored. A missing key is set only while the cluster still knows its miss (store/noted-misses.ts), and a
 * stale one only while it has the version that was read. Claims (service/claims.ts) merely choose who computes.
 */
import { toLatin1 } from '../base/bytes.js';
import { asDcacheError, DcacheError, type ErrorCode, reasonOf } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Condition, GetRequest, KvRequest, Lifetime } from '../protocol/requests.js';
import { pause } from '../platform/system/pause.js';
import { clearTimeout, nowMs, setTimeout } from '../platform/system/real-timers.js';
import type { Events } from './events.js';
import type { CallOptions } from './options.js';
import type { ReplyTo, Requester } from './requester.js';
import { withinCall } from './tracing.js';

/** Errors caused by an application bug or a deliberate cancellation, which computing the value would hide. */
const CALLER_ERRORS = new Set<ErrorCode>([
  'INVALID_ARGUMENT',
  'KEY_TOO_LARGE',
  'CANCELLED',
  'VALUE_UNREADABLE',
  'WRONG_TYPE',
]);

/** A caller waits for this many claims' time, and then computes without one. */
const AWAITED_CLAIMS = 2;
/** A node that holds too many replies answers at once. */
const MIN_CLAIM_INTERVAL_MS = 20;
/** A client does not refresh a key again for this long after a failure, or after finding that another does. */
const REFRESH_PAUSE_MS = 1_000;
const FIRST_BYTE = { first: 0, last: 0 };

export interface Serializer<V> {
  readonly encode: (value: V) => Uint8Array;
  /** Takes ownership of `bytes`. */
  readonly decode: (bytes: Uint8Array) => V;
}

export interface ComputeRequest<V> {
  readonly key: Uint8Array;
  readonly produce: () => V | Promise<V>;
  /** It includes `staleMs`. */
  readonly lifetime: Lifetime;
  readonly call: CallOptions;
  /** The next three are those of `GetOrSetOptions`. */
  readonly computeOnce: boolean;
  readonly computeTimeoutMs: number;
  readonly staleMs: number;
  /** Whether a caller fails instead of computing too, once it has waited for its `call.timeoutMs`. */
  readonly isImpatient: boolean;
}

/** A value, with its encoded bytes if they are available. */
export interface Found<V> {
  readonly value: V;
  readonly bytes?: Uint8Array;
}

export interface Validity {
  /** Whether this client has written the key, or changed its cluster, since the computation started. */
  isStale: boolean;
}

export class CacheFill<V> {
  private readonly requester: Requester;
  private readonly serializer: Serializer<V>;
  private readonly events: Events;
  /** The keys in Latin-1 that are being refreshed, or pause after that. */
  private readonly refreshes = new Set<string>();

  constructor(requester: Requester, serializer: Serializer<V>, events: Events) {
    this.requester = requester;
    this.serializer = serializer;
    this.events = events;
  }

  /** A hit, which is the common case, needs no async function. */
  find(request: ComputeRequest<V>, validity: Validity): Promise<Found<V>> {
    const { key, staleMs } = request;
    const read = staleMs > 0 ? this.readAndRefresh(request) : this.send({ type: 'get', key, notesMiss: true }, request);
    return read.then((cached) =>
      cached === undefined || cached.value === null ? this.fill(request, validity, cached) : this.found(cached.value),
    );
  }

  /** @param missed Undefined if the cache could not be read. */
  private async fill(
    request: ComputeRequest<V>,
    validity: Validity,
    missed: ReplyTo<GetRequest> | undefined,
  ): Promise<Found<V>> {
    const { key, produce, computeOnce } = request;
    const cached = computeOnce && missed !== undefined ? await this.awaitClaim(request) : missed;
    if (cached !== undefined && cached.value !== null) return this.found(cached.value);
    let isStored = false;
    try {
      const value = await produce();
      // A cluster that could not be read is not asked to store the value.
      if (cached === undefined) return { value };
      if (validity.isStale) {
        const newer = await this.send({ type: 'get', key }, request);
        return newer === undefined || newer.value === null ? { value } : this.found(newer.value);
      }
      const bytes = this.serializer.encode(value);
      const { miss } = cached;
      const stored = await this.store(request, bytes, { type: 'absent', ...(miss === undefined ? {} : { miss }) });
      isStored = stored !== undefined;
      return stored === undefined || stored.applied || stored.old === null ? { value, bytes } : this.found(stored.old);
    } finally {
      if (!isStored && cached?.isClaimed === true) void this.claim(request, 0, 0);
    }
  }

  /** Returns the value that another process has stored, or else a miss. */
  private async awaitClaim(request: ComputeRequest<V>): Promise<ReplyTo<GetRequest> | undefined> {
    const { computeTimeoutMs } = request;
    const endMs = nowMs() + AWAITED_CLAIMS * computeTimeoutMs;
    for (let isFirst = true; ; isFirst = false) {
      const askedAtMs = nowMs();
      const reply = await this.claim(request, computeTimeoutMs, 0);
      if (reply?.isClaimed !== false || nowMs() >= endMs) return reply;
      if (!isFirst && nowMs() - askedAtMs < MIN_CLAIM_INTERVAL_MS) await pause(MIN_CLAIM_INTERVAL_MS);
    }
  }

  /** A key is stale once less than `staleMs` of its TTL is left. */
  private async readAndRefresh(request: ComputeRequest<V>): Promise<ReplyTo<GetRequest> | undefined> {
    const { key, staleMs } = request;
    const requests = [
      { type: 'get', key },
      { type: 'inspect', key },
    ] as const;
    const both = await this.send({ type: 'transaction', key, unchanged: [], requests }, request);
    if (both === undefined) return undefined;
    const [read, state] = both.replies ?? [];
    if (read?.type !== 'get' || read.value === null || state?.type !== 'inspect')
      return this.send({ type: 'get', key, notesMiss: true }, request);
    if (state.ttlMs !== null && state.ttlMs <= staleMs) void this.refresh(request, read.version);
    return read;
  }

  /** Never rejects. */
  private async refresh(request: ComputeRequest<V>, version: number): Promise<void> {
    const name = toLatin1(request.key);
    if (this.refreshes.has(name)) return;
    this.refreshes.add(name);
    const timer = setTimeout(() => this.refreshes.delete(name), request.computeTimeoutMs).unref();
    const isStored = await this.tryRefresh(request, version).catch((cause: unknown) => {
      const message = `the stale value could not be refreshed: ${reasonOf(cause)}`;
      this.events.emit('error', new DcacheError('REFRESH_FAILED', message, { cause }));
      return false;
    });
    clearTimeout(timer);
    if (isStored) this.refreshes.delete(name);
    else setTimeout(() => this.refreshes.delete(name), REFRESH_PAUSE_MS).unref();
  }

  private async tryRefresh(request: ComputeRequest<V>, version: number): Promise<boolean> {
    const { pin } = this.requester.connections;
    const reply = await this.claim(request, request.computeTimeoutMs, version);
    if (reply?.version !== version || reply.isClaimed !== true) return false;
    try {
      const bytes = this.serializer.encode(await request.produce());
      if (pin !== this.requester.connections.pin) return false;
      return (await this.store(request, bytes, { type: 'version', version })) !== undefined;
    } catch (error) {
      // The claim spares a failing database the attempts of all other processes, but only for the pause.
      setTimeout(() => void this.claim(request, 0, version), REFRESH_PAUSE_MS).unref();
      throw error;
    }
  }

  /** Never rejects. A duration of 0 ends the claim. */
  private claim(
    { key }: ComputeRequest<V>,
    durationMs: number,
    version: number,
  ): Promise<ReplyTo<GetRequest> | undefined> {
    const needsValue = version === 0 && durationMs > 0;
    const get: GetRequest = {
      type: 'get',
      key,
      notesMiss: true,
      claim: { durationMs, version },
      ...(!needsValue && { range: FIRST_BYTE }),
    };
    // With a short timeout, waiting would turn into polling.
    const timeoutMs = Math.max(this.requester.timeoutMs, LIMITS.defaultRequestTimeoutMs);
    return this.requester.executeUnordered(get, timeoutMs).catch((error: unknown) => {
      if (durationMs > 0) this.events.emit('error', asDcacheError(error));
      return undefined;
    });
  }

  private store(
    request: ComputeRequest<V>,
    value: Uint8Array,
    condition: Condition,
  ): Promise<ReplyTo<Extract<KvRequest, { type: 'set' }>> | undefined> {
    const { key, lifetime } = request;
    return this.send({ type: 'set', key, value, lifetime, condition, returnOld: condition.type === 'absent' }, request);
  }

  private found(bytes: Uint8Array): Found<V> {
    return { value: this.serializer.decode(bytes), bytes };
  }

  /** Returns undefined if the cache cannot answer or rejects the request. */
  private send<Request extends KvRequest>(
    request: Request,
    { call }: ComputeRequest<V>,
  ): Promise<ReplyTo<Request> | undefined> {
    return this.requester
      .execute(request, withinCall({ timeoutMs: call.timeoutMs, failFast: true }))
      .catch(this.onSendFailed);
  }

  private readonly onSendFailed = (error: unknown): undefined => {
    const failure = asDcacheError(error);
    if (CALLER_ERRORS.has(failure.code)) throw failure;
    this.events.emit('error', failure);
    return undefined;
  };
}
