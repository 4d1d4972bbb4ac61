/**
 * Converts node identities and join replies between internal and generated types, and validates input from the network.
 */
import type { ControlSender, JoinAnswer } from '../../../actors/control/ports.js';
import { DcacheError } from '../../../base/errors.js';
import { isIncarnation, isMode, isNodeId, isRaftId } from '../../../base/ids.js';
import { FIRST_CLUSTER_VERSION } from '../../../core/cluster/cluster-version.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import type { JoinResponse, Speaker as WireIdentity } from '../generated/dcache/v1/raft.js';

const MAX_TEXT = 512;

/** Converts a node identity. Throws INVALID_ARGUMENT if it is missing or malformed. */
export function readNodeIdentity(wire: WireIdentity | undefined): NodeIdentity {
  if (wire === undefined) throw malformed('the first message of a stream must identify its sender');
  const { nodeId, mode, raftId } = wire;
  if (!isNodeId(nodeId)) throw malformed('malformed node id');
  if (!isMode(mode)) throw malformed('unknown mode');
  if (raftId !== 0 && !isRaftId(raftId)) throw malformed('malformed raft id');
  const { controlAddress, clientAddress, httpAddress, dataAddress, redisClusterAddress } = wire;
  for (const text of [
    wire.clusterId,
    wire.founders,
    wire.machine,
    wire.zone,
    controlAddress,
    clientAddress,
    httpAddress,
    dataAddress,
    redisClusterAddress,
  ]) {
    if (text.length > MAX_TEXT) throw malformed('an address or id is too long');
  }
  // Release 0.1.0 omits the versions, and must be recognized to be refused.
  const newestVersion = wire.newestVersion || FIRST_CLUSTER_VERSION;
  const clusterVersion = wire.clusterVersion || FIRST_CLUSTER_VERSION;
  return { ...wire, nodeId, mode, newestVersion, clusterVersion };
}

/** Returns the sender of a control message. Throws INVALID_ARGUMENT if it has no valid incarnation to reply to. */
export function senderOf({ nodeId, raftId, incarnation }: NodeIdentity): ControlSender {
  if (!isIncarnation(incarnation)) throw malformed('malformed incarnation');
  return { nodeId, raftId, incarnation };
}

export function writeJoinAnswer(answer: JoinAnswer): JoinResponse {
  switch (answer.type) {
    case 'admitted':
      return { raftId: answer.raftId, clusterId: answer.clusterId, leaderAddress: '', founders: [...answer.founders] };
    case 'ask-leader':
      return { raftId: 0, clusterId: '', leaderAddress: answer.controlAddress ?? '', founders: [] };
  }
}

export function readJoinAnswer(wire: JoinResponse): JoinAnswer {
  const { raftId, clusterId, leaderAddress, founders } = wire;
  if (raftId === 0) return { type: 'ask-leader', controlAddress: leaderAddress === '' ? undefined : leaderAddress };
  if (!isRaftId(raftId) || founders.length === 0) throw malformed('malformed reply to a join request');
  return { type: 'admitted', raftId, clusterId, founders };
}

function malformed(what: string): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', what);
}
