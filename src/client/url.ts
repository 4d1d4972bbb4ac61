/** Parses `dcache[s]://[user[:password]@]host[:port][,host[:port]...]`. No error repeats the URL, which may hold a password. */
import { parseAddress } from '../base/address.js';
import { DcacheError } from '../base/errors.js';

const DEFAULT_PORT = 7101;

export interface ClientUrl {
  readonly endpoints: readonly string[];
  readonly tls: boolean;
  readonly user: string | undefined;
  readonly password: string | undefined;
}

/** Node's URL class cannot parse a list of hosts. Throws CONFIG_INVALID. */
export function parseUrl(url: string): ClientUrl {
  const [, scheme = '', login = '', hosts = '', rest = ''] =
    /^(\w+):\/\/(?:(.*)@)?([^/?#]*)(.*)$/s.exec(url.trim()) ?? [];
  if (/^(redis|valkey)s?$/i.test(scheme)) throw invalidUrl('is for a Redis port, but this client uses the client port');
  if (!/^dcaches?$/i.test(scheme)) throw invalidUrl('must begin with dcache://, or with dcaches:// for TLS');
  if (!/^(\/0?)?$/.test(rest))
    throw invalidUrl('has a path or a query, but the client uses only database 0 and takes options beside `url`');
  const endpoints = hosts.split(/\s*,\s*/).map((host) => (/:[^\]]*$/.test(host) ? host : `${host}:${DEFAULT_PORT}`));
  if (endpoints.some((address) => !parseAddress(address)?.port)) throw invalidUrl('has an invalid host or port');
  const [, user = '', password] = /^([^:]*)(?::(.*))?$/s.exec(login) ?? [];
  return {
    endpoints,
    tls: /s$/i.test(scheme),
    user: user === '' ? undefined : decode(user),
    password: password === undefined ? undefined : decode(password),
  };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalidUrl('has a stray % in its user or password, which must be written as %25');
  }
}

function invalidUrl(problem: string): DcacheError {
  return new DcacheError(
    'CONFIG_INVALID',
    `the URL ${problem}; an example is dcache://user:password@host1:7101,host2:7101`,
  );
}
