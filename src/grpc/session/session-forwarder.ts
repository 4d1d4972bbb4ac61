/** Takes requests to the nodes that lead: one Session a node, kept as long as it is used. */
import type { DataPeer } from '../../actors/ecc/ports.js';
import type { Forwarder } from '../../actors/data/request-router.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Caller, KvRequest } from '../../store/requests.js';
import { ByteBudget } from '../../links/byte-budget.js';
import { PLAIN, type Dialer } from '../../security/dialer.js';
import { bondTo, type ClusterBond } from '../cluster-bond.js';
import { SessionClient } from './session-client.js';

/** A session that nothing was sent on for so long is closed when another one is opened: that node does not lead any more. */
const UNUSED_MS = 30_000;

interface UsedSession {
  readonly session: SessionClient;
  usedAtMs: number;
}

export class SessionForwarder implements Forwarder {
  /** By client address. */
  private readonly sessions = new Map<string, UsedSession>();
  /** Of large values in replies, until they have been sent on. */
  private readonly budget = new ByteBudget(LIMITS.maxLargeBytesInFlight);

  private readonly bond: ClusterBond;
  private readonly dialer: Dialer;

  /** @param clusterId of this node; empty until it is known */
  constructor(clusterId: () => string, dialer: Dialer = PLAIN) {
    this.dialer = dialer;
    this.bond = bondTo(clusterId);
  }

  forward(clientAddress: string, request: KvRequest, timeoutMs: number, caller: Caller): void {
    const used = this.sessions.get(clientAddress) ?? this.open(clientAddress);
    used.usedAtMs = performance.now();
    const { pending } = used.session;
    if (pending >= LIMITS.maxRequestsInFlight) {
      const inProgress = `${pending} requests to ${clientAddress} are in flight, the limit is ${LIMITS.maxRequestsInFlight}`;
      return caller.onFailure(new DcacheError('OVERLOADED', `${inProgress}; wait for some of them`));
    }
    used.session.execute(request, timeoutMs, true).then(
      (reply) => caller.onReply(reply),
      (error: unknown) => caller.onFailure(asDcacheError(error)),
    );
  }

  prepare(clientAddress: string): void {
    const used = this.sessions.get(clientAddress) ?? this.open(clientAddress);
    used.usedAtMs = performance.now();
    void used.session.prepare();
  }

  /** The node at that address, while a session with it stands on which it has said that it takes forwarding links. */
  linkPeer(clientAddress: string): DataPeer | undefined {
    return this.sessions.get(clientAddress)?.session.linkPeer;
  }

  /** Whether that node has said that it takes links at its client port. */
  takesLinks(clientAddress: string): boolean {
    return this.sessions.get(clientAddress)?.session.takesLinks === true;
  }

  close(): void {
    for (const { session } of this.sessions.values()) session.close();
  }

  private open(clientAddress: string): UsedSession {
    const unusedSinceMs = performance.now() - UNUSED_MS;
    for (const [address, { session, usedAtMs }] of [...this.sessions]) {
      if (usedAtMs > unusedSinceMs || session.pending > 0) continue;
      this.sessions.delete(address);
      session.close();
    }
    const session = new SessionClient(clientAddress, () => undefined, this.budget, this.bond, this.dialer);
    const opened = { session, usedAtMs: 0 };
    this.sessions.set(clientAddress, opened);
    return opened;
  }
}
