/**
 * This module defines the default layout of a cluster on one machine: node number i = 1, 2, ... has the id n<i> and the
 * ports 7100+i, 7200+i, 7300+i, 7400+i, 7500+i, 7600+i and 7700+i.
 */
import { assert } from '../../base/assert.js';
import type { Mode, NodeId } from '../../base/ids.js';
import type { Founder } from './membership/node-identity.js';

const HOST = '127.0.0.1';
/** The offsets from a node's client port to its other ports. */
const CONTROL = 100;
const DATA = 200;
const HTTP = 300;
const REDIS = 400;
const REDIS_CLUSTER = 500;
const SENTINEL = 600;

/**
 * The default base port; the client port of n1 is the next one. A second cluster on the machine uses another base
 * (`--base-port`).
 */
export const BASE_PORT = 7100;
/** The maximum number of nodes in the default layout. The ports of the next kind begin above theirs. */
export const MAX_DEFAULT_NODES = 63;
/** The mode of a cluster for which none is specified. */
export const DEFAULT_MODE: Mode = 'ecc';
export const DEFAULT_NODES: Readonly<Record<Mode, number>> = { raft: 3, ecc: 5 };
/** The number of default endpoints at which a node may be found when the cluster size is not specified. */
export const DEFAULT_ENDPOINT_COUNT = Math.max(...Object.values(DEFAULT_NODES));

export interface DefaultNode {
  readonly nodeId: NodeId;
  readonly clientListen: string;
  readonly controlListen: string;
  /** The address of the data port, used in ecc mode only. */
  readonly dataListen: string;
  readonly httpListen: string;
  readonly redisListen: string;
  readonly redisClusterListen: string;
  readonly sentinelListen: string;
}

/** @param number The node number, 1..MAX_DEFAULT_NODES. */
export function defaultNode(number: number, basePort = BASE_PORT): DefaultNode {
  const at = (kind: number): string => `${HOST}:${basePort + kind + number}`;
  return {
    nodeId: `n${number}` as NodeId,
    clientListen: at(0),
    controlListen: at(CONTROL),
    dataListen: at(DATA),
    httpListen: at(HTTP),
    redisListen: at(REDIS),
    redisClusterListen: at(REDIS_CLUSTER),
    sentinelListen: at(SENTINEL),
  };
}

/**
 * Returns the base port of the node's cluster if its address matches its id in the default layout, otherwise undefined.
 */
export function basePortOf(nodeId: string, clientAddress: string): number | undefined {
  const number = nodeNumberOf(nodeId);
  const port = Number(/:(\d+)$/.exec(clientAddress)?.[1]);
  if (number === undefined || defaultNode(number, port - number).clientListen !== clientAddress) return undefined;
  return port - number;
}

/** Returns the node number of a node id of the default layout, or undefined for any other id. */
export function nodeNumberOf(nodeId: string): number | undefined {
  const number = /^n([1-9][0-9]?)$/.exec(nodeId)?.[1];
  return number !== undefined && Number(number) <= MAX_DEFAULT_NODES ? Number(number) : undefined;
}

export function defaultFounders(nodes: number, basePort = BASE_PORT): readonly Founder[] {
  return Array.from({ length: nodes }, (_, i) => {
    const { nodeId, controlListen } = defaultNode(i + 1, basePort);
    return { nodeId, controlAddress: controlListen };
  });
}

/** Returns the endpoints at which a client looks for a cluster of either mode when it is given none. */
export function defaultEndpoints(basePort = BASE_PORT): readonly string[] {
  return Array.from({ length: DEFAULT_ENDPOINT_COUNT }, (_, i) => defaultNode(i + 1, basePort).clientListen);
}

/** Returns the directory that contains the data directories of a cluster's nodes. */
export function defaultClusterDir(basePort = BASE_PORT): string {
  return basePort === BASE_PORT ? '.dcache' : `.dcache/${basePort}`;
}

export function defaultDataDir(mode: Mode, nodeId: string, basePort = BASE_PORT): string {
  return `${defaultClusterDir(basePort)}/${mode}/${nodeId}`;
}

/**
 * The number of groups per node in a new cluster. Only a reshape changes the number of groups, and a
 * shard position is the unit that moves to an added node. With this many, the cluster can grow tenfold before a node is
 * down to two positions. Each group costs its holders some memory, and requests that arrive together are encoded and
 * sent in one part per group.
 */
export const GROUPS_PER_NODE = 4;

/**
 * Returns the holders of a new cluster's groups, by group and position: group g has position i on node (g + i) mod N of
 * the N nodes.
 *
 * Each group starts one node further, so every node holds every position equally often and parity is spread evenly
 * (RAID 5 rather than RAID 4). All nodes therefore have the same share, and their combined memory is usable.
 *
 * @param nodes At least k + m distinct nodes.
 */
export function defaultGroups(
  nodes: readonly NodeId[],
  k: number,
  m: number,
  count = nodes.length,
): readonly (readonly NodeId[])[] {
  const n = k + m;
  assert(nodes.length >= n && new Set(nodes).size === nodes.length, 'every position has a node');
  const rotations = nodes.map((_, group) => [...nodes.slice(group), ...nodes.slice(0, group)].slice(0, n));
  return Array.from({ length: count }, (_, group) => rotations[group % nodes.length] ?? []);
}

/** Returns a copy sorted by character code, so that every machine has the same order. */
export function sortedNodeIds<Id extends string>(nodeIds: readonly Id[]): Id[] {
  return [...nodeIds].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}
