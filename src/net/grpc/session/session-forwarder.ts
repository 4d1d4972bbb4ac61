/** Forwards requests to the primary or leader over one Session per node, which is kept while it is in use. */
import type { Forwarder } from '../../../actors/data/request-router.js';
import type { WorkingMemory } from '../../../service/working-memory.js';
import type { DataPeer } from '../../../core/cluster/view.js';
import { asDcacheError, DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import { signalOf } from '../../../protocol/programs.js';
import type { Caller } from '../../../protocol/replies.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { PLAIN, type Dialer } from '../../security/dialer.js';
import { pinTo, type ClusterPin } from '../cluster-pin.js';
import { idleConnections } from './idle-connections.js';
import { SessionClient } from './session-client.js';
import { warnOfInternalError } from '../../link/client-warning.js';

/** The least interval between attempts to connect to a node without a request for it. */
const RETRY_MS = 250;
/** A busy node may need more than the connect timeout for every handshake, so starting over would never reach it. */
const KEPT_TIMEOUTS = 3;

interface UsedSession {
  readonly session: SessionClient;
  usedAtMs: number;
  /** Whether a request has failed to connect, and the session has not been seen connected since. */
  hasFailed: boolean;
}

export class SessionForwarder implements Forwarder {
  /** The sessions by client address. */
  private readonly sessions = new Map<string, UsedSession>();
  private readonly memory: WorkingMemory | undefined;
  private readonly pin: ClusterPin;
  private readonly dialer: Dialer;
  private readonly onInternalError: (error: unknown) => void;

  /** @param clusterId Returns this node's cluster id, which is empty until it is known. */
  constructor(
    clusterId: () => string,
    dialer: Dialer = PLAIN,
    memory?: WorkingMemory,
    onInternalError = warnOfInternalError,
  ) {
    this.onInternalError = onInternalError;
    this.memory = memory;
    this.dialer = dialer;
    this.pin = pinTo(clusterId);
  }

  forward(clientAddress: string, request: KvRequest, timeoutMs: number, caller: Caller): void {
    const used = this.sessions.get(clientAddress) ?? this.open(clientAddress);
    used.usedAtMs = performance.now();
    const { pending } = used.session;
    if (pending >= LIMITS.maxRequestsInFlight) {
      const inProgress = `${pending} requests to ${clientAddress} are in flight, the limit is ${LIMITS.maxRequestsInFlight}`;
      return caller.onFailure(new DcacheError('OVERLOADED', `${inProgress}; wait for some of them`));
    }
    const onError = (error: unknown): void => {
      const failure = asDcacheError(error);
      used.hasFailed ||= failure.code === 'UNREACHABLE';
      caller.onFailure(failure);
    };
    detach(used.session.execute(request, timeoutMs, true, signalOf(request)), onError, (reply) =>
      caller.onReply(reply),
    );
  }

  prepare(clientAddress: string): void {
    const used = this.sessions.get(clientAddress) ?? this.open(clientAddress);
    used.usedAtMs = performance.now();
    detach(used.session.prepare(), rethrow);
  }

  cannotConnect(clientAddress: string): boolean {
    const used = this.sessions.get(clientAddress);
    if (used === undefined) return false;
    used.hasFailed &&= !used.session.isConnected;
    // The node sends its clients elsewhere, so no request would find out that the port is open again.
    if (used.hasFailed && performance.now() - used.usedAtMs >= RETRY_MS) this.prepare(clientAddress);
    return used.hasFailed;
  }

  /**
   * Returns the node at that address if it has announced, on a session that is still open, that it accepts forwarding
   * links.
   */
  linkPeer(clientAddress: string): DataPeer | undefined {
    return this.sessions.get(clientAddress)?.session.linkPeer;
  }

  /** Returns whether that node has announced that it accepts links at its client port. */
  acceptsLinks(clientAddress: string): boolean {
    return this.sessions.get(clientAddress)?.session.acceptsLinks === true;
  }

  close(): void {
    for (const { session } of this.sessions.values()) session.close();
  }

  /** Closes the idle sessions, except for the `kept` most recently used. */
  closeIdle(kept: number): void {
    const nowMs = performance.now();
    const unused = [...this.sessions].filter(([, { session }]) => session.pending === 0);
    for (const [address, { session }] of idleConnections(unused, ([, { usedAtMs }]) => nowMs - usedAtMs, kept)) {
      this.sessions.delete(address);
      session.close();
    }
  }

  private open(clientAddress: string): UsedSession {
    // The nodes of the idle sessions are probably no longer primaries or the leader.
    this.closeIdle(0);
    const session = new SessionClient(clientAddress, () => undefined, this.memory, this.pin, this.dialer);
    session.keepsHandshake = (timeouts, isAccepted) => isAccepted && timeouts < KEPT_TIMEOUTS;
    session.onInternalError = this.onInternalError;
    const opened = { session, usedAtMs: 0, hasFailed: false };
    this.sessions.set(clientAddress, opened);
    return opened;
  }
}
