/** The end of a link that a client has (client-links.ts has the other one). */
import { parseAddress } from '../../base/address.js';
import type { Caller, KvRequest } from '../../store/requests.js';
import type { ConnectionTimings } from '../data/connection.js';
import {
  type GuestGreeting,
  guestGreetingFrame,
  MAX_GUEST_GREETING_BYTES,
  readGuestGreeting,
} from '../data/greeting.js';
import { realScheduler } from '../../system/real-timers.js';
import type { Dialer } from '../../security/dialer.js';
import { AskingLink, type Introduction, type LinkEnd } from './asking-link.js';

const TIMINGS: ConnectionTimings = { pulseMs: 1_000, greetingMs: 2_000 };

export interface ClientLinkParts {
  /** Of the cluster that is meant. */
  readonly clusterId: string;
  readonly dialer: Dialer;
  readonly askBySession: (request: KvRequest, timeoutMs: number, caller: Caller) => void;
  /** Once. */
  readonly onOver: (end: LinkEnd) => void;
}

/** Undefined where none can be made. */
export function dialClientLink(address: string, parts: ClientLinkParts): AskingLink | undefined {
  const { clusterId, dialer } = parts;
  const target = parseAddress(address);
  const authorization = dialer.callHeaders?.['authorization'] ?? '';
  const introduction = guestIntroduction(address, { clusterId, authorization, address: '' });
  if (target === undefined || introduction.greeting.length > MAX_GUEST_GREETING_BYTES) return undefined;
  return new AskingLink(target, { ...parts, scheduler: realScheduler, timings: TIMINGS, introduction });
}

/** For a link to the client port at `address`. */
export function guestIntroduction(address: string, guest: GuestGreeting): Introduction {
  return {
    name: address,
    greeting: guestGreetingFrame('client', guest),
    type: 'client',
    refuse: (answer) => {
      const { clusterId: other } = readGuestGreeting(answer);
      return other === guest.clusterId ? undefined : { reason: 'cluster', message: `${address} belongs to ${other}` };
    },
  };
}
