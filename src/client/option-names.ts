/**
 * Refuses the options that a method would not honour. TypeScript checks only literals, and in JavaScript `{ ttl: 60 }`,
 * which other libraries accept, would create keys that never expire, and `{ nx: 1 }` locks with two holders.
 */
import { DcacheError, type ErrorCode } from '../base/errors.js';
import { LIFETIME_CONDITIONS } from '../protocol/requests.js';
import { kindOf } from './codec.js';

const CONDITIONS = ['nx', 'xx', 'ifVersion', 'onlyIf'] as const;
const EXPIRY = ['ttlMs', 'endsAt'] as const;
const OPTIONS = [
  'timeoutMs',
  'signal',
  'failFast',
  'computeOnce',
  'computeTimeoutMs',
  'staleMs',
  'prefix',
  'pageSize',
  'keyType',
  'skipCollections',
  ...EXPIRY,
  'keepTtl',
  ...CONDITIONS,
  'getOld',
] as const;
const KNOWN = new Set<string>(OPTIONS);

type OptionName = (typeof OPTIONS)[number];

interface MethodRule {
  /** Ignoring these would change what the method writes. It accepts all others, so that methods can share an object. */
  readonly refuses: readonly OptionName[];
  /** The options that it honours, and whose values no check of the request covers. */
  readonly checks?: readonly OptionName[];
  /** Whether a number in place of the options might be meant as one, such as a TTL. */
  readonly refusesNumber?: true;
}

const SET: MethodRule = { refuses: ['onlyIf'], checks: ['nx', 'xx', 'keepTtl', 'getOld'], refusesNumber: true };
const DELETE: MethodRule = { refuses: ['onlyIf'], checks: ['nx', 'xx'] };
const EXPIRE: MethodRule = { refuses: ['endsAt', 'nx', 'xx', 'ifVersion'], checks: ['onlyIf'] };
const IN_PLACE: MethodRule = { refuses: [...EXPIRY, ...CONDITIONS], refusesNumber: true };

const METHODS = {
  read: { refuses: [] },
  scan: { refuses: [], checks: ['prefix', 'keyType', 'skipCollections'] },
  count: { refuses: [], checks: ['prefix'] },
  flush: { refuses: CONDITIONS, checks: ['prefix'], refusesNumber: true },
  set: SET,
  mset: SET,
  getOrSet: { refuses: ['xx', 'ifVersion', 'onlyIf'], checks: ['keepTtl', 'computeOnce'], refusesNumber: true },
  delete: DELETE,
  mdel: DELETE,
  getAndDelete: DELETE,
  expire: EXPIRE,
  expireAt: EXPIRE,
  getAndExpire: EXPIRE,
  persist: EXPIRE,
  increment: IN_PLACE,
  decrement: IN_PLACE,
  add: IN_PLACE,
  append: IN_PLACE,
  setRange: IN_PLACE,
  publish: { refuses: CONDITIONS },
  execute: { refuses: [...EXPIRY, 'keepTtl', ...CONDITIONS] },
} as const satisfies Record<string, MethodRule>;

export type Method = keyof typeof METHODS;

/** Returns what the value must be, or undefined if it is valid. */
function expectedOf(name: string, value: unknown): string | undefined {
  switch (name) {
    case 'signal':
      return value === null || (typeof value === 'object' && 'addEventListener' in value)
        ? undefined
        : 'an AbortSignal';
    case 'prefix':
      return typeof value === 'string' || value instanceof Uint8Array ? undefined : 'a string or a Uint8Array';
    case 'onlyIf':
      return LIFETIME_CONDITIONS.some((known) => known === value)
        ? undefined
        : `one of ${LIFETIME_CONDITIONS.join(', ')}`;
    case 'keyType':
      return value === 'bytes' || value === 'string' ? undefined : "'bytes' or 'string'";
    default:
      return value === true || !value ? undefined : 'true or false';
  }
}

/** Maps the option names of other libraries, ignoring case and punctuation, to their dcache equivalents. */
const OPTION_ALIASES: readonly (readonly [names: string, here: string])[] = [
  [
    'ttl ex px expire expires expiresin expiry expiration lifetime maxage ttlms ttlsec ttlsecs ttlseconds ttls seconds milliseconds duration cachettl',
    'ttlMs, the TTL in ms',
  ],
  ['endsat expiresat expireat exat pxat until', 'endsAt, a Date or ms since 1970'],
  ['nx setnx ifnotexists ifnotexist ifabsent ifmissing onlyifabsent onlyifnotexists onlyifnew condition', 'nx: true'],
  ['xx ifexists ifexist ifpresent onlyifexists onlyifpresent', 'xx: true'],
  ['keepttl', 'keepTtl: true'],
  ['get getold returnold returnprevious old', 'getOld: true'],
  ['cas version ifversion ifmatch ifeq', 'ifVersion, a version from getWithVersion'],
  ['timeout timeoutms deadline commandtimeout requesttimeout timeoutsec', 'timeoutMs, in ms'],
  ['signal abortsignal abort abortcontroller', 'signal'],
  ['grace graceperiod stale stalewhilerevalidate swr staleiferror refreshthreshold', 'staleMs, on getOrSet'],
  ['prefix match pattern startswith', 'prefix'],
  ['count limit batchsize pagesize', 'pageSize'],
];

const CLIENT_OPTIONS = [
  'endpoints',
  'url',
  'keyPrefix',
  'defaultTtlMs',
  'timeoutMs',
  'failFast',
  'computeOnce',
  'computeTimeoutMs',
  'codec',
  'nearCache',
  'retryUnknownWrites',
  'tls',
  'user',
  'password',
] as const;
const CLIENT_OPTION_ALIASES: readonly (readonly [names: string, here: string])[] = [
  [
    'endpoints endpoint host hosts hostname port ports address addresses server servers serverlocations node nodes rootnodes socket path connection',
    "endpoints, like ['127.0.0.1:7101']",
  ],
  [
    'timeout timeoutms commandtimeout connecttimeout connectiontimeout requesttimeout sockettimeout',
    'timeoutMs, in ms',
  ],
  ['url urls uri connectionstring', "url, like 'dcache://127.0.0.1:7101'"],
  ['ttl ttlms stdttl defaultttl expire expires expiration maxage', 'defaultTtlMs'],
  ['codec serializer serialize deserialize stringify parse encoding json', 'codec, like jsonCodec'],
  ['nearcache clientsidecache localcache l1', "nearCache, a size like '64mb'"],
  ['prefix keyprefix namespace', 'keyPrefix'],
  ['tls ssl secure ca cert key rejectunauthorized servername', 'tls, like { ca }'],
  ['user username auth login', 'user and password'],
  ['password pass passwd token', 'password'],
];

/**
 * Validates the options of a request. Throws INVALID_ARGUMENT.
 * @param options Whatever the application passed.
 */
export function checkCallOptions(method: Method, options: unknown): void {
  if (options === undefined) return;
  const { refuses, checks, refusesNumber }: MethodRule = METHODS[method];
  if (typeof options !== 'object' || options === null) {
    // `keys.map(cache.get, cache)` passes the index of each key.
    if (typeof options === 'number' && !refusesNumber) return;
    const example =
      typeof options === 'function'
        ? 'the method returns a promise'
        : `options are named, like { ${checks?.includes('prefix') ? "prefix: 'user:'" : 'ttlMs: 1000'} }`;
    throw new DcacheError('INVALID_ARGUMENT', `${kindOf(options)} was passed instead of an options object; ${example}`);
  }
  for (const name in options) {
    const value: unknown = (options as Record<string, unknown>)[name];
    if (value === undefined) continue;
    if (!KNOWN.has(name)) throw unknownOption('INVALID_ARGUMENT', name, OPTION_ALIASES, [...KNOWN]);
    if (value !== false && value !== null && refuses.some((other) => other === name)) {
      const instead = method === 'execute' ? '; give it to a step' : name === 'ttlMs' ? '; call expire for it' : '';
      throw new DcacheError('INVALID_ARGUMENT', `${method} does not take ${name}${instead}`);
    }
    const isChecked = name === 'signal' || name === 'failFast' || checks?.some((other) => other === name) === true;
    const expected = isChecked ? expectedOf(name, value) : undefined;
    if (expected !== undefined)
      throw new DcacheError('INVALID_ARGUMENT', `${name} is ${kindOf(value)}; it must be ${expected}`);
  }
}

/** Validates the option names of a client. Throws CONFIG_INVALID. */
export function checkClientOptionNames(options: unknown): void {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    const message = `${kindOf(options)} was passed instead of a URL or an options object, like { endpoints: ['127.0.0.1:7101'] }`;
    throw new DcacheError('CONFIG_INVALID', message);
  }
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || CLIENT_OPTIONS.some((known) => known === name)) continue;
    throw unknownOption('CONFIG_INVALID', name, CLIENT_OPTION_ALIASES, CLIENT_OPTIONS);
  }
}

function unknownOption(
  code: ErrorCode,
  name: string,
  aliases: typeof OPTION_ALIASES,
  known: readonly string[],
): DcacheError {
  const plain = name.toLowerCase().replace(/[^a-z]/g, '');
  const here = aliases.find(([names]) => names.split(' ').includes(plain))?.[1];
  const advice = here === undefined ? `the options are ${known.join(', ')}` : `use ${here}`;
  return new DcacheError(code, `there is no option "${name}"; ${advice}`);
}
