/**
 * This module decides whether a node may bring its data directory to MIN_CLUSTER_VERSION, which earlier releases cannot
 * undo (docs/internals/raft.md, I173). A node with an older or empty directory *greets* the members first: it asks for
 * their identities, before it writes anything or listens itself. The module is pure.
 */
import type { ErrorCode } from '../../../base/errors.js';
import { MIN_CLUSTER_VERSION } from '../../../base/features.js';
import { describeBelowMinimum } from '../cluster-version.js';
import type { Founder, NodeIdentity } from './node-identity.js';

export interface Addressee extends Founder {
  /** Whether this is the only known address of a member, so that whatever refuses there is taken for that member. */
  readonly isMember: boolean;
}

/** An addressee that does not reply has no answer. */
export interface GreetingAnswers {
  readonly identities: readonly NodeIdentity[];
  readonly refusals: readonly { readonly from: Addressee; readonly code: ErrorCode; readonly message: string }[];
}

/**
 * @param members The members in the node's log.
 * @param founders The nodes in its flags, which have the newer addresses if the cluster has moved.
 */
export function planGreeting(self: string, members: readonly Founder[], founders: readonly Founder[]): Addressee[] {
  const all = [...members, ...founders].filter(({ nodeId }) => nodeId !== self);
  const distinct = [...new Map(all.map((node) => [node.controlAddress, node])).values()];
  return distinct.map(({ nodeId, controlAddress }) => ({
    nodeId,
    controlAddress,
    isMember:
      members.some((member) => member.nodeId === nodeId) &&
      all.every((other) => other.nodeId !== nodeId || other.controlAddress === controlAddress),
  }));
}

/** Returns why the node must not start, or undefined if it may. */
export function refuseUpgrade({ identities, refusals }: GreetingAnswers): string | undefined {
  const members = identities.filter(({ clusterId }) => clusterId !== '');
  const isAtMinimum = members.some(({ clusterVersion }) => clusterVersion >= MIN_CLUSTER_VERSION);
  // A member that is starting states an old version until it has applied its log, so one at the minimum outweighs it.
  const outdated =
    members.find(({ newestVersion }) => newestVersion < MIN_CLUSTER_VERSION) ?? (isAtMinimum ? undefined : members[0]);
  if (outdated !== undefined) return describeBelowMinimum(outdated);
  const refusal = refusals.find(({ from, code }) => from.isMember && code !== 'WRONG_CLUSTER');
  if (refusal === undefined || isAtMinimum) return undefined;
  const { nodeId, controlAddress } = refusal.from;
  return (
    `${nodeId} at ${controlAddress} may run an older release, and refuses this node (${refusal.message}): ` +
    'correct that, or stop all nodes and then start them with this release'
  );
}
