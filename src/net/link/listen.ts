/** This module opens a node's ports. */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { type AddressInfo, isIP, type ListenOptions, type Server } from 'node:net';
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';

/**
 * Starts listening and resolves with the bound address. Rejects with what `explain` makes of the system's error. A host
 * name stands for the first of its addresses that the machine has.
 */
export async function listenOn(
  server: Server,
  options: ListenOptions & { readonly host: string },
  explain: (error: Error) => Error,
): Promise<AddressInfo> {
  let failure: Error | undefined;
  for (const host of await addressesOf(options.host).catch((error: Error) => Promise.reject(explain(error)))) {
    // Without a host, Node listens on `::` for both families, or on 0.0.0.0 if the kernel has no IPv6.
    server.listen({ ...options, host: host === '::' ? undefined : host });
    failure = await once(server, 'listening').then(
      () => undefined,
      (error: Error) => error,
    );
    if (!isUnavailable(failure)) break;
  }
  if (failure !== undefined) throw explain(failure);
  const address = server.address();
  assert(address !== null && typeof address === 'object', 'a listening server has a port');
  return address;
}

export async function addressesOf(host: string): Promise<ReadonlySet<string>> {
  return new Set(isIP(host) > 0 ? [host] : (await lookup(host, { all: true })).map(({ address }) => address));
}

/** Returns whether the machine lacks the address. /etc/hosts often lists ::1 for localhost although IPv6 is off. */
export function isUnavailable(error: unknown): boolean {
  return error instanceof Error && 'code' in error && (error.code === 'EAFNOSUPPORT' || error.code === 'EADDRNOTAVAIL');
}

export function listenError(error: unknown, address: string, flag: string): DcacheError {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === 'EADDRINUSE') {
    const remedy = `stop it, or choose another address with ${flag}`;
    return new DcacheError('PORT_IN_USE', `another process listens on ${address}; ${remedy}`, { cause: error });
  }
  const detail = `cannot listen on ${address} (${message}); choose another with ${flag}`;
  return new DcacheError('CONFIG_INVALID', detail, { cause: error });
}
