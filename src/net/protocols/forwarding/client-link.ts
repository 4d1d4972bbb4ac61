/** This module is the client's end of a client link; client-links.ts has the node's end. */
import { parseAddress } from '../../../base/address.js';
import { realScheduler } from '../../../platform/system/real-timers.js';
import { clientDialHandshake, MAX_CLIENT_HANDSHAKE_BYTES } from '../../link/handshake.js';
import type { LinkTimings } from '../../link/link.js';
import type { Dialer } from '../../security/dialer.js';
import { RpcClient, type RpcClientDeps } from './rpc-client.js';
import { warnOfInternalError } from '../../link/client-warning.js';

const TIMINGS: LinkTimings = { keepaliveMs: 1_000, handshakeMs: 2_000 };

export interface ClientLinkDeps extends Pick<RpcClientDeps, 'askBySession' | 'onOver'> {
  /** The id of the cluster that the client expects. */
  readonly clusterId: string;
  readonly dialer: Dialer;
}

/** Dials a client link. Returns undefined if none can be made. */
export function dialClientLink(address: string, deps: ClientLinkDeps): RpcClient | undefined {
  const { clusterId, dialer } = deps;
  const authorization = dialer.authorization?.() ?? '';
  const introduction = clientDialHandshake('client', address, { clusterId, authorization });
  if (parseAddress(address) === undefined || introduction.greeting.length > MAX_CLIENT_HANDSHAKE_BYTES)
    return undefined;
  return new RpcClient({
    ...deps,
    scheduler: realScheduler,
    timings: TIMINGS,
    introduction,
    onInternalError: warnOfInternalError,
  });
}
