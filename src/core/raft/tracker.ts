/**
 * Tracks the current configuration and, for each member, its replication progress and its vote in the current election.
 * Members are visited in ascending order of id, so that the same inputs always produce the same messages.
 */
import { memberIds } from './configuration.js';
import { Progress, type ProgressLimits } from './progress.js';
import { quorumIndex, quorumVote, type VoteResult } from './quorum.js';
import { EMPTY_CONF_STATE, type ConfState } from './types.js';

export class Tracker {
  private readonly limits: ProgressLimits;
  private current: ConfState = EMPTY_CONF_STATE;
  /** The progress of each member of the configuration, in ascending order of ids. */
  private progress: ReadonlyMap<number, Progress> = new Map();
  private readonly votes = new Map<number, boolean>();

  constructor(limits: ProgressLimits) {
    this.limits = limits;
  }

  get conf(): ConfState {
    return this.current;
  }

  /** Returns a member's progress, or undefined for a non-member. */
  of(id: number): Progress | undefined {
    return this.progress.get(id);
  }

  members(): Iterable<readonly [number, Progress]> {
    return this.progress;
  }

  /** Returns whether `id` is the only voter, so that no other node needs to be consulted. */
  isSingleton(id: number): boolean {
    const { voters, votersOutgoing } = this.current;
    return voters.length === 1 && voters[0] === id && votersOutgoing.length === 0;
  }

  /** Switches to `conf`. Existing members keep their progress, and new ones are probed from the end of the log. */
  switchTo(conf: ConfState, lastIndex: number): void {
    const next = new Map<number, Progress>();
    for (const id of memberIds(conf)) {
      const isLearner = conf.learners.includes(id);
      // New members count as active, because a quorum check may precede their first response.
      const progress =
        this.progress.get(id) ??
        new Progress(this.limits, { match: 0, next: Math.max(lastIndex, 1), isLearner, recentActive: true });
      progress.isLearner = isLearner;
      next.set(id, progress);
    }
    this.current = conf;
    this.progress = next;
  }

  /** Resets all progress and votes for a new term or role. */
  reset(selfId: number, lastIndex: number): void {
    const next = new Map<number, Progress>();
    for (const [id, { isLearner }] of this.progress) {
      const match = id === selfId ? lastIndex : 0;
      next.set(id, new Progress(this.limits, { match, next: lastIndex + 1, isLearner, recentActive: false }));
    }
    this.progress = next;
    this.votes.clear();
  }

  /** Forgets all members, so that a configuration from a snapshot starts with fresh progress. */
  clear(): void {
    this.progress = new Map();
  }

  /** Returns the largest index that a quorum has acknowledged, or Infinity without voters. */
  committed(): number {
    return quorumIndex(this.current, (id) => this.progress.get(id)?.match ?? 0);
  }

  /** Whether a quorum has been heard from since the last check. */
  quorumActive(): boolean {
    return quorumVote(this.current, (id) => this.progress.get(id)?.recentActive ?? false) === 'won';
  }

  quorumReachable(): boolean {
    return quorumVote(this.current, (id) => this.progress.get(id)?.isUnreachable === false) === 'won';
  }

  resetVotes(): void {
    this.votes.clear();
  }

  /** Records a vote. Only a voter's first response counts. */
  recordVote(id: number, granted: boolean): void {
    if (!this.votes.has(id)) this.votes.set(id, granted);
  }

  voteResult(): VoteResult {
    return quorumVote(this.current, (id) => this.votes.get(id));
  }
}
