/**
 * This module decides how a node with an empty data directory enters a cluster. It is pure: it takes the peers' replies
 * and returns a decision.
 *
 * A node that lost its disk must never come back under its old Raft id, because it would vote and acknowledge as if it
 * had never promised anything. An empty directory looks the same whether the node is new or has lost its disk, so:
 *
 * - If any peer belongs to a cluster, the node asks that cluster for a new Raft id ('join').
 * - Only if no peer does, and a majority of the founders (itself included) are in the same state, the node takes the
 *   Raft id given by its index in the list and helps to found the cluster ('found'). Founders that were absent join
 *   later like any other node.
 *
 * A majority that loses its disks at the same time founds a new cluster. This is the loss that raft mode allows
 * (docs/internals/raft.md).
 */
import { DcacheError } from '../../../base/errors.js';
import type { RaftId } from '../../../base/ids.js';
import { isNodeId } from '../../../base/ids.js';
import { majorityOf } from '../view.js';
import { isAdditionalWorker } from './machines.js';
import type { Founder, NodeIdentity } from './node-identity.js';
import { refusePeer, type PeerRefusal } from './node-identity.js';

export type Admission =
  | { readonly type: 'found'; readonly raftId: RaftId }
  /** `via` lists the addresses to ask, in order. */
  | { readonly type: 'join'; readonly via: readonly string[] }
  | { readonly type: 'wait'; readonly up: number; readonly needed: number; readonly missing: readonly string[] }
  | { readonly type: 'refused'; readonly refusal: PeerRefusal };

export interface PeerAnswer {
  /** The control address that was queried. */
  readonly address: string;
  readonly nodeIdentity: NodeIdentity;
}

/**
 * @param founders The founding members, identical on all of them. The list need not contain `self`, which may be an
 *   added node.
 */
export function decideAdmission(
  self: NodeIdentity,
  founders: readonly Founder[],
  answers: readonly PeerAnswer[],
): Admission {
  const others = answers.filter(({ nodeIdentity }) => nodeIdentity.incarnation !== self.incarnation);
  for (const { address, nodeIdentity } of others) {
    if (nodeIdentity.nodeId === self.nodeId) {
      const message = `a node named ${self.nodeId} is already running at ${address}: stop it, or give this one another --id`;
      return { type: 'refused', refusal: { code: 'NODE_ID_IN_USE', message } };
    }
    // Once there is a cluster, its members decide whether the code of this node matters.
    const refusal = refusePeer(
      self,
      nodeIdentity,
      others.some((other) => other.nodeIdentity.clusterId !== ''),
    );
    if (refusal !== undefined) return { type: 'refused', refusal };
  }
  const members = others.filter(({ nodeIdentity }) => nodeIdentity.clusterId !== '');
  if (members.length > 0) return { type: 'join', via: members.map(({ address }) => address) };

  const names = founders.map((founder) => founder.nodeId as string).sort();
  const present = new Set<string>([self.nodeId, ...others.map(({ nodeIdentity }) => nodeIdentity.nodeId)]);
  const missing = names.filter((name) => !present.has(name));
  const up = names.length - missing.length;
  const needed = majorityOf(names.length);
  const index = names.indexOf(self.nodeId);
  if (index < 0 || isAdditionalWorker(self.nodeId, self) || up < needed) return { type: 'wait', up, needed, missing };
  return { type: 'found', raftId: (index + 1) as RaftId };
}

/** Returns why `cluster add` cannot announce a node of this name, or undefined if it can. */
export function refuseNewMember(
  nodeId: string,
  members: readonly { readonly nodeId: string }[],
): DcacheError | undefined {
  if (!isNodeId(nodeId)) {
    return new DcacheError(
      'INVALID_ARGUMENT',
      `"${nodeId}" is not a valid node id: use up to 32 lower-case letters, digits and dashes, starting with a letter`,
    );
  }
  if (!members.some((member) => member.nodeId === nodeId)) return undefined;
  return new DcacheError('INVALID_ARGUMENT', `${nodeId} is already a member; see \`dcache cluster status\``);
}
