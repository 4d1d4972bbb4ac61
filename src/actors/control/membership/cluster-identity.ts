/**
 * Tracks which cluster this node belongs to, and under which raft id. Both are stored in the log directory and sent to
 * every peer.
 *
 * Invariants: the raft id is durable before the node participates in Raft. The cluster id is durable no later than the
 * first entry after the founding entry, and every other cluster is refused from then on. Before that point no reply to
 * a client can depend on it, so a founding that lost the race may still be overwritten.
 */
import { ENTRY_KIND } from '../../../base/entry-kind.js';
import type { ClusterId, RaftId } from '../../../base/ids.js';
import { decodeMemberCommand } from '../../../core/cluster/membership/member-codec.js';
import type { MemberCommand } from '../../../core/cluster/membership/members.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import type { LogBatch, RaftLog } from '../../../core/raft/log-store.js';
import { EMPTY_CONF_STATE, type ConfState, type Entry } from '../../../core/raft/types.js';
import { decodeDescription } from '../snapshots/snapshot-description.js';

/** The result of founding or joining a cluster: the raft id, and what the node knows about the cluster. */
export type Enrollment =
  | { readonly type: 'found'; readonly raftId: RaftId; readonly founders: readonly number[] }
  | {
      readonly type: 'joined';
      readonly raftId: RaftId;
      readonly founders: readonly number[];
      readonly clusterId: ClusterId;
    };

export class ClusterIdentity {
  private readonly log: RaftLog;
  private self: NodeIdentity;
  private readonly clusterVersion: () => number;
  /** The first founding entry in the log, until the node belongs to its cluster permanently. */
  private tentative: { readonly clusterId: ClusterId; readonly index: number } | undefined;

  /** @param clusterVersion Returns the applied cluster version. */
  constructor(log: RaftLog, self: NodeIdentity, clusterVersion: () => number) {
    this.log = log;
    this.self = self;
    this.clusterVersion = clusterVersion;
    if (this.clusterId === undefined) this.onAppend(this.entriesInLog());
  }

  get raftId(): number {
    return this.log.identity()?.raftId ?? 0;
  }

  get clusterId(): ClusterId | undefined {
    return this.log.identity()?.clusterId;
  }

  /** Returns this node's current identity. Called for every message from a peer. */
  nodeIdentity(): NodeIdentity {
    const { raftId, clusterId = '', self } = this;
    const clusterVersion = this.clusterVersion();
    if (raftId !== self.raftId || clusterId !== self.clusterId || clusterVersion !== self.clusterVersion) {
      this.self = { ...self, raftId, clusterId, clusterVersion };
    }
    return this.self;
  }

  enroll(enrollment: Enrollment): void {
    const { nodeId, mode } = this.self;
    const confState: ConfState = { ...EMPTY_CONF_STATE, voters: enrollment.founders };
    const clusterId = enrollment.type === 'joined' ? enrollment.clusterId : undefined;
    this.log.bootstrap(confState);
    this.log.setIdentity({ nodeId, mode, raftId: enrollment.raftId, clusterId });
  }

  /**
   * Raises the log's version before `entries` and the snapshot become durable, so that an older release never opens
   * data that it cannot read.
   */
  beforeAppend({ entries, snapshot }: Pick<LogBatch, 'entries' | 'snapshot'>): void {
    if (snapshot !== undefined) this.log.raiseVersion(decodeDescription(snapshot.data).members.version);
    for (const entry of entries) {
      const command = memberCommandIn(entry);
      const version = command?.type === 'raise-version' || command?.type === 'found' ? command.version : undefined;
      if (version !== undefined) this.log.raiseVersion(version);
    }
    this.onAppend(entries);
  }

  /**
   * Called before `entries` become durable. Several leaders may have proposed a founding entry, and only the first in
   * the log counts. Any other non-empty entry after it was proposed by a leader that had applied it.
   */
  private onAppend(entries: readonly Entry[]): void {
    if (this.clusterId !== undefined) return;
    const firstIndex = entries[0]?.index ?? Infinity;
    if (this.tentative !== undefined && this.tentative.index >= firstIndex) this.tentative = undefined;
    for (const entry of entries) {
      if (entry.type === 'normal' && entry.data.length === 0) continue;
      const command = memberCommandIn(entry);
      const clusterId = command?.type === 'found' ? command.clusterId : undefined;
      if (clusterId !== undefined) this.tentative ??= { clusterId, index: entry.index };
      else if (this.tentative !== undefined) this.commitClusterId(this.tentative.clusterId);
    }
  }

  /** Records the cluster id once the founding entry is committed. */
  commitClusterId(clusterId: ClusterId): void {
    const identity = this.log.identity();
    if (identity === undefined || identity.clusterId === clusterId) return;
    this.log.setIdentity({ ...identity, clusterId });
  }

  private entriesInLog(): readonly Entry[] {
    if (this.log.lastIndex() < this.log.firstIndex()) return [];
    const entries = this.log.entries(this.log.firstIndex(), this.log.lastIndex() + 1, Number.MAX_SAFE_INTEGER);
    return typeof entries === 'string' ? [] : entries;
  }
}

export function memberCommandIn(entry: Entry): MemberCommand | undefined {
  if (entry.type !== 'normal' || entry.data[0] !== ENTRY_KIND.members) return undefined;
  return decodeMemberCommand(entry.data);
}
