/**
 * This module translates a cluster version (cluster/cluster-version.ts) into the features that all nodes support. Code
 * elsewhere asks for a feature by name, and never compares versions. The module is pure.
 */

/**
 * The lowest version at which this release runs: that of the previous release, whose clusters upgrade node by node.
 * Older clusters rise to it after a stop of all nodes (I173).
 */
export const MIN_CLUSTER_VERSION = 16;

/**
 * The cluster version that enables each feature. A number never changes once its version has been released. A feature is
 * deleted, with all its checks, once the minimum has reached it.
 */
export const FEATURE_VERSIONS = {
  /** With `everysec`, entries are written before they are acknowledged, and members report their disks (I31, I171, I172). */
  writtenJournals: 17,
  /** WATCH notices that a missing key was created and deleted again (I180). */
  watchedMisses: 17,
  /** A program reports the state in which it found the keys that it did not declare, for CLIENT TRACKING. */
  reportedReads: 17,
  /** Commands on the whole keyspace lock their databases, and a staged batch may flush one (I190, I191). */
  databaseLocks: 17,
  /** While an import pauses expiry, nodes refuse the writes of other clients (I195). */
  exclusiveImports: 17,
  /** The snapshot of a locked hash says how many of its fields have expired. */
  expiredFieldCounts: 17,
  /** A cluster that is founded at this version begins its versions at a number of its own. */
  versionOrigins: 17,
  /** A node with a journal keeps its parity in files to which its images refer (I210). */
  parityOnDisk: 17,
  /** A member that evicts reports whether growing writes may continue meanwhile (I213). */
  lentSlack: 17,
  /** A string of more than 64 MiB may be written and read whole. */
  hugeValues: 17,
  /** A Raft leader logs how long used keys are protected, and replicas protect large values in place (I100 d). */
  adaptiveEviction: 17,
  /** A program can describe strings, so that a large MGET fetches each value once (I220). */
  describedValues: 17,
} as const;

export type Feature = keyof typeof FEATURE_VERSIONS;

/** Whether each feature may be used. */
export type Features = { readonly [Name in Feature]: boolean };

function featuresAt(clusterVersion: number): Features {
  const entries = Object.entries(FEATURE_VERSIONS).map(([name, version]) => [name, clusterVersion >= version]);
  return Object.freeze(Object.fromEntries(entries) as Features);
}

const BY_VERSION: Features[] = [];

/** Returns the features of a cluster version, as one object per version. An unknown version has none to ask for (I65). */
export function featuresOf(clusterVersion: number): Features {
  return (BY_VERSION[clusterVersion] ??= featuresAt(clusterVersion));
}

/**
 * Returns the version as far as a node has applied its log, which is a lower bound. It selects the formats that the
 * node writes, and the rules of a primary or leader, which has applied enough. What a client gets must depend on
 * `RpcServer.features` instead.
 */
export function appliedVersion(view: { readonly clusterVersion: number } | undefined): number {
  return view?.clusterVersion ?? MIN_CLUSTER_VERSION;
}
