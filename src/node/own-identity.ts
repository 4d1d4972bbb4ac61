/** Builds the identity that a node presents to its peers. */
import { randomInt } from 'node:crypto';
import { parseAddress } from '../base/address.js';
import { assert } from '../base/assert.js';
import { MIN_CLUSTER_VERSION } from '../base/features.js';
import { isIncarnation } from '../base/ids.js';
import { NEWEST_CLUSTER_VERSION } from '../core/cluster/cluster-version.js';
import { foundersDigest, PEER_PROTOCOL, type NodeIdentity } from '../core/cluster/membership/node-identity.js';
import type { NodeConfig } from './config/config.js';

/**
 * Draws the incarnation, so it is called once per process. The control side fills in the Raft id, cluster id and
 * version.
 */
export function newNodeIdentity(config: NodeConfig): NodeIdentity {
  const incarnation = randomInt(1, 2 ** 48 - 1);
  assert(isIncarnation(incarnation), 'an incarnation is drawn from its range');
  const advertised = (listen: string): string => `${config.advertiseHost}:${parseAddress(listen)?.port ?? 0}`;
  return {
    nodeId: config.nodeId,
    raftId: 0,
    clusterId: '',
    mode: config.mode,
    incarnation,
    founders: foundersDigest(config.founders),
    protocol: PEER_PROTOCOL,
    controlAddress: advertised(config.controlListen),
    clientAddress: advertised(config.clientListen),
    httpAddress: config.httpListen === undefined ? '' : advertised(config.httpListen),
    dataAddress: config.ecc === undefined ? '' : advertised(config.ecc.dataListen),
    k: config.ecc?.k ?? 0,
    m: config.ecc?.m ?? 0,
    newestVersion: NEWEST_CLUSTER_VERSION,
    clusterVersion: MIN_CLUSTER_VERSION,
    redisClusterAddress: '',
    isPersistOff: config.ecc?.persist === 'off',
    machine: config.machine?.id ?? '',
    workers: config.machine?.workers ?? 0,
    zone: config.ecc?.zone ?? '',
  };
}
