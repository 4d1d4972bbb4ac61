/** Builds Sentinel directories for tests. Node n<i> has the Redis port 7500 + i and the Sentinel port 7700 + i. */
import type { Assignment, Directory, DirectoryNode, NodeReport } from '../../src/core/cluster/discovery/directory.js';
import type { DiscoveryView } from '../../src/core/cluster/discovery/discovery-view.js';

export function reportOf(number: number, isAccepting = true): NodeReport {
  const [redisAddress, sentinelAddress] = [`10.0.0.${number}:${7500 + number}`, `10.0.0.${number}:${7700 + number}`];
  return { runId: String(number).repeat(40), redisAddress, sentinelAddress, isAccepting, usedNames: [] };
}

export function directoryNode(number: number, isUp = true): DirectoryNode {
  const { runId, redisAddress, sentinelAddress } = reportOf(number);
  return { nodeId: `n${number}`, runId, redisAddress, sentinelAddress, isUp };
}

export function assignments(...nodeIds: readonly string[]): readonly Assignment[] {
  return nodeIds.map((nodeId) => ({ nodeId, epoch: 1, forcedFrom: '' }));
}

/** Returns a directory of three nodes. @param names the nodes of the names, separated by spaces */
export function directoryOf(names: string, down: readonly number[] = []): Directory {
  const nodes = [1, 2, 3].map((number) => directoryNode(number, !down.includes(number)));
  return { term: 1, sequence: 1, nodes, names: assignments(...names.split(' ')), usedNames: [] };
}

export function viewOf(directory: Directory | undefined, changed: Partial<DiscoveryView> = {}): DiscoveryView {
  return { directory, nameCount: 3, hasLeader: true, disconnected: [], ...changed };
}
