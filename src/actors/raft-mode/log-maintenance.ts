/**
 * Logs what only the leader knows: its clock, which decides expiry (docs/internals/replication.md, I2), and its memory
 * rules. They go into the header of each batch, or into a maintenance entry if no client writes.
 */
import { appliedVersion, featuresOf } from '../../base/features.js';
import { LIMITS } from '../../base/limits.js';
import type { ClusterView } from '../../core/cluster/view.js';
import { formatRulesFor } from '../../core/store/formats.js';
import type { LogTime } from '../../core/store/log/log-clock.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import {
  limitWithSlack,
  type MemoryRules,
  protectionRule,
  sameRules,
} from '../../core/store/reclaim/memory-limiter.js';
import type { KvStore } from '../../core/store/store.js';
import type { RaftModeClock } from './raft-mode-clock.js';
import type { ReservedKeys } from './reserved-keys.js';
import type { BatchHeader, Proposal, WritePath } from './write-path.js';

/**
 * The maintenance entry that this leader has proposed. No other is proposed until it is applied, since there is nothing
 * new to decide and a lagging log should not grow further.
 */
interface MaintenanceInProgress {
  readonly ticket: number;
  /** The term of the view in which it was decided. It may be lost if the leader changes. */
  readonly term: number;
  /** Set once the entry is in the log. */
  index: number | undefined;
}

export interface LogMaintenanceDeps {
  readonly store: KvStore;
  readonly clock: RaftModeClock;
  readonly writes: WritePath;
  readonly reserved: ReservedKeys;
  memoryRules(): MemoryRules;
  /** See `RouterDeps`. */
  readonly beforeLowering?: ((loggedBytes: number) => void) | undefined;
  isQuarantined(): boolean;
  view(): ClusterView | undefined;
}

export class LogMaintenance {
  /** Read marks wait for the next write, unless there are very many or this node is about to stop. */
  isLeaving = false;
  private readonly deps: LogMaintenanceDeps;
  private entry: MaintenanceInProgress | undefined;
  /** The rules of the last batch, which the store may not have applied yet. */
  private proposedRules: MemoryRules | undefined;

  constructor(deps: LogMaintenanceDeps) {
    this.deps = deps;
  }

  get isInProgress(): boolean {
    return this.entry !== undefined;
  }

  /** Returns a maintenance entry if one is due, or if there are recompressed values to log. */
  maybePropose(now: LogTime, recompressed: readonly LoggedWrite[] | undefined): Proposal | undefined {
    const { store, clock, writes } = this.deps;
    const areMarksDue = store.readMarkCount > (this.isLeaving ? 0 : LIMITS.maxReadMarks / 2);
    const isDue = areMarksDue || clock.isEntryDue(now) || !sameRules(store.memoryRules, this.memoryRules);
    if (!isDue && recompressed === undefined) return undefined;
    const proposal = writes.proposeMaintenance(this.batchHeader(now), recompressed);
    this.entry = { ticket: proposal.ticket, term: this.deps.view()?.term ?? 0, index: undefined };
    return proposal;
  }

  onTerm(term: number): void {
    if (term !== this.entry?.term) this.entry = undefined;
  }

  onProposed(ticket: number, index: number): void {
    if (ticket === this.entry?.ticket) this.entry.index = index;
  }

  onNotProposed(ticket: number): void {
    if (ticket === this.entry?.ticket) this.entry = undefined;
  }

  onApplied(index: number): void {
    if (this.entry?.index !== undefined && this.entry.index <= index) this.entry = undefined;
  }

  /**
   * All replicas must decide identically, so state that only this node knows is logged before any decision depends on
   * it.
   */
  batchHeader({ timeMs, clockOffsetMs }: LogTime): BatchHeader {
    const { store } = this.deps;
    const { memoryRules } = this;
    // The protection matters only to writes, so its changes need no maintenance entry.
    const isInEffect = [store.memoryRules, this.proposedRules ?? memoryRules].every(
      (rules) => sameRules(rules, memoryRules) && rules.protectedLifetimes === memoryRules.protectedLifetimes,
    );
    this.proposedRules = memoryRules;
    return {
      timeMs,
      clockOffsetMs,
      pausedSinceMs: this.deps.clock.pausedSinceMs,
      pausesMaintenance: this.deps.isQuarantined(),
      memoryRules: isInEffect ? undefined : memoryRules,
      readMarks: store.takeReadMarks(),
      awaitedKeys: this.deps.reserved.takeAnnouncements(),
    };
  }

  /** The memory rules for all replicas, restricted to what all of their releases support. */
  private get memoryRules(): MemoryRules {
    const loggedBytes = this.deps.store.memoryRules.maxBytes;
    // The end of `use-memory-slack` lowers the logged limit too.
    if (loggedBytes > limitWithSlack(this.deps.memoryRules().maxBytes)) this.deps.beforeLowering?.(loggedBytes);
    const { maxBytes, policy, usesSlack, evictsCollections } = this.deps.memoryRules();
    const formats = formatRulesFor(featuresOf(appliedVersion(this.deps.view())));
    return {
      maxBytes: usesSlack === true ? limitWithSlack(maxBytes) : maxBytes,
      policy,
      ...(policy === 'lru' && { keepsLarge: true }),
      ...formats,
      ...(formats.adaptsProtection === true && protectionRule(this.deps.store.wantedLifetimes)),
      ...(policy === 'lru' && evictsCollections === true && { evictsCollections }),
    };
  }
}
