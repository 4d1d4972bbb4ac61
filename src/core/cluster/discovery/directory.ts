/**
 * The directory from which the Sentinel ports answer: which nodes accept Redis clients, and which node each master name points to.
 *
 * The directory is soft state. The Raft leader owns it and sends it to the other nodes, and it is never written to disk. It decides only
 * where clients connect: any node serves any key, so an outdated directory can delay a client but cannot lose a write.
 */

/** Where clients reach a node. An address is empty if the port is closed, or if clients on other machines cannot reach it. */
export interface NodeEndpoints {
  /** Identifies the process, as `run_id` of `INFO` does. */
  readonly runId: string;
  readonly redisAddress: string;
  readonly sentinelAddress: string;
}

/** What a node reports about itself to the leader. */
export interface NodeReport extends NodeEndpoints {
  /** False while the node starts or stops, and while it cannot serve. */
  readonly isAccepting: boolean;
  /** The indexes of the numbered names that clients have asked this node for, and 0 for the spreading name. */
  readonly usedNames: readonly number[];
}

export interface DirectoryNode extends NodeEndpoints {
  readonly nodeId: string;
  /** The node has reported that it accepts clients, and the leader has heard from it recently. */
  readonly isUp: boolean;
}

export interface Assignment {
  /** The node that the name points to. It is empty until some node has been up. */
  readonly nodeId: string;
  /** Grows each time that the name moves. */
  readonly epoch: number;
  /** The previous node if `SENTINEL FAILOVER` caused the last move, otherwise empty. */
  readonly forcedFrom: string;
}

/** Invariant: two directories with the same term and sequence are equal, because a term has one leader. */
export interface Directory {
  readonly term: number;
  readonly sequence: number;
  readonly nodes: readonly DirectoryNode[];
  /** Index 0 is the master name itself, and index i is that name with the suffix `-i`. */
  readonly names: readonly Assignment[];
  /** The used names of all nodes' reports. Only their moves are published. */
  readonly usedNames: readonly number[];
}

/** Asks to move a name. A request whose epoch is outdated has no effect, so it can be repeated. */
export interface FailoverRequest {
  readonly index: number;
  readonly epoch: number;
}

/** These messages may be lost, duplicated and reordered. */
export type DiscoveryMessage =
  | { readonly type: 'directory'; readonly directory: Directory }
  /** `inherited` is the sender's directory if an earlier leader made it. */
  | { readonly type: 'node-report'; readonly report: NodeReport; readonly inherited: Directory | undefined }
  | { readonly type: 'failover'; readonly request: FailoverRequest };

export function isOlder(a: Directory, b: Directory): boolean {
  return a.term < b.term || (a.term === b.term && a.sequence < b.sequence);
}

/** Returns whether a name may point to the node. */
export function isEligible({ isUp, redisAddress }: DirectoryNode): boolean {
  return isUp && redisAddress !== '';
}

export function sameEndpoints(a: NodeEndpoints, b: NodeEndpoints): boolean {
  return a.runId === b.runId && a.redisAddress === b.redisAddress && a.sentinelAddress === b.sentinelAddress;
}
