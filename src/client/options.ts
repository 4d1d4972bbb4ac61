/** Defines the options of the client library, and validates and converts them into requests. */
import { parseBytes } from '../base/amounts.js';
import { mayHoldLogin, parseAddress } from '../base/address.js';
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { defaultEndpoints } from '../core/cluster/default-layout.js';
import {
  type RequestOf,
  ALWAYS,
  NO_EXPIRY,
  type Condition,
  type Lifetime,
  type LifetimeCondition,
} from '../protocol/requests.js';
import { clientDialer, type TlsOptions } from '../net/security/client-dialer.js';
import type { Dialer } from '../net/security/dialer.js';
import { encodeText, kindOf, type Codec } from './codec.js';
import { checkClientOptionNames } from './option-names.js';
import { parseUrl } from './url.js';

/** A key of 1 to 65,536 bytes: a string, which is stored as UTF-8, or bytes, which may be reused once the call has settled. */
export type Key = string | Uint8Array;

export interface DcacheClientOptions<V = string> {
  /**
   * The host:port of some or all of the cluster's client ports; the client discovers the rest. Defaults to the default
   * layout on this machine (127.0.0.1:7101 to 7105).
   */
  readonly endpoints?: readonly string[] | undefined;
  /** The endpoints and login as `dcache://user:password@host1:7101,host2:7101`, or with `dcaches://` for TLS. */
  readonly url?: string | undefined;
  /** Is put before every key, and limits `scan`, `keys`, `count` and `flush` to such keys. Channels have no prefix. */
  readonly keyPrefix?: string | undefined;
  /** The TTL in ms of a value that is set without `ttlMs`, `endsAt` or `keepTtl`, and of a key that a change in place creates. */
  readonly defaultTtlMs?: number | undefined;
  /** The timeout of one request including retries, in ms: 1 to 600,000. Defaults to 5,000. */
  readonly timeoutMs?: number | undefined;
  /** The default of the call option. */
  readonly failFast?: boolean | undefined;
  /** The defaults of these options of `getOrSet`. */
  readonly computeOnce?: boolean | undefined;
  readonly computeTimeoutMs?: number | undefined;
  /** Converts values to and from bytes. Defaults to `stringCodec`. */
  readonly codec?: Codec<V>;
  /**
   * Retries writes whose outcome is unknown. This is off by default because it can do harm: retrying a `set` that was
   * applied overwrites another client's intervening write, and an `increment` may count twice. Enable it if every key
   * has a single writer, or if an older value is as good as a newer one.
   */
  readonly retryUnknownWrites?: boolean | undefined;
  /**
   * Caches recently read values in this process, up to this many bytes: a number, or a size such as '64mb'. Reads stay
   * linearizable, because a writer waits until this client has dropped its copy of the key. Off by default, and has no
   * effect in raft mode.
   */
  readonly nearCache?: number | string | undefined;
  /** Connects with TLS: `true`, or options with a custom CA and client certificate. */
  readonly tls?: TlsOptions | boolean | undefined;
  /** The user name, if the cluster has users. Defaults to `default` if only a password is given. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
}

/** Options that every request accepts. */
export interface CallOptions {
  /** The timeout of this request, overriding the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /**
   * Cancels the request. It then rejects with CANCELLED if it definitely had no effect, and with OUTCOME_UNKNOWN if it
   * is a write that was in flight.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * Fails the request instead of waiting for its timeout, once no node has responded for about two seconds, or all
   * requests have failed for that long. The client keeps probing the cluster. `getOrSet` never waits for such a cluster.
   */
  readonly failFast?: boolean | undefined;
}

/** The argument of the function that `getOrSet` calls. */
export interface ComputeContext {
  /**
   * Fires when nobody needs the result any more: all callers have aborted, another computation has finished first, or
   * the client has been closed. Use it instead of a caller's own signal.
   */
  readonly signal: AbortSignal;
}

/** The function gets one argument. As a rest parameter, it lets wrappers and mocks declare the function without any. */
export type Compute<V> = (...context: ComputeContext[]) => V | Promise<V>;

export interface GetOrSetOptions extends Pick<SetOptions, 'ttlMs' | 'timeoutMs' | 'signal'> {
  /** Lets one process compute a missing value, while the others that have this option wait for it. */
  readonly computeOnce?: boolean | undefined;
  /**
   * How long a computation may run before a waiting caller computes too, and how long `close` waits for it, in ms:
   * 1 to 600,000. Defaults to 5,000, or the client's `timeoutMs` if that is longer.
   */
  readonly computeTimeoutMs?: number | undefined;
  /**
   * For this many ms after `ttlMs`, the expired value is returned at once, while one caller in the cluster refreshes it
   * in the background. The key is stored with the sum as its TTL.
   */
  readonly staleMs?: number | undefined;
}

export interface SetOptions extends CallOptions {
  /**
   * The TTL in ms, an integer of at least 1, or Infinity for none. If omitted, the key gets the client's `defaultTtlMs`
   * or no TTL, whatever it had before.
   */
  readonly ttlMs?: number | undefined;
  /**
   * The expiry time as a Date or in ms since the Unix epoch, instead of `ttlMs`. With a time in the past the key
   * expires immediately and no longer exists.
   */
  readonly endsAt?: Date | number | undefined;
  /** Keeps the key's current TTL. Cannot be combined with `ttlMs` or `endsAt`. */
  readonly keepTtl?: boolean | undefined;
  /** Sets the key only if it does not exist. At most one of `nx`, `xx` and `ifVersion` may be given. */
  readonly nx?: boolean | undefined;
  /** Sets the key only if it exists. */
  readonly xx?: boolean | undefined;
  /** Sets the key only if it exists with this version. */
  readonly ifVersion?: number | undefined;
  /** Also returns the previous value. */
  readonly getOld?: boolean | undefined;
}

export interface ExpireOptions extends CallOptions {
  /**
   * Sets the TTL only if the key has none ('none'), has one ('some'), or the new one is 'longer' or 'shorter' than the
   * current one. No TTL counts as the longest.
   */
  readonly onlyIf?: LifetimeCondition | undefined;
}

export interface DeleteOptions extends CallOptions {
  /** Deletes the key only if it exists with this version. */
  readonly ifVersion?: number | undefined;
}

export interface PrefixOptions extends CallOptions {
  /** Limits the call to the keys that begin with this. */
  readonly prefix?: Key | undefined;
}

/** The validated options of a client. */
export interface CheckedClientOptions {
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  readonly retryUnknownWrites: boolean;
  readonly failFast: boolean;
  readonly computeOnce: boolean;
  readonly computeTimeoutMs: number;
  readonly dialer: Dialer;
  readonly keyPrefix: string;
  readonly defaultTtlMs: number | undefined;
}

/** Validates a client's options. Throws CONFIG_INVALID, naming the option. */
export function checkClientOptions<V>(given: DcacheClientOptions<V>): CheckedClientOptions {
  checkClientOptionNames(given);
  const options = withUrl(given);
  const { codec } = options;
  if (codec !== undefined && !(typeof codec?.encode === 'function' && typeof codec.decode === 'function')) {
    throw new DcacheError('CONFIG_INVALID', 'the codec has no encode and decode; use jsonCodec, for example');
  }
  const endpoints = options.endpoints ?? defaultEndpoints();
  if (typeof endpoints !== 'object') {
    throw new DcacheError('CONFIG_INVALID', `endpoints is ${kindOf(endpoints)}; it must be an array of host:port`);
  }
  if (endpoints.length === 0) throw new DcacheError('CONFIG_INVALID', 'a client needs at least one endpoint');
  if ([...endpoints].some((address) => mayHoldLogin(String(address))))
    throw invalidOption('endpoints', 'host:port, like 127.0.0.1:7101; give a URL or a login as url');
  for (const address of endpoints) {
    if (typeof address !== 'string' || !(parseAddress(address) !== undefined && parseAddress(address)?.port !== 0)) {
      throw new DcacheError('CONFIG_INVALID', `the endpoint "${address}" is not host:port, like 127.0.0.1:7101`);
    }
  }
  const { timeoutMs = LIMITS.defaultRequestTimeoutMs, retryUnknownWrites = false } = options;
  if (!isTimeout(timeoutMs)) throw new DcacheError('CONFIG_INVALID', timeoutMessage(timeoutMs));
  // The text 'false', as from an environment variable, would enable it.
  if (typeof retryUnknownWrites === 'string')
    throw invalidOption('retryUnknownWrites', 'true or false, and not a string');
  const { failFast = false, computeOnce = false } = options;
  for (const [name, value] of Object.entries({ failFast, computeOnce }))
    if (typeof value !== 'boolean') throw invalidOption(name, 'true or false');
  const { computeTimeoutMs = Math.max(timeoutMs, LIMITS.defaultRequestTimeoutMs) } = options;
  if (!isTimeout(computeTimeoutMs)) throw invalidOption('computeTimeoutMs', `from 1 to ${LIMITS.maxRequestTimeoutMs}`);
  const { keyPrefix = '', defaultTtlMs } = options;
  if (
    typeof keyPrefix !== 'string' ||
    /\p{Surrogate}/u.test(keyPrefix) ||
    Buffer.byteLength(keyPrefix) >= LIMITS.maxKeyBytes
  )
    throw invalidOption('keyPrefix', `a well-formed string of less than ${LIMITS.maxKeyBytes} bytes`);
  if (
    defaultTtlMs !== undefined &&
    !(Number.isInteger(defaultTtlMs) && defaultTtlMs >= 1 && defaultTtlMs <= LIMITS.maxTtlMs)
  )
    throw invalidOption('defaultTtlMs', `an integer from 1 to ${LIMITS.maxTtlMs}`);
  const dialer = clientDialer(options);
  return {
    endpoints: [...new Set(endpoints)],
    timeoutMs: Math.ceil(timeoutMs),
    retryUnknownWrites,
    failFast,
    computeOnce,
    computeTimeoutMs: Math.ceil(computeTimeoutMs),
    dialer,
    keyPrefix,
    defaultTtlMs,
  };
}

/** Replaces `url` by the options that it stands for. */
function withUrl<V>(options: DcacheClientOptions<V>): DcacheClientOptions<V> {
  if (options.url === undefined) return options;
  if (typeof options.url !== 'string') throw invalidOption('url', 'a string');
  const url = parseUrl(options.url);
  for (const name of ['endpoints', 'user', 'password'] as const)
    if (url[name] !== undefined && options[name] !== undefined)
      throw invalidOption(name, 'omitted, because the URL has it');
  if (url.tls && options.tls === false) throw invalidOption('tls', 'on, because the URL begins with dcaches://');
  const { user = url.user, password = url.password, tls = url.tls } = options;
  return { ...options, endpoints: url.endpoints, user, password, tls };
}

function invalidOption(name: string, expected: string): DcacheError {
  return new DcacheError('CONFIG_INVALID', `${name} must be ${expected}`);
}

/** Parses the `nearCache` option into bytes, where 0 disables the near cache. Throws CONFIG_INVALID. */
export function nearCacheBytes(size: number | string = 0): number {
  const bytes = parseBytes(String(typeof size === 'number' ? Math.floor(size) : size));
  if (bytes !== undefined) return bytes;
  throw new DcacheError(
    'CONFIG_INVALID',
    `nearCache is "${size}"; it must be a number of bytes, or a size like '64mb'`,
  );
}

/** Validates a timeout and rounds it up to whole ms. Throws INVALID_ARGUMENT. */
export function checkTimeout(timeoutMs: number): number {
  if (!isTimeout(timeoutMs)) throw new DcacheError('INVALID_ARGUMENT', timeoutMessage(timeoutMs));
  return Math.ceil(timeoutMs);
}

/** Returns a copy of a key's bytes (see `encodeOwned`). Throws INVALID_ARGUMENT if it is neither a string nor bytes. */
export function encodeKey(key: Key): Uint8Array {
  if (key instanceof Uint8Array) return Buffer.from(key);
  if (typeof key === 'string') return encodeText('the key', key);
  throw new DcacheError('INVALID_ARGUMENT', `the key is ${kindOf(key)}; it must be a string or a Uint8Array`);
}

/** Returns the condition that the options specify. Throws INVALID_ARGUMENT if they specify more than one. */
export function conditionOf({ nx, xx, ifVersion }: Pick<SetOptions, 'nx' | 'xx' | 'ifVersion'>): Condition {
  if (nx !== true && xx !== true && ifVersion === undefined) return ALWAYS;
  const given = [nx === true, xx === true, ifVersion !== undefined].filter(Boolean).length;
  if (given > 1)
    throw new DcacheError('INVALID_ARGUMENT', 'nx, xx and ifVersion are mutually exclusive; give one of them');
  if (nx === true) return { type: 'absent' };
  if (xx === true) return { type: 'present' };
  return ifVersion === undefined ? ALWAYS : { type: 'version', version: ifVersion };
}

/** Returns the expiry that the options specify. Throws INVALID_ARGUMENT if they contradict each other. */
export function lifetimeOf(
  { ttlMs, endsAt, keepTtl }: Pick<SetOptions, 'ttlMs' | 'endsAt' | 'keepTtl'>,
  defaultTtlMs?: number,
): Lifetime {
  const given = [ttlMs !== undefined, endsAt !== undefined, keepTtl === true].filter(Boolean).length;
  if (given > 1)
    throw new DcacheError('INVALID_ARGUMENT', 'ttlMs, endsAt and keepTtl are mutually exclusive; give one of them');
  if (keepTtl === true) return { type: 'keep' };
  if (endsAt !== undefined) return { type: 'until', atMs: timeOf(endsAt) };
  const chosen = ttlMs === undefined ? defaultTtlMs : ttlMs;
  return chosen === undefined || chosen === Infinity ? NO_EXPIRY : { type: 'ttl', ttlMs: chosen };
}

/** Adds `staleMs` to a TTL. Throws INVALID_ARGUMENT. */
export function withStaleTime(lifetime: Lifetime, staleMs: number): Lifetime {
  if (staleMs === 0) return lifetime;
  if (!Number.isInteger(staleMs) || staleMs < 0)
    throw new DcacheError('INVALID_ARGUMENT', `staleMs is ${String(staleMs)}; it must be an integer of at least 0`);
  if (lifetime.type !== 'ttl' || !(lifetime.ttlMs >= 1))
    throw new DcacheError('INVALID_ARGUMENT', 'staleMs needs a ttlMs of at least 1, or a defaultTtlMs');
  return { type: 'ttl', ttlMs: lifetime.ttlMs + staleMs };
}

/** Returns the request that changes a key's TTL. */
export function expireRequest(
  key: Uint8Array,
  lifetime: Lifetime,
  { onlyIf }: ExpireOptions = {},
): RequestOf<'expire'> {
  return onlyIf === undefined
    ? { type: 'expire', key, lifetime }
    : { type: 'expire', key, lifetime, conditions: [onlyIf] };
}

/** Converts a time to ms since the Unix epoch, clamping earlier times to 0. Throws INVALID_ARGUMENT. */
export function timeOf(time: Date | number): number {
  const atMs = typeof time === 'number' ? time : time instanceof Date ? time.getTime() : Number.NaN;
  if (Number.isFinite(atMs)) return Math.max(0, Math.round(atMs));
  const shown = typeof time === 'number' || time instanceof Date ? String(time) : kindOf(time);
  throw new DcacheError('INVALID_ARGUMENT', `the expiry time is ${shown}; it must be a Date, or ms since 1970`);
}

function isTimeout(timeoutMs: number): boolean {
  return Number.isFinite(timeoutMs) && timeoutMs >= 1 && timeoutMs <= LIMITS.maxRequestTimeoutMs;
}

function timeoutMessage(timeoutMs: number): string {
  return `the timeout is ${timeoutMs} ms; it must be from 1 to ${LIMITS.maxRequestTimeoutMs}`;
}

/** Converts an increment to a bigint. Throws INVALID_ARGUMENT for a number that is not a safe integer. */
export function toBigInteger(by: bigint | number): bigint {
  if (typeof by === 'bigint') return by;
  if (Number.isSafeInteger(by)) return BigInt(by);
  const given = typeof by === 'number' ? String(by) : kindOf(by);
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `the increment is ${given}; it must be an integer, and a bigint beyond 2^53`,
  );
}
