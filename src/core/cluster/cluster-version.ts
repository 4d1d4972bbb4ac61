/**
 * This module defines the cluster version, which selects the formats in which nodes write log entries, snapshots and
 * messages to each other. A reader decides by the bytes, and a writer by the version that it has applied, so releases
 * can be mixed during a rolling upgrade.
 *
 * A cluster starts at the version that its founding entry states, or else at the first. The version rises automatically
 * once every member was last seen running a release that supports the next one, and it never falls. From then on, a
 * release that does not support it is refused, both as a peer and on the data directories.
 *
 * No node of this release acts below MIN_CLUSTER_VERSION. An older cluster rises to it after a stop of all nodes (I173).
 */
import { type Feature, FEATURE_VERSIONS, MIN_CLUSTER_VERSION } from '../../base/features.js';
import type { Mode, NodeId } from '../../base/ids.js';

/**
 * The features that each cluster version enables. Once a version has been released, any new format belongs to a new
 * version. Readers of stored formats stay, because the data directories of any release open. Code tests for a feature
 * through base/features.ts.
 */
export const CLUSTER_VERSIONS = [
  { version: 1, release: '0.1.0', enables: 'the formats of the first release' },
  {
    version: 2,
    release: '0.2.0',
    enables:
      'protobuf heartbeats; the cluster version in the member list; transactions, decimal increments, value ' +
      'ranges, absolute expiry times and TTL conditions; users; shard positions assigned by free memory, and ' +
      'rebalancing; compressed values',
  },
  { version: 3, release: '0.2.0', enables: 'hashes and scripts' },
  {
    version: 4,
    release: '0.3.0',
    enables: 'a partition flush as one log entry; large values that raft mode does not evict while they are in use',
  },
  {
    version: 5,
    release: '0.3.0',
    enables:
      'Redis databases 1 to 15; sets, sorted sets, lists and streams; collections of any size, deleted and ' +
      'renamed through their head records; batched and time-sliced scripts; wait queues of blocked clients, ' +
      'and key tracking; the keyspace notification setting; channel permissions; framed links between control ' +
      'threads; incarnations that resume from disk',
  },
  {
    version: 6,
    release: '0.3.0',
    enables: 'one Append and one reply per peer and event-loop iteration, for all partitions',
  },
  {
    version: 7,
    release: '0.4.0',
    enables: [
      'shutdown images that stay valid after a handover',
      'the offset between log time and wall clock',
      'indexed consumer groups, delivery limits and a memory reserve for consumers',
      'content stamps of watched streams, empty keys that scripts declare, and scripts within transactions',
    ].join('; '),
  },
  {
    version: 8,
    release: '0.4.0',
    enables:
      'small records for large collections, compact sorted sets, and pushes and pops that write only the head of a list',
  },
  {
    version: 9,
    release: '0.4.0',
    enables:
      'collection elements of up to 16 MiB; transactions across partitions; the commands of Valkey 9; ' +
      'live settings; workers; less cleaning of small stores in raft mode',
  },
  {
    version: 10,
    release: '0.5.0',
    enables:
      'a founding entry that states the version; ' +
      'staged batches, which make large commands, transactions and scripts atomic; ' +
      'degraded reads of single records; recovery from the copies of removed nodes; min-replicas-to-write; pause-expiry; ' +
      'appends that do not rewrite a large string; Zstandard, also for collections and large strings; reshapes',
  },
  {
    version: 11,
    release: '0.6.0',
    enables:
      'reshapes that continue without a node that cannot be replaced; dictionaries in value files; ' +
      'batches at their compressed size; training on all nodes and on imports; exactly-once writes',
  },
  {
    version: 12,
    release: '0.7.0',
    enables:
      'subscriber counts in scripts; registrations that blocked clients share; additions to hexadecimal values; ' +
      'optimistic reads; JSON documents',
  },
  {
    version: 13,
    release: '0.8.0',
    enables:
      'S3-FIFO in raft mode, and the use of keys in handovers and reshapes; ' +
      'large strings in compressed blocks; ' +
      'versions for the values within a transaction, so that clients can batch writes; returns of memory grants',
  },
  {
    version: 14,
    release: '0.9.0',
    enables:
      'grace periods for planned restarts in ecc mode; samples of keys instead of records for `volatile-ttl`, and overwrites at their stored size, in raft mode; ' +
      'bulk sets for imports; the replay of backlogs by returning nodes; flushes and cleaning that resend no live values',
  },
  {
    version: 15,
    release: '0.10.0',
    enables:
      'bounded scans, flushes of small databases by their tags, short appends, TTL changes in constant time, ' +
      'and in ecc mode TTL changes that write no value, cleaning only when memory is needed, and cheaper pipelines and MSET',
  },
  {
    version: 16,
    release: '0.11.0',
    enables:
      'hits and misses for all reads; quarantines, suspect copies and void writes after internal errors; in ecc ' +
      'mode, failovers that rebuild no segments for renewed TTLs, and writes that wait for the cleaning of any member',
  },
  {
    version: 17,
    release: '0.12.0',
    enables:
      'in ecc mode, journals by default, which survive any number of crashes, parity on disk, and the disk as a limit; WATCH of missing keys, tracking of computed keys, versions that differ between clusters, atomic commands on all keys, and adaptive eviction in raft mode',
  },
] as const satisfies readonly ClusterVersion[];

export interface ClusterVersion {
  readonly version: number;
  /** The first release that supports the version. */
  readonly release: string;
  readonly enables: string;
}

export const FIRST_CLUSTER_VERSION = 1;
export const NEWEST_CLUSTER_VERSION: number = Math.max(...CLUSTER_VERSIONS.map(({ version }) => version));

export function releaseOf(clusterVersion: number): string {
  return CLUSTER_VERSIONS.find(({ version }) => version === clusterVersion)?.release ?? 'a later one';
}

/** Completes the advice "... needs" for a feature that the cluster lacks. */
export function releaseOnAllNodes(feature: Feature): string {
  return `release ${releaseOf(FEATURE_VERSIONS[feature])} on all nodes`;
}

/** The first version whose nodes write their values to disk in ecc mode. */
const FIRST_SAVING_VERSION = 5;

export interface OutdatedNode {
  readonly nodeId: string;
  readonly mode: Mode;
  readonly clusterVersion: number;
  readonly isPersistOff?: boolean;
}

/** Explains why this release cannot run beside a node whose cluster is below the minimum version, and the ways out. */
export function describeBelowMinimum({ nodeId, mode, clusterVersion, isPersistOff }: OutdatedNode): string {
  const previous = releaseOf(MIN_CLUSTER_VERSION);
  const losesValues = mode === 'ecc' && (isPersistOff === true || clusterVersion < FIRST_SAVING_VERSION);
  return (
    `${nodeId} is running at cluster version ${clusterVersion}, that of release ${releaseOf(clusterVersion)}, and this ` +
    `release runs only beside clusters that have reached ${previous}: either finish a rolling upgrade of all nodes to ` +
    `${previous} first, or stop all nodes and then start them with this release` +
    (losesValues ? ', which loses the values because these nodes do not write them to disk' : '')
  );
}

export interface VersionPlan {
  /** The version to which the cluster may rise; the current one while a member holds it back. */
  readonly version: number;
  /**
   * The members that were last seen with a release that does not support the newest version, or have not been seen at
   * all.
   */
  readonly heldBackBy: readonly NodeId[];
}

/** The part of the member list (members.ts) that this module reads. */
interface VersionedMembers {
  readonly version: number;
  readonly list: readonly { readonly raftId: number; readonly nodeId: NodeId; readonly clientAddress: string }[];
}

/** @param newestOf Returns, by Raft id, the newest version that a member last reported to support. */
export function planClusterVersion(
  members: VersionedMembers,
  newestOf: (raftId: number) => number | undefined,
): VersionPlan {
  const current = Math.max(members.version, MIN_CLUSTER_VERSION);
  // A founder that has never announced a client address never ran.
  const known = members.list
    .filter(({ clientAddress }) => clientAddress !== '')
    .map(({ raftId, nodeId }) => ({ nodeId, newest: newestOf(raftId) ?? current }));
  const version = Math.min(NEWEST_CLUSTER_VERSION, ...known.map(({ newest }) => newest));
  const outdated = known.filter(({ newest }) => newest < NEWEST_CLUSTER_VERSION);
  return { version: Math.max(current, version), heldBackBy: outdated.map(({ nodeId }) => nodeId) };
}

/** Whether the cluster version stays as it is, is about to rise, or depends on members that have not been seen. */
export type VersionUpgradeState = 'settled' | 'rising' | 'unclear';

/** @param newestOf See `planClusterVersion`. */
export function upgradeStateOf(
  members: VersionedMembers,
  newestOf: (raftId: number) => number | undefined,
): VersionUpgradeState {
  if (members.version >= NEWEST_CLUSTER_VERSION) return 'settled';
  if (planClusterVersion(members, newestOf).version > members.version) return 'rising';
  return members.list.some(({ raftId }) => (newestOf(raftId) ?? Infinity) <= members.version) ? 'settled' : 'unclear';
}
