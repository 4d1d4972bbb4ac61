/**
 * Runs Raft on an in-memory log in virtual time, wired to a member list as in the control actor. The node is the only
 * voter, so it is the leader.
 */
import { MemberTable } from '../../../src/actors/control/membership/member-table.js';
import { Membership } from '../../../src/actors/control/membership/membership.js';
import { RaftStateMachine } from '../../../src/actors/raft-state-machine.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { Prng } from '../../../src/base/prng.js';
import { encodeMemberCommand } from '../../../src/core/cluster/membership/member-codec.js';
import type { Member } from '../../../src/core/cluster/membership/members.js';
import type { PeerMessage } from '../../../src/core/raft/messages.js';
import type { ReadState, SoftState } from '../../../src/core/raft/ready.js';
import { EMPTY_CONF_STATE, type ConfState, type Entry } from '../../../src/core/raft/types.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';
import { MemoryRaftLog } from '../../core/raft/memory-raft-log.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

export const RAFT_CONFIG = {
  electionTicks: 10,
  heartbeatTicks: 1,
  preVote: true,
  checkQuorum: true,
  stepDownOnRemoval: true,
  disableProposalForwarding: true,
};

export class SingleNodeLeader {
  readonly scheduler = new VirtualScheduler();
  readonly members = new MemberTable();
  /** Control addresses by raft id. */
  readonly connected = new Map<number, string>();
  readonly sent: PeerMessage[] = [];
  readonly committed: Entry[] = [];
  readonly readStates: ReadState[] = [];
  readonly failures: unknown[] = [];
  softState: SoftState = { leader: 0, role: 'follower' };
  confState: ConfState = { ...EMPTY_CONF_STATE, voters: [1] };
  /** Whether what is committed counts as applied at once. */
  appliesImmediately = true;
  readonly log: MemoryRaftLog;
  readonly raft: RaftStateMachine;
  readonly membership: Membership;

  constructor(log = new MemoryRaftLog(), replaceAfterMs = 0) {
    this.log = log;
    log.bootstrap(this.confState);
    this.raft = new RaftStateMachine(
      { id: 1, prng: new Prng(1), ...RAFT_CONFIG },
      {
        log,
        scheduler: this.scheduler,
        logger: NULL_LOGGER,
        holdsCommitNotices: false,
        listener: {
          send: (messages) => this.sent.push(...messages),
          onSoftState: (state) => (this.softState = state),
          beforeAppend: () => undefined,
          onEntry: (entry) => this.members.onEntry(entry),
          onCommitted: (entries) => {
            this.committed.push(...entries);
            this.membership.onApplied();
            if (this.appliesImmediately) this.raft.onApplied(entries.at(-1)?.index ?? 0);
          },
          onMembership: (change, confState) => {
            this.confState = confState;
            this.members.onMembershipChange(change);
          },
          onReadState: (state) => this.readStates.push(state),
          onSnapshot: () => undefined,
          onLogFailure: (error) => this.failures.push(error),
        },
      },
    );
    this.membership = new Membership({
      raft: this.raft,
      members: this.members,
      scheduler: this.scheduler,
      confState: () => this.confState,
      replaceAfterMs,
      tickMs: 50,
      hasAppliedOwnTerm: () => true,
      connected: () => this.connected,
      whenDrained: (_, remove) => remove(),
      handOverLeadership: () => false,
    });
  }

  async elect(): Promise<void> {
    while (this.raft.status().softState.role === 'follower') this.raft.tick();
    await this.scheduler.settle();
  }

  /** Elects the node and lets it bootstrap its cluster. */
  async lead(founders: readonly Member[] = [member(1)]): Promise<void> {
    await this.elect();
    await this.propose(encodeMemberCommand({ type: 'found', clusterId: CLUSTER, founders }));
  }

  async propose(data: Uint8Array): Promise<void> {
    this.raft.propose(data);
    await this.scheduler.settle();
  }
}
