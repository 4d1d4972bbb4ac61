/**
 * This module defines the member list of a cluster: each node's Raft id and the addresses that it listens on. The list
 * is replicated. It changes only through member commands and membership changes in the Raft log, so all nodes have the
 * same list at the same index. The core's ConfState determines who votes; this list gives its Raft ids a name and an
 * address.
 *
 * Invariants: each Raft id is assigned once and is below `nextRaftId`. The cluster id never changes once it is set. Two
 * members may share a node id only while one replaces the other, and the larger Raft id is the newer one.
 */
import type { ClusterId, NodeId, RaftId } from '../../../base/ids.js';
import { NEWEST_CLUSTER_VERSION } from '../cluster-version.js';
import { sortedFounders, type Founder, type NodeIdentity } from './node-identity.js';
import { applyRegistryChange, EMPTY_REGISTRY, type Registry, type RegistryChange } from './registry.js';

export interface Member {
  readonly raftId: RaftId;
  readonly nodeId: NodeId;
  /** The host:port that receives Raft messages. */
  readonly controlAddress: string;
  /** The host:port for clients and forwarded requests. It is empty until the node has reported it. */
  readonly clientAddress: string;
  /**
   * The host:port for metrics and health checks. It is empty until the node has reported it, or if the node has none.
   */
  readonly httpAddress: string;
  /** The host:port for data links from other nodes. It is empty until the node has reported it, and in raft mode. */
  readonly dataAddress: string;
  /**
   * The incarnation that was admitted, which may repeat its request if it missed the reply. It is 0 for a founder, and
   * is not updated for later incarnations.
   */
  readonly admittedIncarnation: number;
  /** The machine of an additional worker (machines.ts). It is omitted for every other node. */
  readonly workerOf?: string;
  /** Set if the node last ran with `--persist off`. It is recorded only in a cluster that has a `foundingVersion`. */
  readonly isPersistOff?: true;
}

/**
 * The persistence settings of ecc mode: write nothing, write everything at shutdown, or keep a journal that is flushed
 * every second or on every write. Their indexes in this list are stored on disk.
 */
export const PERSISTS = ['off', 'stop', 'everysec', 'always'] as const;
export type Persist = (typeof PERSISTS)[number];

export function isPersist(text: string): text is Persist {
  return (PERSISTS as readonly string[]).includes(text);
}

export const PERSIST_CHOICE = 'off, stop, everysec or always';

export interface Members {
  /** The cluster id, which is undefined until the cluster's first entry is applied. */
  readonly clusterId: ClusterId | undefined;
  /** The members in ascending order of Raft id. */
  readonly list: readonly Member[];
  /**
   * The Raft ids that were voters before the first entry. They never change; a joining node starts reading the log with
   * this configuration.
   */
  readonly founders: readonly number[];
  /** The next Raft id, which is larger than every id ever assigned. */
  readonly nextRaftId: number;
  /** The sorted names of nodes that may join although they have never been members (`dcache cluster add`). */
  readonly expected: readonly string[];
  /** The version of the formats that are written; see cluster-version.ts. It never decreases. */
  readonly version: number;
  /**
   * The version at which the cluster was founded, which selects the defaults that an upgrade must not change. It is
   * omitted in clusters that were founded before version 10, and started at the first version.
   */
  readonly foundingVersion?: number;
  /** The keyspace events that are published, as Redis flag letters. */
  readonly keyEvents: string;
  /**
   * The cluster-wide persistence setting. If it is omitted, each node follows its own `--persist`.
   */
  readonly persist?: Persist;
  /** It is omitted until its first change. */
  readonly registry?: Registry;
}

export const NO_MEMBERS: Members = {
  clusterId: undefined,
  list: [],
  founders: [],
  nextRaftId: 1,
  expected: [],
  version: 1,
  keyEvents: '',
};

export type MemberCommand =
  /** The first entry of a cluster. It has no effect if a cluster id is already set. */
  | {
      readonly type: 'found';
      readonly clusterId: ClusterId;
      readonly founders: readonly Member[];
      /** See `Members.foundingVersion`. */
      readonly version?: number;
    }
  /** Updates a member's addresses. Has no effect for a raft id that is not listed. */
  | { readonly type: 'update'; readonly member: Member }
  /** Allows a node with this id to join. */
  | { readonly type: 'expect'; readonly nodeId: NodeId }
  /** Withdraws a node's permission to join. */
  | { readonly type: 'unexpect'; readonly nodeId: NodeId }
  /** All members support this version. Has no effect if the cluster has already reached it. */
  | { readonly type: 'raise-version'; readonly version: number }
  | { readonly type: 'key-events'; readonly letters: string }
  | { readonly type: 'persist'; readonly persist: Persist }
  | { readonly type: 'registry'; readonly change: RegistryChange };

export function applyMemberCommand(members: Members, command: MemberCommand): Members {
  switch (command.type) {
    case 'found': {
      if (members.clusterId !== undefined) return members;
      const list = [...command.founders].sort((a, b) => a.raftId - b.raftId);
      const founders = list.map((member) => member.raftId);
      const { clusterId, version } = command;
      const versions = version !== undefined && { version, foundingVersion: version };
      return { ...members, clusterId, list, founders, nextRaftId: Math.max(0, ...founders) + 1, ...versions };
    }
    case 'update': {
      const { member } = command;
      if (!members.list.some((known) => known.raftId === member.raftId && known.nodeId === member.nodeId))
        return members;
      return { ...members, list: members.list.map((known) => (known.raftId === member.raftId ? member : known)) };
    }
    case 'expect':
      return { ...members, expected: [...without(members.expected, command.nodeId), command.nodeId].sort() };
    case 'unexpect':
      return { ...members, expected: without(members.expected, command.nodeId) };
    case 'raise-version':
      return { ...members, version: Math.max(members.version, command.version) };
    case 'key-events':
      return { ...members, keyEvents: command.letters };
    case 'registry':
      return { ...members, registry: applyRegistryChange(members.registry ?? EMPTY_REGISTRY, command.change) };
    case 'persist':
      return { ...members, persist: command.persist };
  }
}

/** Applies a membership change to the list: `added` join it, and `removed` leave it. */
export function applyMembershipChange(members: Members, added: readonly Member[], removed: readonly number[]): Members {
  const gone = new Set<number>([...removed, ...added.map((member) => member.raftId)]);
  const list = [...members.list.filter((member) => !gone.has(member.raftId)), ...added];
  list.sort((a, b) => a.raftId - b.raftId);
  const nextRaftId = Math.max(members.nextRaftId, ...added.map((member) => member.raftId + 1));
  const names = new Set<string>(added.map((member) => member.nodeId));
  return { ...members, list, nextRaftId, expected: members.expected.filter((name) => !names.has(name)) };
}

function without(names: readonly string[], gone: string): readonly string[] {
  return names.filter((name) => name !== gone);
}

/**
 * Returns the first entry of a cluster. The cluster starts at the newest version that the known founders support.
 * @param identityOf Returns what a founder has reported, by Raft id. Of the others only the control address is known.
 */
export function planFounding(
  clusterId: ClusterId,
  founders: readonly Founder[],
  identityOf: (raftId: number) => NodeIdentity | undefined,
): MemberCommand {
  const sorted = sortedFounders(founders);
  const identities = sorted.map((_, index) => identityOf(index + 1));
  const version = Math.min(...identities.map((identity) => identity?.newestVersion ?? NEWEST_CLUSTER_VERSION));
  const list = sorted.map(({ nodeId, controlAddress }, index): Member => {
    const identity = identities[index];
    const unknown = { controlAddress, clientAddress: '', httpAddress: '', dataAddress: '' };
    const reported = identity?.nodeId === nodeId ? { ...reportedBy(identity, version), controlAddress } : unknown;
    return { raftId: (index + 1) as RaftId, nodeId, ...reported, admittedIncarnation: 0 };
  });
  return { type: 'found', clusterId, founders: list, version };
}

/** Returns the fields of a member that follow what the node reports about itself. */
export function reportedBy(
  { controlAddress, clientAddress, httpAddress, dataAddress, isPersistOff }: NodeIdentity,
  foundingVersion: number | undefined,
): Pick<Member, 'controlAddress' | 'clientAddress' | 'httpAddress' | 'dataAddress' | 'isPersistOff'> {
  const persist = isPersistOff && foundingVersion !== undefined && { isPersistOff };
  return { controlAddress, clientAddress, httpAddress, dataAddress, ...persist };
}

export function memberByRaftId(members: Members, raftId: number): Member | undefined {
  return members.list.find((member) => member.raftId === raftId);
}

/** Returns the newest member with that node id. */
export function memberByNodeId(members: Members, nodeId: string): Member | undefined {
  return members.list.findLast((member) => member.nodeId === nodeId);
}

export function sameMember(a: Member, b: Member): boolean {
  return (
    a.raftId === b.raftId &&
    a.nodeId === b.nodeId &&
    a.controlAddress === b.controlAddress &&
    a.clientAddress === b.clientAddress &&
    a.httpAddress === b.httpAddress &&
    a.dataAddress === b.dataAddress &&
    a.admittedIncarnation === b.admittedIncarnation &&
    a.workerOf === b.workerOf &&
    a.isPersistOff === b.isPersistOff
  );
}
