/**
 * The version of a cluster: the forms in which its nodes write log entries, snapshots and messages to each other. Whoever reads goes by the
 * bytes; whoever writes goes by the version that it has applied. So releases can be mixed while they are replaced node by node.
 *
 * The version rises by itself, once every member was last seen with a release that knows the next one, and never falls. From then on a release
 * that does not know it is refused, as a peer and on the data folders.
 */
import type { NodeId } from '../base/ids.js';

/**
 * What each version switches on. A form that is new belongs to a new version as soon as the one before has been released; readers of the old
 * form stay, for data directories and for messages alike, because a cluster of every release can be upgraded directly to this one.
 */
export const CLUSTER_VERSIONS = [
  { version: 1, release: '0.1.0', switchesOn: 'the formats of the first release' },
  {
    version: 2,
    release: '0.2.0',
    switchesOn:
      'protobuf heartbeats; the cluster version in the member list; transactions, decimal increments, value ' +
      'ranges, absolute expiry times and TTL conditions; users; shard positions assigned by free memory, and ' +
      'rebalancing; compressed values',
  },
  { version: 3, release: '0.2.0', switchesOn: 'hashes and scripts' },
  {
    version: 4,
    release: '0.3.0',
    switchesOn: 'a partition flush as one log entry; large values that raft mode does not evict while they are in use',
  },
  {
    version: 5,
    release: '0.3.0',
    switchesOn:
      'Redis databases 1 to 15; sets, sorted sets, lists and streams; collections of any size, deleted and ' +
      'renamed through their head records; batched and time-sliced scripts; wait queues of blocked clients, ' +
      'and key tracking; the keyspace notification setting; channel permissions; framed links between control ' +
      'threads; incarnations that resume from disk',
  },
  {
    version: 6,
    release: '0.3.0',
    switchesOn: 'one Append and one reply per peer and event-loop iteration, for all partitions',
  },
  {
    version: 7,
    release: '0.4.0',
    switchesOn: [
      'shutdown images that stay valid after a handover',
      'the offset between log time and wall clock',
      'indexed consumer groups, delivery limits and a memory reserve for consumers',
      'content stamps of watched streams, empty keys that scripts declare, and scripts within transactions',
    ].join('; '),
  },
] as const satisfies readonly ClusterVersion[];

export interface ClusterVersion {
  readonly version: number;
  /** The first that knows it. */
  readonly release: string;
  readonly switchesOn: string;
}

export const FIRST_CLUSTER_VERSION = 1;
/** From here on every node reckons with as many places as it has, and says how many it has room for. */
export const PLACEMENT_CLUSTER_VERSION = 2;
/** Nodes that know it take control links (grpc/peer/control-link.ts), whatever version the cluster has. */
export const CONTROL_LINKS_CLUSTER_VERSION = 5;
/** From here on keys may hold hashes. */
export const HASHES_CLUSTER_VERSION = 3;
/** From here on the header of an entry may say which versions of values are over (replication/entry-codec.ts). */
export const FLUSH_CLUSTER_VERSION = 4;
/** From here on keys may hold collections that are no hashes (store/collection.ts), and all of them have any size (store/hashes/). */
export const COLLECTIONS_CLUSTER_VERSION = 5;
/** From here on replicas of raft mode may be told to keep large values that are in use (store/reclaim/memory-cap.ts). */
export const KEEPS_LARGE_CLUSTER_VERSION = 4;
/** From here on keys may have the mark of a database (store/databases.ts). */
export const DATABASES_CLUSTER_VERSION = 5;
/** From here on the list of nodes may say which events of keys are published, and users may have channels of their own. */
export const CHANNELS_CLUSTER_VERSION = 5;
/** From here on a process may go on with the life of one that was stopped (resume-plan.ts). */
export const RESUME_CLUSTER_VERSION = 5;
/** From here on Appends for several partitions are one message, and so are their answers (replication/batch-codec.ts). */
export const BATCHED_APPENDS_CLUSTER_VERSION = 6;
/** From here on entries and snapshots may carry a clock offset (store/log/log-clock.ts). */
export const CLOCK_OFFSET_CLUSTER_VERSION = 7;
/** From here on consumer groups are indexed, programs may have a delivery limit, and logged transactions may use the memory reserve. */
export const CONSUMERS_CLUSTER_VERSION = 7;
/** From here on a script may declare keys that are empty or too long to be stored. */
export const UNSTORABLE_KEYS_CLUSTER_VERSION = 7;
/** From here on the list of commands of a transaction may contain scripts. */
export const LISTED_SCRIPTS_CLUSTER_VERSION = 7;
/** From here on the map lists former members, whose images stay valid until their group is written to (former-members.ts). */
export const FORMER_MEMBERS_CLUSTER_VERSION = 7;
export const NEWEST_CLUSTER_VERSION: number = Math.max(...CLUSTER_VERSIONS.map(({ version }) => version));

export function releaseOf(clusterVersion: number): string {
  return CLUSTER_VERSIONS.find(({ version }) => version === clusterVersion)?.release ?? 'a later one';
}

export interface VersionPlan {
  /** To which the cluster may rise; the present one while somebody holds it back. */
  readonly version: number;
  /** Members that were last seen with a release that does not know the newest version, or not seen at all. */
  readonly heldBackBy: readonly NodeId[];
}

/** What is read of the list of nodes (members.ts). */
interface VersionedMembers {
  readonly version: number;
  readonly list: readonly { readonly raftId: number; readonly nodeId: NodeId; readonly clientAddress: string }[];
}

/** @param newestOf the newest version that the program of a member knows, by raft id, as it has last said itself */
export function planClusterVersion(
  members: VersionedMembers,
  newestOf: (raftId: number) => number | undefined,
): VersionPlan {
  // A founder that has never told where clients find it was never there.
  const known = members.list
    .filter(({ clientAddress }) => clientAddress !== '')
    .map(({ raftId, nodeId }) => ({ nodeId, newest: newestOf(raftId) ?? members.version }));
  const version = Math.min(NEWEST_CLUSTER_VERSION, ...known.map(({ newest }) => newest));
  const behind = known.filter(({ newest }) => newest < NEWEST_CLUSTER_VERSION);
  return { version: Math.max(members.version, version), heldBackBy: behind.map(({ nodeId }) => nodeId) };
}
