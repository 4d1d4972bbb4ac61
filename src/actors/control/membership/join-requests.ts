/**
 * Handles join requests while this node is leader. A plain call to the membership is not enough: a request may be in
 * flight for a long time, and its sender may have crashed and restarted meanwhile. If the delayed request of the
 * earlier incarnation were admitted after that of the later one, the running node would lose its membership without
 * ever being told.
 *
 * The leader therefore calls back the address in the request, to verify that the requesting process is there and not
 * yet enrolled. It handles one request per node id at a time, and admits only in the term in which it called back. The
 * log then holds the admissions of a node id in incarnation order. For a proof, suppose that a later incarnation were
 * admitted first. If that was in the same term, the leader was handling its request before it called back the earlier
 * one. If it was in an older term, the admission was in the current leader's log, and that leader called back after
 * applying it. Either way the earlier incarnation had exited before the callback and could not reply.
 *
 * Two leaders may handle the same incarnation if the first one's reply is lost. The log records which incarnation was
 * admitted, so the second leader returns the same enrollment.
 */
import { DcacheError } from '../../../base/errors.js';
import type { NodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { HELLO_TIMEOUT_MS, type JoinAnswer, type PeerTransport } from '../ports.js';
import type { Membership } from './membership.js';

/** The state of this node's current leadership. */
export interface LeaderState {
  readonly term: number;
  readonly membership: Pick<Membership, 'admit'>;
}

export interface JoinRequestsDeps {
  readonly transport: Pick<PeerTransport, 'hello'>;
  /** Throws NO_LEADER unless this node is leader and has applied an entry of its term. */
  readonly leading: () => LeaderState;
}

interface PendingJoin {
  readonly incarnation: NodeIdentity['incarnation'];
  readonly replaces: boolean;
  readonly answer: Promise<JoinAnswer>;
}

export class JoinRequests {
  private readonly deps: JoinRequestsDeps;
  private readonly pending = new Map<NodeId, PendingJoin>();

  constructor(deps: JoinRequestsDeps) {
    this.deps = deps;
  }

  /**
   * Handles a join request. Rejects like Membership.admit, and with:
   * - UNREACHABLE if nothing replies at the address that the requester gave;
   * - NODE_ID_IN_USE if another process replies, or one that is already enrolled;
   * - OVERLOADED while a request from another process of the same name is in progress;
   * - NO_LEADER if leadership changes meanwhile.
   * @param replaces See PeerHandler.onJoinRequest.
   */
  async ask(joiner: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    const { nodeId, incarnation } = joiner;
    const before = this.pending.get(nodeId);
    if (before?.incarnation === incarnation && before.replaces === replaces) return before.answer;
    if (before !== undefined || this.pending.size >= LIMITS.maxNodes) {
      const others = before === undefined ? 'requests of other nodes' : `another request of a node named ${nodeId}`;
      throw new DcacheError('OVERLOADED', `the leader is processing ${others} to join; try again in a moment`);
    }
    const answer = this.handleJoin(joiner, replaces);
    this.pending.set(nodeId, { incarnation, replaces, answer });
    try {
      return await answer;
    } finally {
      this.pending.delete(nodeId);
    }
  }

  private async handleJoin(joiner: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    const { term } = this.deps.leading();
    await this.confirm(joiner);
    const leading = this.deps.leading();
    if (leading.term === term) return leading.membership.admit(joiner, replaces);
    throw new DcacheError('NO_LEADER', 'the leader has changed; try again');
  }

  private async confirm(joiner: NodeIdentity): Promise<void> {
    const { nodeId, controlAddress } = joiner;
    const remoteIdentity = await this.identityAt(joiner);
    if (remoteIdentity.nodeId !== nodeId) {
      throw new DcacheError(
        'NODE_ID_IN_USE',
        `${nodeId} advertises the control address ${controlAddress}, which belongs to ${remoteIdentity.nodeId}: give each ` +
          'node its own address',
      );
    }
    if (remoteIdentity.incarnation === joiner.incarnation && remoteIdentity.raftId === 0) return;
    throw new DcacheError(
      'NODE_ID_IN_USE',
      `this join request is stale: ${nodeId} at ${controlAddress} has since restarted or been admitted`,
    );
  }

  private async identityAt({ nodeId, controlAddress }: NodeIdentity): Promise<NodeIdentity> {
    try {
      return await this.deps.transport.hello(controlAddress, HELLO_TIMEOUT_MS);
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      throw new DcacheError(
        'UNREACHABLE',
        `the leader cannot reach ${nodeId} at its control address ${controlAddress} (${error.message}); check ` +
          '--control-listen and --advertise-host on that node',
      );
    }
  }
}
