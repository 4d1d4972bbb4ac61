/** This module is the client's end of a client link; client-links.ts has the node's end. */
import { parseAddress } from '../../base/address.js';
import type { Caller, KvRequest } from '../../store/requests.js';
import type { ConnectionTimings } from '../../net/connection.js';
import {
  type ClientHandshake,
  clientHandshakeFrame,
  MAX_CLIENT_HANDSHAKE_BYTES,
  readClientHandshake,
} from '../../net/handshake.js';
import { realScheduler } from '../../system/real-timers.js';
import type { Dialer } from '../../security/dialer.js';
import { RpcClient, type Introduction, type LinkEnd } from './rpc-client.js';

const TIMINGS: ConnectionTimings = { keepaliveMs: 1_000, greetingMs: 2_000 };

export interface ClientLinkDeps {
  /** The id of the cluster that the client expects. */
  readonly clusterId: string;
  readonly dialer: Dialer;
  readonly askBySession: (request: KvRequest, timeoutMs: number, caller: Caller) => void;
  /** Called once when the link closes. */
  readonly onOver: (end: LinkEnd) => void;
}

/** Dials a client link. Returns undefined if none can be made. */
export function dialClientLink(address: string, deps: ClientLinkDeps): RpcClient | undefined {
  const { clusterId, dialer } = deps;
  const target = parseAddress(address);
  const authorization = dialer.callHeaders?.['authorization'] ?? '';
  const introduction = clientIntroduction(address, { clusterId, authorization, address: '' });
  if (target === undefined || introduction.greeting.length > MAX_CLIENT_HANDSHAKE_BYTES) return undefined;
  return new RpcClient(target, { ...deps, scheduler: realScheduler, timings: TIMINGS, introduction });
}

/** Returns the handshake for a link to the client port at `address`. */
export function clientIntroduction(address: string, guest: ClientHandshake): Introduction {
  return {
    name: address,
    greeting: clientHandshakeFrame('client', guest),
    type: 'client',
    refuse: (answer) => {
      const { clusterId: other } = readClientHandshake(answer);
      return other === guest.clusterId ? undefined : { reason: 'cluster', message: `${address} belongs to ${other}` };
    },
  };
}
