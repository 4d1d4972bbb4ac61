/**
 * Rejects unknown options by name. TypeScript catches them, but in JavaScript `{ ttl: 60 }` or `{ EX: 60 }`, which
 * other libraries accept, would create keys that never expire, and `{ NX: true }` would create locks with two holders.
 */
import { DcacheError, type ErrorCode } from '../base/errors.js';
import type { KvRequest } from '../core/store/requests.js';
import { kindOf } from './codec.js';

const CALL_OPTIONS = ['timeoutMs', 'signal'] as const;
const SCAN_OPTIONS = ['prefix', 'pageSize', 'keyType'] as const;
/** These options change what a write does, so a write that does not support them must not ignore them silently. */
const WRITE_OPTIONS = ['ttlMs', 'endsAt', 'keepTtl', 'nx', 'xx', 'ifVersion', 'getOld', 'onlyIf'] as const;
/** One options object may be passed to several methods, so every method accepts all known names. */
const KNOWN = new Set<string>([...CALL_OPTIONS, ...SCAN_OPTIONS, ...WRITE_OPTIONS]);

type WriteOption = (typeof WRITE_OPTIONS)[number];

/** The options that in-place writes do not support, although a caller might expect them to. */
const IN_PLACE: readonly WriteOption[] = ['ttlMs', 'endsAt', 'nx', 'xx', 'ifVersion', 'onlyIf'];
const UNSUPPORTED: Partial<Record<KvRequest['type'], readonly WriteOption[]>> = {
  set: ['onlyIf'],
  delete: ['onlyIf'],
  increment: IN_PLACE,
  add: IN_PLACE,
  append: IN_PLACE,
  overwrite: IN_PLACE,
  expire: ['endsAt', 'nx', 'xx', 'ifVersion'],
};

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
  ['prefix match pattern startswith', 'prefix'],
  ['count limit batchsize pagesize', 'pageSize'],
];

const CLIENT_OPTIONS = [
  'endpoints',
  'timeoutMs',
  'codec',
  'nearCache',
  'retryUnknownWrites',
  'tls',
  'user',
  'password',
] as const;
const CLIENT_OPTION_ALIASES: readonly (readonly [names: string, here: string])[] = [
  [
    'endpoints endpoint host hosts hostname port ports url urls uri address addresses server servers serverlocations node nodes rootnodes socket path connectionstring connection',
    "endpoints, like ['127.0.0.1:7101']",
  ],
  [
    'timeout timeoutms commandtimeout connecttimeout connectiontimeout requesttimeout sockettimeout',
    'timeoutMs, in ms',
  ],
  ['ttl ttlms stdttl defaultttl expire expires expiration maxage', 'ttlMs with each set'],
  ['codec serializer serialize deserialize stringify parse encoding json', 'codec, like jsonCodec'],
  ['nearcache clientsidecache localcache l1', "nearCache, a size like '64mb'"],
  ['prefix keyprefix namespace', 'keys that begin with it'],
  ['tls ssl secure ca cert key rejectunauthorized servername', 'tls, like { ca }'],
  ['user username auth login', 'user and password'],
  ['password pass passwd token', 'password'],
];

/**
 * Validates the options of a request. Throws INVALID_ARGUMENT.
 * @param options Whatever the application passed.
 */
export function checkCallOptions(type: KvRequest['type'], options: unknown): void {
  if (typeof options !== 'object' || options === null) {
    // `keys.map(cache.get, cache)` passes the index of each key.
    if (options === undefined || (typeof options === 'number' && !isStoring(type))) return;
    const example =
      typeof options === 'function' ? 'the method returns a promise' : 'options are named, like { ttlMs: 1000 }';
    throw new DcacheError('INVALID_ARGUMENT', `${kindOf(options)} was passed instead of an options object; ${example}`);
  }
  const unsupported = UNSUPPORTED[type];
  for (const name in options) {
    const value: unknown = (options as Record<string, unknown>)[name];
    if (value === undefined) continue;
    if (!KNOWN.has(name)) throw unknownOption('INVALID_ARGUMENT', name, OPTION_ALIASES, [...KNOWN]);
    if (unsupported !== undefined && value !== false && unsupported.some((other) => other === name)) {
      const instead = name === 'ttlMs' ? '; call expire for it' : '';
      throw new DcacheError('INVALID_ARGUMENT', `${type} does not take ${name}${instead}`);
    }
  }
}

/** Validates the option names of a client. Throws CONFIG_INVALID. */
export function checkClientOptionNames(options: unknown): void {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    const given = typeof options === 'string' ? `"${options}"` : kindOf(options);
    const message = `${given} was passed instead of an options object, like { endpoints: ['127.0.0.1:7101'] }`;
    throw new DcacheError('CONFIG_INVALID', message);
  }
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || CLIENT_OPTIONS.some((known) => known === name)) continue;
    throw unknownOption('CONFIG_INVALID', name, CLIENT_OPTION_ALIASES, CLIENT_OPTIONS);
  }
}

function isStoring(type: KvRequest['type']): boolean {
  return ['set', 'increment', 'add', 'append', 'overwrite'].includes(type);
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
