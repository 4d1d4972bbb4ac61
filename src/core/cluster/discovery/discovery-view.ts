/** This module holds what one node knows about the directory, and derives which nodes its Sentinel port names. */
import { type Assignment, type Directory, type DirectoryNode, isEligible, type NodeReport } from './directory.js';

export interface DiscoveryView {
  /** The current directory. It is undefined before the first one arrives and after it has expired. */
  readonly directory: Directory | undefined;
  readonly nameCount: number;
  /** Whether this node is the leader, or has heard from a leader within the failure timeout. */
  readonly hasLeader: boolean;
  /**
   * The members whose connection has just broken, and which the leader is about to mark as down. A member that the leader still reaches
   * leaves the list again, because node-redis never connects to a master that is flagged as disconnected.
   */
  readonly disconnected: readonly string[];
}

export const NO_DISCOVERY: DiscoveryView = {
  directory: undefined,
  nameCount: 1,
  hasLeader: false,
  disconnected: [],
};

export interface Master extends Omit<Assignment, 'nodeId'> {
  readonly node: DirectoryNode;
}

/**
 * Returns the master of each name, or undefined for a name that this node cannot resolve.
 *
 * Invariant: a node that cannot serve never names itself. A node that can serve names itself if the cluster offers no other answer.
 * @param self the node's own report, with the addresses that local clients use
 */
export function resolveMasters(view: DiscoveryView, nodeId: string, self: NodeReport): readonly (Master | undefined)[] {
  const { directory, nameCount, hasLeader } = view;
  const { isAccepting, runId, redisAddress, sentinelAddress } = self;
  const own: DirectoryNode = { nodeId, runId, redisAddress, sentinelAddress, isUp: isAccepting && hasLeader };
  const fallsBack = isEligible(own) && directory !== undefined;
  return Array.from({ length: directory?.names.length ?? nameCount }, (_, index) => {
    const name = directory?.names[index];
    const node = directory?.nodes.find((candidate) => candidate.nodeId === name?.nodeId);
    if (name !== undefined && node !== undefined && isEligible(node) && node.nodeId !== nodeId) {
      return { node, epoch: name.epoch, forcedFrom: name.forcedFrom };
    }
    return fallsBack ? { node: own, epoch: name?.epoch ?? 0, forcedFrom: name?.forcedFrom ?? '' } : undefined;
  });
}

export function sameDiscoveryView(a: DiscoveryView, b: DiscoveryView): boolean {
  return (
    a.directory === b.directory &&
    a.nameCount === b.nameCount &&
    a.hasLeader === b.hasLeader &&
    a.disconnected.join() === b.disconnected.join()
  );
}
