/** This module opens a node's ports. */
import type { AddressInfo, ListenOptions, Server } from 'node:net';
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';

/** Starts listening and resolves with the bound address. Rejects with what `explain` makes of the system's error. */
export async function listenOn(
  server: Server,
  options: ListenOptions,
  explain: (error: Error) => Error,
): Promise<AddressInfo> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error) => reject(explain(error))).listen(options, resolve);
  });
  const address = server.address();
  assert(address !== null && typeof address === 'object', 'a listening server has a port');
  return address;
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
