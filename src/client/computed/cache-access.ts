/**
 * Sends the requests of `getOrSet`, and turns their replies into what its rules need to know. The cache is optional here:
 * most errors are only reported, and the caller gets a computed value.
 */
import { asDcacheError, type DcacheError, type ErrorCode } from '../../base/errors.js';
import type { KvReply } from '../../protocol/replies.js';
import type { GetRequest, KvRequest, Lifetime } from '../../protocol/requests.js';
import { copyOf } from '../codec.js';
import type { CallPolicy, Finding, StoreOutcome, Ticket } from './flights.js';

type ReplyTo<Request extends KvRequest> = Extract<KvReply, { type: Request['type'] }>;

/** Errors of a read that an application bug causes, which computing the value would hide. */
const CALLER_ERRORS: readonly ErrorCode[] = ['INVALID_ARGUMENT', 'KEY_TOO_LARGE', 'WRONG_TYPE'];
/** Errors of a set that the next process would meet too, although its reads and claims work. */
const REFUSALS: readonly ErrorCode[] = ['STORE_FULL', 'VALUE_TOO_LARGE', 'NO_REPLICAS', 'DISK_FULL', 'QUARANTINED'];
const FIRST_BYTE = { first: 0, last: 0 };
const UNAVAILABLE = { type: 'unavailable' } as const;

export interface CacheAccessDeps<V> {
  /** Executes a request in call order, without waiting for an unavailable cache. */
  execute<Request extends KvRequest>(request: Request, timeoutMs: number | undefined): Promise<ReplyTo<Request>>;
  /** Executes a get outside that order, because its reply may be held and must not delay a write of its key. */
  executeUnordered(request: GetRequest, timeoutMs?: number): Promise<ReplyTo<GetRequest>>;
  readonly encode: (value: V) => Uint8Array;
  /** Takes ownership of `bytes`. */
  readonly decode: (bytes: Uint8Array) => V;
  onError(error: DcacheError): void;
}

export interface CacheCall extends CallPolicy {
  readonly key: Uint8Array;
  /** It includes `staleMs`. */
  readonly lifetime: Lifetime;
  readonly staleMs: number;
  readonly timeoutMs: number | undefined;
}

/** A value with its encoding, which it may alias. */
export interface Encoded<V> {
  readonly value: V;
  readonly bytes: Uint8Array;
}

export class CacheAccess<V> {
  private readonly deps: CacheAccessDeps<V>;

  constructor(deps: CacheAccessDeps<V>) {
    this.deps = deps;
  }

  /** Rejects only with one of `CALLER_ERRORS`. */
  read({ key, staleMs, timeoutMs }: CacheCall): Promise<Finding<Encoded<V>>> {
    const get = this.deps.execute({ type: 'get', key, notesMiss: true }, timeoutMs);
    if (staleMs === 0) return get.then(this.findingOf, this.onReadFailed);
    const inspect = this.deps.execute({ type: 'inspect', key }, timeoutMs).catch(asDcacheError);
    return Promise.all([get, inspect]).then(([reply, state]) => {
      const finding = this.findingOf(reply);
      if (state instanceof Error) this.deps.onError(state);
      if (finding.type !== 'value' || state instanceof Error) return finding;
      const isStale = state.version === reply.version && state.ttlMs !== null && state.ttlMs <= staleMs;
      return isStale ? { ...finding, staleTicket: ticketOf(reply) } : finding;
    }, this.onReadFailed);
  }

  /** Never rejects. A refresh does not need the value. */
  async claim(
    { key, computeTimeoutMs }: CacheCall,
    id: number,
    ticket: Ticket,
    isRefresh: boolean,
    timeoutMs: number | undefined,
  ): Promise<{ readonly finding: Finding<Encoded<V>>; readonly isGranted: boolean }> {
    const claim = { id, durationMs: computeTimeoutMs, version: ticket.type === 'version' ? ticket.version : 0 };
    const get: GetRequest = { type: 'get', key, notesMiss: true, claim, ...(isRefresh && { range: FIRST_BYTE }) };
    try {
      const reply = await this.deps.executeUnordered(get, timeoutMs);
      const finding = isRefresh ? ({ type: 'ticket', ticket: ticketOf(reply) } as const) : this.findingOf(reply);
      return { finding, isGranted: reply.isClaimed === true };
    } catch (error) {
      this.deps.onError(asDcacheError(error));
      return { finding: UNAVAILABLE, isGranted: false };
    }
  }

  /** Never rejects. A claim that cannot be released expires. */
  async release({ key }: CacheCall, id: number, isShared: boolean): Promise<void> {
    const claim = { id, durationMs: 0, version: 0, isShared };
    await this.deps
      .executeUnordered({ type: 'get', key, notesMiss: true, claim, range: FIRST_BYTE })
      .catch((error: unknown) => this.deps.onError(asDcacheError(error)));
  }

  /** Never rejects. Without a ticket, it only looks for a newer value. */
  async store(call: CacheCall, ticket: Ticket | undefined, value: Uint8Array): Promise<StoreOutcome<Encoded<V>>> {
    const { key, lifetime, timeoutMs } = call;
    try {
      if (ticket === undefined) return this.notStored((await this.deps.execute({ type: 'get', key }, timeoutMs)).value);
      if (ticket.type === 'version') {
        // A set with an outdated version would void the miss of a newer computation.
        const { version } = await this.deps.execute({ type: 'inspect', key }, timeoutMs);
        if (version !== ticket.version) return this.notStored(null);
      }
      const set = {
        type: 'set',
        key,
        value,
        lifetime,
        condition: ticket,
        returnOld: ticket.type === 'absent',
      } as const;
      const { applied, old } = await this.deps.execute(set, timeoutMs);
      return applied ? { type: 'stored' } : this.notStored(old);
    } catch (cause) {
      const error = asDcacheError(cause);
      this.deps.onError(error);
      return REFUSALS.includes(error.code) ? { type: 'refused' } : this.notStored(null);
    }
  }

  /** Returns a private copy of a value. Immutable values are shared. */
  copyOf({ value, bytes }: Encoded<V>): V {
    return typeof value !== 'object' || value === null ? value : this.deps.decode(copyOf(bytes));
  }

  private notStored(newer: Uint8Array | null): StoreOutcome<Encoded<V>> {
    return { type: 'not-stored', newer: newer === null ? undefined : this.tryDecode(newer) };
  }

  private tryDecode(bytes: Uint8Array): Encoded<V> | undefined {
    try {
      return { value: this.deps.decode(bytes), bytes };
    } catch (error) {
      this.deps.onError(asDcacheError(error));
      return undefined;
    }
  }

  private readonly findingOf = (reply: ReplyTo<GetRequest>): Finding<Encoded<V>> => {
    const result = reply.value === null ? undefined : this.tryDecode(reply.value);
    return result === undefined ? { type: 'ticket', ticket: ticketOf(reply) } : { type: 'value', result };
  };

  private readonly onReadFailed = (cause: unknown): Finding<Encoded<V>> => {
    const error = asDcacheError(cause);
    if (CALLER_ERRORS.includes(error.code)) throw error;
    this.deps.onError(error);
    return UNAVAILABLE;
  };
}

function ticketOf({ value, version, miss }: ReplyTo<GetRequest>): Ticket {
  return value === null ? { type: 'absent', ...(miss !== undefined && { miss }) } : { type: 'version', version };
}
