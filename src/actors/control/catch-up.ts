/**
 * Decides when a starting node has *caught up*, and publishes the users from then on (docs/internals/raft.md,
 * "Versions"). The first `users` event is what lets the main thread answer clients.
 *
 * I65: until then the users, the settings and the cluster version are unknown, because the node's state may date from a
 * time with fewer of them. It has caught up once it has applied the commit index that it asked the leader for after its
 * start, as a read does, and the version is not about to rise, as that of a new cluster is. An old cluster
 * must also have logged its rise to the minimum version (I173).
 */
import { MIN_CLUSTER_VERSION } from '../../base/features.js';
import type { VersionUpgradeState } from '../../core/cluster/cluster-version.js';
import type { Users } from '../../core/cluster/users/users.js';
import type { ReadState } from '../../core/raft/ready.js';
import type { RaftStateMachine } from '../raft-state-machine.js';
import type { UserTable } from './cluster-state.js';
import type { MemberTable } from './membership/member-table.js';
import { encodeCatchUpContext, isCatchUpContext } from './raft/read-context.js';

/** The ticks between retries of the catch-up request. A reply takes a round trip, and either message may be lost. */
const RETRY_TICKS = 5;
/**
 * The ticks for which a rise of the version is awaited. It may never come: a member that has not been seen may be down,
 * and the leader may not have seen what this node has.
 */
const MAX_WAIT_TICKS: Readonly<Record<VersionUpgradeState, number>> = { settled: 0, unclear: 40, rising: 200 };

export interface CatchUpDeps {
  readonly raft: Pick<RaftStateMachine, 'readIndex'>;
  readonly users: Pick<UserTable, 'current'>;
  readonly versionUpgradeState: () => VersionUpgradeState;
  readonly members: Pick<MemberTable, 'loggedVersion'>;
  /** Returns whether the leader runs an earlier release, which does not raise the version while a member is older. */
  readonly hasEarlierLeader: () => boolean;
  /** Called if such a leader keeps the cluster below the minimum version. */
  readonly onHeldBack: () => void;
  /** The incarnation of this process. */
  readonly incarnation: number;
  readonly emit: (users: Users) => void;
}

export class CatchUp {
  private readonly deps: CatchUpDeps;
  private applied: number;
  /** The commit index at the time when this incarnation asked for it, or undefined until that is known. */
  private needed: number | undefined;
  private published: Users | undefined;
  private ticks = 0;
  /** The ticks since `needed` was applied. */
  private waitedTicks = 0;
  /** Those of them in which an earlier release led the cluster below the minimum version. */
  private heldBackTicks = 0;

  /** @param applied The index of the initial state. */
  constructor(deps: CatchUpDeps, applied: number) {
    this.deps = deps;
    this.applied = applied;
  }

  /** Requests the commit index, if it is still unknown, now that a leader is known. */
  onLeader(): void {
    if (this.needed === undefined) this.ask();
  }

  onTick(): void {
    if (this.needed === undefined && ++this.ticks % RETRY_TICKS === 0) this.ask();
    if (this.published !== undefined || !this.hasAppliedNeeded) return;
    this.waitedTicks++;
    const isHeldBack = this.isBelowMinimum && this.deps.hasEarlierLeader();
    if (isHeldBack && ++this.heldBackTicks === MAX_WAIT_TICKS.rising) this.deps.onHeldBack();
    this.maybePublish();
  }

  /** Handles a read-index reply, and returns whether it was for the catch-up request. */
  onReadState({ context, index }: ReadState): boolean {
    if (!isCatchUpContext(context, this.deps.incarnation)) return false;
    this.needed ??= index;
    this.maybePublish();
    return true;
  }

  /** Reports that the state has been applied up to `index`. */
  onApplied(index: number): void {
    this.applied = index;
    this.maybePublish();
  }

  private get hasAppliedNeeded(): boolean {
    return this.needed !== undefined && this.applied >= this.needed;
  }

  private get isBelowMinimum(): boolean {
    return this.deps.members.loggedVersion < MIN_CLUSTER_VERSION;
  }

  private ask(): void {
    // Raft refuses the request while there is no leader. `onLeader` repeats it.
    this.deps.raft.readIndex(encodeCatchUpContext(this.deps.incarnation));
  }

  private maybePublish(): void {
    const { current } = this.deps.users;
    if (!this.hasAppliedNeeded || this.isBelowMinimum || current === this.published) return;
    if (this.published === undefined && this.waitedTicks < MAX_WAIT_TICKS[this.deps.versionUpgradeState()]) return;
    this.published = current;
    this.deps.emit(current);
  }
}
