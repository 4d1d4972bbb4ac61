/**
 * Holds the state of one Raft node and the few operations that all parts of the protocol share. The protocol itself is
 * in election.ts (becoming leader), replication.ts and leader.ts (leading), follower.ts (following) and membership.ts
 * (changing the group). raft.ts dispatches the messages.
 */
import { AdaptiveTimeout } from '../../base/adaptive-timeout.js';
import { assert } from '../../base/assert.js';
import type { ResolvedConfig } from './config.js';
import { RaftLog } from './log.js';
import type { PeerMessage } from './messages.js';
import { ReadQueue } from './read-index.js';
import type { ReadState, Role, SoftState } from './ready.js';
import { Tracker } from './tracker.js';
import type { HardState } from './types.js';

/**
 * The number of election timeouts for which a leader's long silence or a slow vote is remembered. With dcache's timings
 * this is one minute.
 */
const HISTORY_TIMEOUTS = 200;

export class RaftCore {
  readonly config: ResolvedConfig;
  readonly id: number;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  readonly reads = new ReadQueue();

  /** The current term, which never decreases (Raft paper, 5.1). */
  term = 0;
  /** The raft id that this node voted for in `term`, or 0 if it has not voted. */
  vote = 0;
  role: Role = 'follower';
  /** The leader of `term`, or 0 if unknown. At most one node is ever recorded here per term. */
  leader = 0;

  /** The log index of the membership change or snapshot that established the configuration in `tracker`. */
  confIndex = 0;
  /** The target of a leadership transfer, or 0 if there is none. The leader accepts no proposals during a transfer. */
  leadTransferee = 0;
  /**
   * An upper bound on the index of the last membership change in the log. A leader proposes no other change while this
   * is above `log.applied`, so that at most one is in progress (Raft thesis, 4.1).
   */
  pendingConfIndex = 0;
  /**
   * The payload bytes of this leader's uncommitted entries. It is an estimate that may be too low after a change of
   * term.
   */
  uncommittedBytes = 0;

  /**
   * The ticks since a follower last heard from its leader, since a candidate started campaigning, or since a leader
   * last checked its quorum.
   */
  electionElapsed = 0;
  /** The ticks that a leader's consecutive failed quorum checks have covered. */
  quorumSilentTicks = 0;
  /** The ticks since the last heartbeat. Used only by a leader. */
  heartbeatElapsed = 0;
  /** The election timeout, redrawn for every term and role so that candidates rarely collide (Raft paper, 5.2). */
  randomizedElectionTicks = 0;
  /** The number of ticks since the start. */
  private ticks = 0;
  /** The tick at which a leader was last heard from, and its term. */
  private leaderHeardAt = 0;
  private leaderHeardTerm = 0;
  /** The tick at which this node last became a candidate, and the term of that election. */
  private campaignedAt = 0;
  private campaignTerm = 0;
  private readonly adaptiveTimeout: AdaptiveTimeout;

  /** The messages that may be sent immediately. */
  messages: PeerMessage[] = [];
  /**
   * Votes and acknowledgements, including those from this node to itself. Each vouches for state that must be durable
   * before the message is sent or counted.
   */
  messagesAfterAppend: PeerMessage[] = [];
  readStates: ReadState[] = [];

  constructor(config: ResolvedConfig) {
    this.config = config;
    this.id = config.id;
    this.log = new RaftLog(config.storage, config.maxCommittedBytesPerReady);
    this.tracker = new Tracker(config);
    const { electionTicks, maxTimeoutFactor } = config;
    this.adaptiveTimeout = new AdaptiveTimeout(electionTicks, maxTimeoutFactor, HISTORY_TIMEOUTS * electionTicks);
  }

  onTick(): void {
    this.ticks++;
    this.electionElapsed++;
  }

  /** Records a message from the leader of `term`. */
  onLeaderHeard(term: number): void {
    if (this.leaderHeardTerm === term) this.adaptiveTimeout.recordSilence(this.ticks - this.leaderHeardAt, this.ticks);
    this.leaderHeardTerm = term;
    this.leaderHeardAt = this.ticks;
  }

  /** Records that this node has become a candidate in the current term. */
  onCampaign(): void {
    this.campaignTerm = this.term;
    this.campaignedAt = this.ticks;
  }

  /**
   * Records how long a vote of the current term took, even if the election has timed out. A vote is flushed before it
   * is sent, so with disks slower than the timeout every election would otherwise be abandoned before its votes arrive.
   * Votes that arrive once there is a leader are ignored, because a slow minority must not delay failovers.
   */
  onVoteGranted(): void {
    if (this.campaignTerm !== this.term || this.leader !== 0) return;
    this.adaptiveTimeout.recordSilence(this.ticks - this.campaignedAt, this.ticks);
  }

  /** The factor, at least 1, by which this node currently stretches its timeouts. */
  get timeoutFactorNow(): number {
    return this.adaptiveTimeout.limit(this.ticks) / this.config.electionTicks;
  }

  get softState(): SoftState {
    return { leader: this.leader, role: this.role };
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  /** Whether a leader was heard from so recently that this node must not help to depose it (Raft thesis, 4.2.3). */
  get inLeaderLease(): boolean {
    return this.config.checkQuorum && this.leader !== 0 && this.electionElapsed < this.config.electionTicks;
  }

  /** Queues a message for the next Ready. */
  send(message: PeerMessage): void {
    switch (message.type) {
      case 'append-response':
      case 'vote-response':
      case 'pre-vote-response':
        this.messagesAfterAppend.push(message);
        return;
      default:
        assert(message.to !== this.id, 'only acknowledgements and votes are sent to oneself');
        this.messages.push(message);
    }
  }

  /** Acknowledges the log up to `index`. */
  sendAccepted(to: number, index: number): void {
    const { id: from, term } = this;
    this.send({ type: 'append-response', to, from, term, index, rejected: false, hintIndex: 0, hintTerm: 0 });
  }

  /** Resets the state for `term`. This is the part common to every role change. */
  reset(term: number): void {
    if (this.term !== term) {
      this.term = term;
      this.vote = 0;
    }
    this.leader = 0;
    this.electionElapsed = 0;
    this.quorumSilentTicks = 0;
    this.heartbeatElapsed = 0;
    this.drawElectionTimeout();
    this.leadTransferee = 0;
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.tracker.reset(this.id, this.log.lastIndex());
    this.reads.clear();
  }

  private drawElectionTimeout(): void {
    const { electionTicks, prng } = this.config;
    this.randomizedElectionTicks = electionTicks + prng.below(electionTicks);
  }

  /** Becomes a follower of `leader` (0 if not known yet) in `term`, which is not older than this node's term. */
  becomeFollower(term: number, leader: number): void {
    this.reset(term);
    this.leader = leader;
    this.role = 'follower';
  }
}
