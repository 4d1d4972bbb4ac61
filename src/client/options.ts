/** What callers of the client library can ask for, and the checks that turn it into requests. */
import { clientDialer, type TlsOptions } from '../security/client-dialer.js';
import type { Dialer } from '../security/dialer.js';
import { parseAddress } from '../base/address.js';
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { defaultEndpoints } from '../cluster/default-layout.js';
import { ALWAYS, FOREVER, type Condition, type Lifetime, type LifetimeCondition } from '../store/requests.js';
import { encodeText, kindOf, type Codec } from './codec.js';
import { checkClientOptionNames } from './option-names.js';

/** Text, which is stored as UTF-8, or bytes. 1 to 65,536 bytes. Bytes must not change until the request is answered. */
export type Key = string | Uint8Array;

export interface DcacheClientOptions<V = string> {
  /**
   * host:port of client ports of the cluster, some or all; the client finds the others by itself. The default layout of
   * this machine (127.0.0.1:7101 to 7105) if left out.
   */
  readonly endpoints?: readonly string[];
  /** How long one request may take, tries and all, in ms: 1 to 600,000, 5,000 if left out. */
  readonly timeoutMs?: number;
  /** How values become bytes. `stringCodec` if left out. */
  readonly codec?: Codec<V>;
  /**
   * Send a write again when nobody knows whether it was done. Off, because it can do harm: a `set` that was done and is sent
   * again undoes what somebody else has set in between, and an `increment` may count twice. Turn it on where every key has
   * one writer, or where last night's value is as good as this morning's.
   */
  readonly retryUnknownWrites?: boolean;
  /**
   * Keep what was read lately in this process, up to so many bytes: a number, or a size like '64mb'. Reads stay linearizable, since whoever
   * writes a key waits until this client has let go of it. Off if left out, and without effect in raft mode.
   */
  readonly nearCache?: number | string | undefined;
  /** Connect by TLS: `true`, or with an authority and a certificate of one's own. */
  readonly tls?: TlsOptions | boolean | undefined;
  /** Where the cluster knows its users. `default` if there is a password only. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
}

/** For every request. */
export interface CallOptions {
  /** How long this request may take, instead of the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /**
   * Gives the request up. It then rejects with CANCELLED if it is definitely not done, and with OUTCOME_UNKNOWN if it is a
   * write that was on its way.
   */
  readonly signal?: AbortSignal | undefined;
}

export interface SetOptions extends CallOptions {
  /** Time to live in ms, a whole number of at least 1. Left out, the key lives for ever, whatever it had before. */
  readonly ttlMs?: number | undefined;
  /** When the key ends, as a Date or in ms since 1970, instead of `ttlMs`. A time that is over ends it at once: there is none then. */
  readonly endsAt?: Date | number | undefined;
  /** Keep the time to live that the key has. Excludes `ttlMs` and `endsAt`. */
  readonly keepTtl?: boolean | undefined;
  /** Only if the key does not exist. At most one of `nx`, `xx` and `ifVersion`. */
  readonly nx?: boolean | undefined;
  /** Only if the key exists. */
  readonly xx?: boolean | undefined;
  /** Only if the key exists with this version. */
  readonly ifVersion?: number | undefined;
  /** Resolve with the value that was there before, too. */
  readonly getOld?: boolean | undefined;
}

export interface ExpireOptions extends CallOptions {
  /**
   * Only if the key lives for ever ('none'), has an end ('some'), or would live 'longer' or 'shorter' than now. One that lives for ever lives
   * longest.
   */
  readonly onlyIf?: LifetimeCondition | undefined;
}

export interface DeleteOptions extends CallOptions {
  /** Only if the key exists with this version. */
  readonly ifVersion?: number | undefined;
}

/** The options of a client once they have been checked. */
export interface CheckedClientOptions {
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  readonly retryUnknownWrites: boolean;
  readonly dialer: Dialer;
}

/** Throws CONFIG_INVALID naming the option. */
export function checkClientOptions<V>(options: DcacheClientOptions<V>): CheckedClientOptions {
  checkClientOptionNames(options);
  const { codec } = options;
  if (codec !== undefined && !(typeof codec.encode === 'function' && typeof codec.decode === 'function')) {
    throw new DcacheError('CONFIG_INVALID', 'the codec has no encode and decode; use jsonCodec, for example');
  }
  const endpoints = options.endpoints ?? defaultEndpoints();
  if (typeof endpoints !== 'object') {
    throw new DcacheError('CONFIG_INVALID', `endpoints is ${kindOf(endpoints)}; it must be an array of host:port`);
  }
  if (endpoints.length === 0) throw new DcacheError('CONFIG_INVALID', 'a client needs at least one endpoint');
  for (const address of endpoints) {
    if (typeof address !== 'string' || !(parseAddress(address) !== undefined && parseAddress(address)?.port !== 0)) {
      throw new DcacheError('CONFIG_INVALID', `the endpoint "${address}" is not host:port, like 127.0.0.1:7101`);
    }
  }
  const { timeoutMs = LIMITS.defaultRequestTimeoutMs, retryUnknownWrites = false } = options;
  if (!isTimeout(timeoutMs)) throw new DcacheError('CONFIG_INVALID', timeoutMessage(timeoutMs));
  const dialer = clientDialer(options);
  return { endpoints: [...new Set(endpoints)], timeoutMs: Math.ceil(timeoutMs), retryUnknownWrites, dialer };
}

/** Of the option `nearCache`; 0: there is none. Throws CONFIG_INVALID. */
export function nearCacheBytes(size: number | string = 0): number {
  const [, digits, unit = ''] = /^(\d+(?:\.\d+)?) ?(?:([kmg])i?)?b?$/.exec(String(size).toLowerCase()) ?? [];
  if (digits !== undefined) return Math.floor(Number(digits) * 1024 ** ['', 'k', 'm', 'g'].indexOf(unit));
  throw new DcacheError(
    'CONFIG_INVALID',
    `nearCache is "${size}"; it must be a number of bytes, or a size like '64mb'`,
  );
}

/** In whole ms. Throws INVALID_ARGUMENT. */
export function checkTimeout(timeoutMs: number): number {
  if (!isTimeout(timeoutMs)) throw new DcacheError('INVALID_ARGUMENT', timeoutMessage(timeoutMs));
  return Math.ceil(timeoutMs);
}

/** The bytes of a key. Throws INVALID_ARGUMENT when it is neither text nor bytes. */
export function encodeKey(key: Key): Uint8Array {
  if (key instanceof Uint8Array) return key;
  if (typeof key === 'string') return encodeText('the key', key);
  throw new DcacheError('INVALID_ARGUMENT', `the key is ${kindOf(key)}; it must be a string or a Uint8Array`);
}

/** Throws INVALID_ARGUMENT when more than one condition is given. */
export function conditionOf({ nx, xx, ifVersion }: Pick<SetOptions, 'nx' | 'xx' | 'ifVersion'>): Condition {
  if (nx !== true && xx !== true && ifVersion === undefined) return ALWAYS;
  const given = [nx === true, xx === true, ifVersion !== undefined].filter(Boolean).length;
  if (given > 1)
    throw new DcacheError('INVALID_ARGUMENT', 'nx, xx and ifVersion are mutually exclusive; give one of them');
  if (nx === true) return { type: 'absent' };
  if (xx === true) return { type: 'present' };
  return ifVersion === undefined ? ALWAYS : { type: 'version', version: ifVersion };
}

/** Throws INVALID_ARGUMENT when the options contradict each other. */
export function lifetimeOf({ ttlMs, endsAt, keepTtl }: Pick<SetOptions, 'ttlMs' | 'endsAt' | 'keepTtl'>): Lifetime {
  const given = [ttlMs !== undefined, endsAt !== undefined, keepTtl === true].filter(Boolean).length;
  if (given > 1)
    throw new DcacheError('INVALID_ARGUMENT', 'ttlMs, endsAt and keepTtl are mutually exclusive; give one of them');
  if (keepTtl === true) return { type: 'keep' };
  if (endsAt !== undefined) return { type: 'until', atMs: timeOf(endsAt) };
  return ttlMs === undefined ? FOREVER : { type: 'ttl', ttlMs };
}

/** In ms since 1970; a time before counts as that. Throws INVALID_ARGUMENT. */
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

/** Throws INVALID_ARGUMENT for a number that is not whole, or not exact. */
export function wholeBigInt(by: bigint | number): bigint {
  if (typeof by === 'bigint') return by;
  if (Number.isSafeInteger(by)) return BigInt(by);
  const given = typeof by === 'number' ? String(by) : kindOf(by);
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `the increment is ${given}; it must be an integer, and a bigint beyond 2^53`,
  );
}
