/** Sends one request to a cluster, trying the endpoints in order until one replies. */
import { DcacheError, UnsafeAddress, type ErrorCode } from '../base/errors.js';
import { UnresponsiveAddress } from '../net/grpc/channel.js';
import { firstToConnect } from '../net/grpc/cluster-client.js';
import { asLastResort, type Dialer } from '../net/security/dialer.js';
import { parseDuration, splitEndpoints, type Connection } from './connection.js';
import { dialerOf } from './credentials.js';
import { portHint } from './port-hint.js';

/** Errors after which another node is worth trying: this one is shutting down, was removed or knows no leader. */
const FAILOVER_CODES: readonly ErrorCode[] = ['SHUTTING_DOWN', 'NO_LEADER'];

/**
 * Rejects with UNREACHABLE if no endpoint responds, and otherwise with the error that one of them returned. A change
 * that may already have been applied is not retried, and its error is the one reported.
 */
export async function callCluster<T>(
  flags: Connection,
  ask: (address: string, timeoutMs: number, dialer: Dialer) => Promise<T>,
): Promise<T> {
  const addresses = splitEndpoints(flags.endpoints);
  const timeoutMs = parseDuration('timeout', flags.timeout);
  const dialer = dialerOf(flags);
  const startedAtMs = performance.now();
  let rejection: DcacheError | undefined;
  const isOnly = addresses.length === 1;
  const slow: string[] = [];
  for (const address of addresses) {
    try {
      return await ask(address, timeoutMs, isOnly ? asLastResort(dialer) : dialer);
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      if (error.code === 'UNREACHABLE') {
        if (error instanceof UnsafeAddress) rejection ??= error;
        if (error instanceof UnresponsiveAddress && !isOnly) slow.push(address);
        continue;
      }
      if (!FAILOVER_CODES.includes(error.code) || performance.now() - startedAtMs > timeoutMs) throw error;
      rejection = error;
    }
  }
  const distant = rejection === undefined ? await firstToConnect(slow, timeoutMs, dialer) : undefined;
  if (distant !== undefined) return ask(distant, timeoutMs, asLastResort(dialer));
  throw rejection ?? unreachableError(addresses);
}

export function unreachableError(addresses: readonly string[]): DcacheError {
  return new DcacheError(
    'UNREACHABLE',
    `no node is reachable at ${addresses.join(', ')}${portHint(addresses)}; start a cluster with \`dcache ` +
      'cluster start`, or specify another one with --endpoints',
  );
}
