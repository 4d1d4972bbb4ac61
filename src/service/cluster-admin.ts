/** The administrative queries and changes that any node of a cluster offers. node/cluster-admin.ts implements them. */
import type { GroupLossReport } from '../core/cluster/loss/loss-report.js';
import type { MapReport } from '../core/cluster/map/map-report.js';
import type { AcceptedLoss } from '../core/cluster/map/observations.js';
import type { RegistryChange } from '../core/cluster/membership/registry.js';
import type { ReshapePlan, ReshapeRequest } from '../core/cluster/reshape/shape-plan.js';
import type { User, UserChange } from '../core/cluster/users/users.js';
import type { NodeSample, SampledValue } from '../core/store/compression/sample-values.js';
import type { ScriptKind } from '../core/store/scripts.js';
import type { CaptureReply, CaptureRequest } from './capture-messages.js';
import type { QuarantineAdmin } from './containment/quarantine-admin.js';
import type { SettingChanges } from './live-settings.js';
import type { NodeActivity } from './reports/activity/node-activity.js';
import type { ClusterReport, NodeReport } from './reports/cluster-report.js';
import type { Diagnostics } from './reports/containment-report.js';
import type { ScrubRun } from './scrub-run.js';
import type { SaveCheck, StopRequest, StopResult } from './stop-safety.js';

export interface ClusterAdmin {
  nodeReport(): Promise<NodeReport>;
  clusterReport(): Promise<ClusterReport>;
  /** @param withinMs The maximum age of the samples, or 0 for all samples. */
  nodeActivity(withinMs: number): NodeActivity;
  /** Returns the activity of the nodes that respond, with times on this node's clock. */
  clusterActivity(withinMs: number): Promise<readonly NodeActivity[]>;
  /** Returns the map as this node has applied it. It has no groups in raft mode, or before they are created. */
  clusterMap(): MapReport;
  /** Allows a node with that name to join. Any node forwards the request to the leader. */
  addNode(nodeId: string): Promise<void>;
  removeNode(nodeId: string): Promise<void>;
  /** Ends the exclusion of a node. Resolves with false if it is neither slow nor on probation. */
  readmitNode(nodeId: string): Promise<boolean>;
  /**
   * Makes that node leave gracefully and restart. Resolves when it has accepted, and rejects if no supervisor would
   * start it again.
   */
  restartNode(nodeId: string): Promise<void>;
  /** Checks whether all running nodes, or only this one, could save their values now. It is empty in raft mode. */
  checkSave(isLocal: boolean): Promise<readonly SaveCheck[]>;
  /** Stops all nodes together. */
  stopCluster(request: StopRequest): Promise<StopResult>;
  /** Sets the persistence mode of all nodes. */
  setPersist(persist: string): Promise<void>;
  /** Changes live settings of all nodes. */
  changeSettings(changes: SettingChanges): Promise<void>;
  /** Resolves with false if another change came first. */
  changeRegistry(change: RegistryChange): Promise<boolean>;
  /** Resolves when this node has applied the revision, or after a timeout. */
  awaitRegistry(revision: number): Promise<void>;
  /** Returns what declaring the loss of each lost group would do. The list is empty if no group is lost. */
  previewLosses(): Promise<readonly GroupLossReport[]>;
  /** Declares the losses of these groups, as previewed. */
  acceptLosses(losses: readonly AcceptedLoss[]): Promise<void>;
  acknowledgeLosses(): Promise<void>;
  /** Plans a reshape and, unless it is a dry run, resolves when it has begun. */
  reshape(request: ReshapeRequest): Promise<ReshapePlan>;
  /** Changes a user, or adds one. */
  setUser(setting: UserSetting): Promise<void>;
  removeUser(name: string): Promise<void>;
  /** Returns the users as the leader has them, sorted by name. */
  listUsers(): Promise<readonly UserReport[]>;
  /**
   * Returns the source of a script that this node has cached.
   * @param digest The script's SHA-1 in lower case.
   */
  findScript(digest: string): Uint8Array | undefined;
  /** See `ScriptEngine.kill`. */
  killScripts(kind: ScriptKind): boolean;
  /** Starts a scrub of this node, or speeds up the one in progress. Throws as DataPlane.scrub does. */
  scrub(): ScrubRun;
  /** Executes one step of a backup on this node. */
  capture(request: CaptureRequest): Promise<CaptureReply>;
  diagnostics(): Diagnostics;
  readonly compression: CompressionAdmin;
  readonly quarantines: Pick<QuarantineAdmin, 'list' | 'lift'>;
}

/** See the calls of the same names in cluster.proto. */
export interface CompressionAdmin {
  sampleValues(maxBytes: number): NodeSample;
  trainDictionary(request: TrainingRequest): Promise<void>;
  awaitCompression(isLocal: boolean): Promise<void>;
}

export interface TrainingRequest {
  readonly isImport: boolean;
  readonly values: readonly SampledValue[];
}

/** A UserChange as an operator requests it, with the plain-text password. */
export interface UserSetting extends Omit<UserChange, 'password'> {
  readonly password?: { readonly type: 'replace' | 'add'; readonly text: string } | { readonly type: 'none' };
}

/** The part of a user that may be reported. */
export interface UserReport extends Pick<User, 'name' | 'role' | 'prefixes' | 'channels' | 'needsNoPassword'> {
  /** The number of valid passwords. */
  readonly passwords: number;
}

export function reportUser({ name, role, prefixes, channels, passwords, needsNoPassword }: User): UserReport {
  return { name, role, prefixes, ...(channels && { channels }), passwords: passwords.length, needsNoPassword };
}
