/**
 * Applies user changes one at a time while this node is leader. Each change is planned against the result of the
 * previous ones, so that it can be refused with a reason and preserves the fields that it does not set.
 */
import { DcacheError } from '../../base/errors.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { encodeUserCommand } from '../../core/cluster/users/user-codec.js';
import {
  planUserChange,
  planUserRemoval,
  type UserChange,
  type UserCommand,
  type Users,
} from '../../core/cluster/users/users.js';
import type { RaftStateMachine } from '../raft-state-machine.js';
import type { UserTable } from './cluster-state.js';
import { AppliedWaiters } from './raft/applied-waiters.js';

export interface UserAdminDeps {
  readonly raft: Pick<RaftStateMachine, 'propose'>;
  readonly users: UserTable;
  readonly scheduler: Scheduler;
}

export class UserAdmin {
  private readonly deps: UserAdminDeps;
  private readonly waiters: AppliedWaiters;
  /** The index of the newest command that this leader has proposed. */
  private proposedIndex = 0;

  constructor(deps: UserAdminDeps) {
    this.deps = deps;
    this.waiters = new AppliedWaiters(deps.scheduler);
  }

  /**
   * Changes or adds a user, and resolves when the change has been applied. Rejects with INVALID_ARGUMENT, if the
   * cluster does not support users yet, and like AppliedWaiters.
   */
  change(change: UserChange): Promise<void> {
    return this.command((users) => planUserChange(users, change));
  }

  /** Removes a user. Behaves like `change`, and rejects with NOT_FOUND if there is no such user. */
  remove(name: string): Promise<void> {
    return this.command((users) => planUserRemoval(users, name));
  }

  /** Called after entries have been applied. */
  onApplied(): void {
    this.waiters.onApplied();
  }

  onLeadershipLost(): void {
    this.proposedIndex = 0;
    this.waiters.onLeadershipLost();
  }

  private async command(plan: (users: Users) => UserCommand): Promise<void> {
    const { raft, users } = this.deps;
    // Another caller may have proposed a change while this one waited.
    while (users.lastIndex < this.proposedIndex) await this.isApplied(this.proposedIndex).catch(notProposed);
    const proposal = raft.propose(encodeUserCommand(plan(users.current)));
    if (proposal.type !== 'appended') notProposed();
    this.proposedIndex = proposal.index;
    await this.isApplied(proposal.index);
  }

  private isApplied(index: number): Promise<void> {
    return this.waiters.until(() => this.deps.users.lastIndex >= index);
  }
}

function notProposed(): never {
  throw new DcacheError('NO_LEADER', 'leadership is changing; try again');
}
