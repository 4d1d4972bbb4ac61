/**
 * The list of nodes of a raft-mode cluster: who has which raft id, and where it listens. Replicated: it changes only by
 * member commands and membership changes in the Raft log, so it is equal on all nodes at equal index. Who votes is the
 * core's ConfState; this list gives the raft ids in it a name and an address.
 *
 * Invariants: raft ids are given out once, each below `nextRaftId`; the cluster id never changes once it is set. Two
 * members may have the same node id only while one of them replaces the other: the larger raft id is the newer.
 */
import type { ClusterId, NodeId, RaftId } from '../../base/ids.js';
import { sortedFounders, type Founder, type NodeIdentity } from './node-identity.js';

export interface Member {
  readonly raftId: RaftId;
  readonly nodeId: NodeId;
  /** host:port, where Raft's messages go. */
  readonly controlAddress: string;
  /** host:port, where clients and forwarded requests go; empty until the node has told. */
  readonly clientAddress: string;
  /** host:port of metrics and health; empty until the node has told, or when it has none. */
  readonly httpAddress: string;
  /** host:port, where the other nodes' data links go; empty until the node has told, and in raft mode. */
  readonly dataAddress: string;
  /** Of the process that was given the place: it may ask again, not having heard. 0 for a founder. Later lives have others. */
  readonly admittedIncarnation: number;
}

/** What nodes of ecc mode write of their values: nothing, all when they are stopped, or a journal that is flushed so often. Their places here are on disk. */
export const PERSISTS = ['off', 'stop', 'everysec', 'always'] as const;
export type Persist = (typeof PERSISTS)[number];

export function isPersist(text: string): text is Persist {
  return (PERSISTS as readonly string[]).includes(text);
}

export const PERSIST_CHOICE = 'off, stop, everysec or always';

export interface Members {
  /** Undefined until the cluster's first entry is applied. */
  readonly clusterId: ClusterId | undefined;
  /** Ascending by raft id. */
  readonly list: readonly Member[];
  /** Raft ids that voted before the first entry. Never changes; a node that joins starts reading the log with them. */
  readonly founders: readonly number[];
  /** Larger than every raft id that was ever given out. */
  readonly nextRaftId: number;
  /** Names of nodes that may join although they have never been members (`dcache cluster add`). Ascending. */
  readonly expected: readonly string[];
  /** Of the forms that are written; see cluster-version.ts. Never falls. */
  readonly version: number;
  /** Which events of keys are published, in Redis' letters; left out: none ever were. From version 5 on. */
  readonly keyEvents?: string;
  /** Left out: each node goes by its `--persist`. From version 5 on. */
  readonly persist?: Persist;
}

export const NO_MEMBERS: Members = {
  clusterId: undefined,
  list: [],
  founders: [],
  nextRaftId: 1,
  expected: [],
  version: 1,
};

export type MemberCommand =
  /** The first entry of a cluster. Without effect when there is a cluster id already. */
  | { readonly type: 'found'; readonly clusterId: ClusterId; readonly founders: readonly Member[] }
  /** A member tells its addresses. Without effect for a raft id that is not listed. */
  | { readonly type: 'update'; readonly member: Member }
  /** A node of this name may join. */
  | { readonly type: 'expect'; readonly nodeId: NodeId }
  /** It may not any more. */
  | { readonly type: 'unexpect'; readonly nodeId: NodeId }
  /** All members know this version. Without effect when the cluster has it already. */
  | { readonly type: 'raise-version'; readonly version: number }
  | { readonly type: 'key-events'; readonly letters: string }
  | { readonly type: 'persist'; readonly persist: Persist };

export function applyMemberCommand(members: Members, command: MemberCommand): Members {
  switch (command.type) {
    case 'found': {
      if (members.clusterId !== undefined) return members;
      const list = [...command.founders].sort((a, b) => a.raftId - b.raftId);
      const founders = list.map((member) => member.raftId);
      return { ...members, clusterId: command.clusterId, list, founders, nextRaftId: Math.max(0, ...founders) + 1 };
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
    case 'persist':
      return { ...members, persist: command.persist };
  }
}

/** The part that a membership change plays here: `added` join the list, `removed` leave it. */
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

/** The members of a cluster at its beginning. The one who founds knows his own addresses, of the others where to reach them. */
export function foundersAsMembers(founders: readonly Founder[], self: NodeIdentity): readonly Member[] {
  return sortedFounders(founders).map(({ nodeId, controlAddress }, place): Member => ({
    raftId: (place + 1) as RaftId,
    nodeId,
    controlAddress,
    clientAddress: nodeId === self.nodeId ? self.clientAddress : '',
    httpAddress: nodeId === self.nodeId ? self.httpAddress : '',
    dataAddress: nodeId === self.nodeId ? self.dataAddress : '',
    admittedIncarnation: 0,
  }));
}

export function memberByRaftId(members: Members, raftId: number): Member | undefined {
  return members.list.find((member) => member.raftId === raftId);
}

/** The newest member of that name. */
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
    a.admittedIncarnation === b.admittedIncarnation
  );
}
