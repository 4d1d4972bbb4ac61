/** The default layout of a cluster on one machine: place i = 1, 2, ... has node id n<i> and ports 7100+i, 7200+i, 7300+i, 7400+i, 7500+i, 7600+i, 7700+i. */
import { assert } from '../base/assert.js';
import type { Mode, NodeId } from '../base/ids.js';
import type { Founder } from './membership/node-identity.js';

const HOST = '127.0.0.1';
/** From a node's port for clients to the others. */
const CONTROL = 100;
const DATA = 200;
const HTTP = 300;
const REDIS = 400;
const REDIS_CLUSTER = 500;
const SENTINEL = 600;

/** The port for clients of n1 is the one behind it. Another cluster on the machine begins elsewhere (`--base-port`). */
export const BASE_PORT = 7100;
/** Places of the default layout; ports of the next kind begin behind them. */
export const MAX_DEFAULT_NODES = 63;
/** How a cluster keeps its values when nobody says. */
export const DEFAULT_MODE: Mode = 'ecc';
export const DEFAULT_NODES: Readonly<Record<Mode, number>> = { raft: 3, ecc: 5 };
/** Places where there may be a node when nobody says how many there are. */
export const DEFAULT_ENDPOINT_COUNT = Math.max(...Object.values(DEFAULT_NODES));

export interface DefaultNode {
  readonly nodeId: NodeId;
  readonly clientListen: string;
  readonly controlListen: string;
  /** Used in ecc mode only. */
  readonly dataListen: string;
  readonly httpListen: string;
  readonly redisListen: string;
  readonly redisClusterListen: string;
  readonly sentinelListen: string;
}

/** @param number 1..MAX_DEFAULT_NODES */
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

/** Where the ports of its cluster begin, if the node is in the place of its name; else undefined. */
export function basePortOf(nodeId: string, clientAddress: string): number | undefined {
  const number = nodeNumberOf(nodeId);
  const port = Number(/:(\d+)$/.exec(clientAddress)?.[1]);
  if (number === undefined || defaultNode(number, port - number).clientListen !== clientAddress) return undefined;
  return port - number;
}

/** The place whose node id this is, if it is one of the default layout. */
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

/** Where a client looks for a cluster when nobody tells it: one of either mode. */
export function defaultEndpoints(basePort = BASE_PORT): readonly string[] {
  return Array.from({ length: DEFAULT_ENDPOINT_COUNT }, (_, i) => defaultNode(i + 1, basePort).clientListen);
}

/** Holds the data folders of the nodes of a cluster. */
export function defaultClusterFolder(basePort = BASE_PORT): string {
  return basePort === BASE_PORT ? '.dcache' : `.dcache/${basePort}`;
}

export function defaultDataFolder(mode: Mode, nodeId: string, basePort = BASE_PORT): string {
  return `${defaultClusterFolder(basePort)}/${mode}/${nodeId}`;
}

/**
 * Their number stays as it is for life, and a place is what moves to a node that is added. With so many the cluster can grow tenfold until a
 * node has two places. Each group costs some memory at its holders, and requests that come together are coded and sent in as many parts.
 */
export const GROUPS_PER_NODE = 4;

/**
 * The groups of a new cluster: each begins one node further, so that every node holds every position equally often and parity is spread
 * evenly (RAID 5 rather than RAID 4). So each has the same share, and there is room for as much as all hold together.
 *
 * Holders by group and position: group g has position i on node (g + i) mod N of the N nodes.
 *
 * @param nodes at least k + m different ones
 */
export function defaultGroups(
  nodes: readonly NodeId[],
  k: number,
  m: number,
  perNode = 1,
): readonly (readonly NodeId[])[] {
  const n = k + m;
  assert(nodes.length >= n && new Set(nodes).size === nodes.length, 'a node for every position');
  const once = nodes.map((_, group) => [...nodes.slice(group), ...nodes.slice(0, group)].slice(0, n));
  return Array.from({ length: perNode }, () => once).flat();
}

/** By character code, so that every machine has the same order. Copied. */
export function sortedNodeIds<Id extends string>(nodeIds: readonly Id[]): Id[] {
  return [...nodeIds].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}
