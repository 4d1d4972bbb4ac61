/**
 * Parses the URL of the Redis that `kv load` reads from, in the form that Redis clients use. A password may appear
 * anywhere in such text, so no message repeats any of it.
 */
import { formatAddress } from '../../base/address.js';
import { invalid } from '../../base/errors.js';

export interface RedisAddress {
  /** The host, without IPv6 brackets. */
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  /** The user name, or empty for the default user. */
  readonly user: string;
  /** The password, or empty for none. */
  readonly password: string;
  /** The database to read, or undefined for all. */
  readonly database: number | undefined;
}

export const REDIS_ADDRESS_FORM = 'redis://[[user]:password@]host[:port][/database], rediss:// for TLS';

const DEFAULT_PORT = 6379;
const IS_TLS: ReadonlyMap<string, boolean> = new Map([
  ['redis:', false],
  ['rediss:', true],
  ['valkey:', false],
  ['valkeys:', true],
]);

/** Returns whether the text is meant as a URL rather than a file name. */
export function isUrl(text: string): boolean {
  return /^[a-z][a-z0-9+.-]*:\/\//i.test(text);
}

/** Formats the address as host:port, for messages. */
export function nameOf({ host, port }: Pick<RedisAddress, 'host' | 'port'>): string {
  return formatAddress({ host, port });
}

/**
 * Parses a Redis URL. Throws INVALID_ARGUMENT.
 * @param fallbackPassword The password to use if the URL has none.
 */
export function parseRedisAddress(text: string, fallbackPassword = ''): RedisAddress {
  const scheme = text.slice(0, text.indexOf(':') + 1).toLowerCase();
  const isTls = IS_TLS.get(scheme);
  if (isTls === undefined) {
    throw invalid(
      `${scheme}// is not supported; give a file, - for stdin, or a Redis or Valkey: ${REDIS_ADDRESS_FORM}`,
    );
  }
  const url = parse(text);
  // The text after the host may be the rest of a password that contains a slash.
  const database = /^\/?(\d*)$/.exec(url?.pathname ?? '?')?.[1];
  if (url === undefined || url.hostname === '' || database === undefined || url.search !== '' || url.hash !== '') {
    throw invalid(
      `the address is not of the form ${REDIS_ADDRESS_FORM}. In a password write / as %2F, @ as %40, # as %23, ? as %3F and % as %25`,
    );
  }
  const [user, password] = [decode(url.username), decode(url.password)];
  if (user !== '' && password === '' && fallbackPassword === '') {
    throw invalid('the address has a user and no password; a password alone is written redis://:password@host');
  }
  return {
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: url.port === '' ? DEFAULT_PORT : Number(url.port),
    isTls,
    user,
    password: password === '' ? fallbackPassword : password,
    database: database === '' ? undefined : Number(database),
  };
}

function parse(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalid('in the user or password of the address, % starts a two-digit escape: write % itself as %25');
  }
}
