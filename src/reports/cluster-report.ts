/** What is told of a cluster and its nodes: `dcache cluster status`, and whoever asks the Cluster service. */
import type { MapReport } from '../cluster/map/map-report.js';

/** The numbers of one node; `up` false: it did not answer, and only ids and addresses are known. */
export interface NodeReport {
  readonly nodeId: string;
  readonly raftId: number;
  readonly up: boolean;
  readonly pid: number;
  readonly clientAddress: string;
  readonly controlAddress: string;
  readonly httpAddress: string;
  /** Where Redis clients connect; empty where they cannot. */
  readonly redisAddress: string;
  /** Undefined if the port is closed, if the node is down, or if it or the node that was asked runs an earlier release. */
  readonly sentinel?: { readonly address: string; readonly masterName: string } | undefined;
  readonly role: string;
  readonly term: number;
  readonly commit: number;
  readonly applied: number;
  readonly keys: number;
  readonly bytes: number;
  readonly uptimeMs: number;
  readonly leader: string;
  readonly version: string;
  readonly clusterId: string;
  readonly mode: string;
  /** Empty when the node serves. */
  readonly notServing: string;
  readonly clusterSize: number;
  readonly needed: number;
  readonly reachable: number;
  /** The parts of `bytes`, by what they are held for. */
  readonly bytesFor: Readonly<Record<string, number>>;
  /** Resident memory of the process, `bytes` included. Undefined if the node is down, or if it or the node that was asked runs an earlier release. */
  readonly residentBytes?: number | undefined;
  /** The cap of the node, what writes may still take, and in ecc mode what is held back from them; 0 without a cap. */
  readonly capBytes: number;
  readonly freeBytes: number;
  readonly reserveBytes: number;
  /** Undefined in raft mode, and for a node that is not up. */
  readonly ecc: EccNodeReport | undefined;
  /** Whether somebody starts the node again when it is asked to restart. */
  readonly supervised: boolean;
  /** Values that it has compressed since it was started: their length, what is stored of them, and how long that took. */
  readonly packedRawBytes: number;
  readonly packedStoredBytes: number;
  readonly packingMs: number;
  /** How long it takes to answer the node that was asked for the cluster, lately; 0 of that one itself. */
  readonly answerMs: number;
  /** The quickest of those answers within the last minute; 0 unless it has been asked for so long. */
  readonly leastAnswerMs: number;
  /** Starts the node again, on its machine, in any folder: of one that is down what it has said last. Empty where nobody knows, and of a node of release 0.2.0. */
  readonly startCommand: string;
  /** Snapshots that it sends to followers. */
  readonly snapshots: readonly SnapshotReport[];
}

/** A snapshot on its way to a follower: done <= total. */
export interface SnapshotReport {
  readonly nodeId: string;
  readonly totalBytes: number;
  readonly doneBytes: number;
  readonly bytesPerSecond: number;
}

export interface EccNodeReport {
  readonly incarnation: number;
  /** Raft index up to which the node has applied the map. */
  readonly mapIndex: number;
  /** 0: it has no lease. */
  readonly leaseLeftMs: number;
  /** Data and parity positions of a group that the node was started with. */
  readonly k: number;
  readonly m: number;
  /** Groups that have lost more than the code can bear, as the leader has told the node last. */
  readonly lostGroups: readonly number[];
  /** How far the learners are that this node feeds. */
  readonly transfers: readonly TransferReport[];
  readonly candidateBytes: number;
  /** Its memory cap could not hold its part: how long it waits before it tries again, in ms; 0: it does not wait. */
  readonly refillPauseMs: number;
  /** Places in groups that it has room for under its memory cap, those that it holds included; 0 from a node of release 0.1.0. */
  readonly mostPlaces: number;
  /** What fails together with the node: that of `--zone`, or its machine; empty from a node of release 0.1.0. */
  readonly zone: string;
  /** Undefined from a node of a release before 0.3.0, which writes nothing. */
  readonly persistence?: PersistenceReport | undefined;
}

export interface PersistenceReport {
  /** `off`, `stop`, `everysec` or `always` */
  readonly persist: string;
  /** On its disk: its memory cap or, without one, what it holds; more with a journal, 0 with `off`. */
  readonly neededBytes: number;
  readonly freeBytes: number;
  /** With `everysec` and `always`: groups that it is in sync in, and that are not on its disk yet. */
  readonly unsavedGroups: number;
  /** Why it cannot write to its disk; empty while it can. */
  readonly failure: string;
}

/** Bytes of sealed segments of one partition, for one learner: kept <= done <= total. */
export interface TransferReport {
  readonly group: number;
  readonly position: number;
  readonly nodeId: string;
  readonly incarnation: number;
  readonly totalBytes: number;
  readonly doneBytes: number;
  readonly keptBytes: number;
  readonly bytesPerSecond: number;
}

export interface ClusterReport {
  readonly clusterId: string;
  readonly mode: string;
  readonly needed: number;
  readonly up: number;
  readonly nodes: readonly NodeReport[];
  /** Of the forms that the nodes write, and the members that keep it from rising; 0 from a node of release 0.1.0. */
  readonly clusterVersion: number;
  readonly heldBackBy: readonly string[];
  /** The newest that the nodes which are up have applied; undefined in raft mode. */
  readonly map: MapReport | undefined;
}
