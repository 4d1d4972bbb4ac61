/**
 * Checks the invariants that must hold at every moment. It observes the disks, control sides and state machines of all
 * nodes, remembers everything that they did, and keeps the first violation.
 *
 * The Raft properties have their names from the Raft paper, figure 3.
 */
import { Fnv32 } from '../../src/base/fnv.js';
import type { LogBatch, LogIdentity } from '../../src/core/raft/log-store.js';
import type { PeerMessage } from '../../src/core/raft/messages.js';
import type { ConfState, Entry, HardState, SnapshotMetadata } from '../../src/core/raft/types.js';
import type { DiskObserver, SimDisk } from './disk.js';
import { MembershipOracle } from './membership-oracle.js';

export interface Violation {
  readonly invariant: string;
  readonly details: string;
  readonly atMs: number;
}

/** The part of an entry that determines its identity. */
interface EntryIdentity {
  readonly term: number;
  readonly digest: string;
}

interface Committed extends EntryIdentity {
  /** The term of the node that first reported it. */
  readonly inTerm: number;
}

export const CLUSTER_ISOLATION = 'a cluster keeps to itself';

/** State hashes are compared at every multiple of this index, which is often enough to find any difference. */
const HASH_EVERY = 16;

export class Invariants implements DiskObserver {
  private readonly now: () => number;
  private first: Violation | undefined;
  private snapshotCount = 0;
  private readonly leaderOfTerm = new Map<number, number>();
  /** By "index/term": the entry and the term before it. */
  private readonly logEntries = new Map<string, EntryIdentity & { readonly previousTerm: number }>();
  private readonly committed: (Committed | undefined)[] = [];
  /** The largest index that any state machine has applied. Every later read must see it. */
  private highestApplied = 0;
  private readonly stateAt = new Map<number, string>();
  /** Lost disks stay here, because their contents counted towards quorums. */
  private readonly diskOfRaftId = new Map<number, SimDisk>();
  private readonly membership: MembershipOracle;

  /** @param founders The number of founding nodes. */
  constructor(founders: number, now: () => number) {
    this.now = now;
    this.membership = new MembershipOracle(founders);
  }

  get violation(): Violation | undefined {
    return this.first;
  }

  /** Largest index known to be committed anywhere. */
  get commitIndex(): number {
    return Math.max(0, this.committed.length - 1);
  }

  /** The number of snapshots that logs have recorded, whether taken or received. */
  get snapshots(): number {
    return this.snapshotCount;
  }

  get terms(): number {
    return this.leaderOfTerm.size;
  }

  fail(invariant: string, details: string): void {
    this.first ??= { invariant, details, atMs: this.now() };
  }

  onIdentity(disk: SimDisk, { raftId, nodeId }: LogIdentity): void {
    const owner = this.diskOfRaftId.get(raftId);
    if (owner !== undefined && owner !== disk) {
      this.fail('a raft id belongs to one disk', `${nodeId} takes raft id ${raftId}, which another disk has`);
    }
    this.diskOfRaftId.set(raftId, disk);
  }

  onSnapshotMissing(disk: SimDisk, name: string): void {
    const raftId = disk.identity()?.raftId ?? 0;
    this.fail('I0: a snapshot that the log names is durable', `node ${raftId} names ${name}, which is not on its disk`);
  }

  /**
   * Whether the batch ends at a membership change, of any term, that is about to take effect, and so is only part of
   * what is committed.
   */
  onCommitDurable(disk: SimDisk, before: HardState, after: HardState): void {
    this.checkMonotonic(disk.identity()?.raftId ?? 0, before, after);
  }

  onAppend(disk: SimDisk, before: HardState, batch: LogBatch): void {
    const raftId = disk.identity()?.raftId ?? 0;
    const { hardState } = batch;
    if (hardState !== undefined) {
      const revoted = hardState.term === before.term && before.vote !== 0 && hardState.vote !== before.vote;
      this.checkMonotonic(raftId, before, hardState);
      this.checkLeaderCommit(disk, raftId, before, hardState);
      if (revoted) this.fail('one vote a term', describe(raftId, before, hardState));
    }
    const first = batch.entries[0];
    if (first === undefined) return;
    const termBefore = disk.term(first.index - 1);
    let previousTerm = typeof termBefore === 'number' ? termBefore : -1;
    for (const entry of batch.entries) {
      this.checkLogMatching(raftId, entry, previousTerm);
      this.checkNotReplaced(raftId, entry);
      previousTerm = entry.term;
    }
  }

  /** Called when a node considers itself the leader. */
  onLeader(raftId: number, term: number, disk: SimDisk): void {
    const other = this.leaderOfTerm.get(term);
    if (other === raftId) return;
    if (other !== undefined) this.fail('Election Safety', `${other} and ${raftId} both lead in term ${term}`);
    this.leaderOfTerm.set(term, raftId);
    for (const [index, entry] of this.committed.entries()) {
      if (entry === undefined || entry.inTerm >= term || disk.holds(index, entry.term)) continue;
      this.fail('Leader Completeness', `leader ${raftId} of term ${term} lacks committed entry ${index}`);
      return;
    }
  }

  /** A node hands these entries to its state machine as committed. */
  onCommitted(disk: SimDisk, entries: readonly Entry[]): void {
    const raftId = disk.identity()?.raftId ?? 0;
    const { term } = disk.initialState().hardState;
    for (const entry of entries) {
      this.checkMembershipDurable(disk, raftId, entry);
      const known = this.committed[entry.index];
      const digest = digestOf(entry);
      if (known === undefined) {
        this.committed[entry.index] = { term: entry.term, digest, inTerm: term };
        this.onFirstCommitted(raftId, entry);
      } else if (known.term !== entry.term || known.digest !== digest) {
        this.fail(
          'committed entries never change',
          `node ${raftId} commits entry ${entry.index} of term ${entry.term}, others that of term ${known.term}`,
        );
      }
    }
  }

  /** Returns the term of a committed entry. */
  configurationBefore(index: number): ConfState {
    return this.membership.at(index - 1);
  }

  /** The log names a snapshot. */
  onSnapshot(disk: SimDisk, { index, confState }: SnapshotMetadata): void {
    this.snapshotCount++;
    const raftId = disk.identity()?.raftId ?? 0;
    const expected = this.membership.at(index);
    if (index > this.commitIndex) this.fail('a snapshot is of committed entries', `node ${raftId}: ${index}`);
    else if (JSON.stringify(confState) !== JSON.stringify(expected)) {
      this.fail(
        'a snapshot holds the configuration of its index',
        `node ${raftId} at ${index}: ${JSON.stringify(confState)} instead of ${JSON.stringify(expected)}`,
      );
    }
  }

  /** A state machine is about to apply `entry` after `appliedIndex`. */
  onApply(host: string, appliedIndex: number, entry: Entry): void {
    if (entry.index !== appliedIndex + 1) {
      this.fail('entries are applied in order', `${host} applies ${entry.index} after ${appliedIndex}`);
    }
    const known = this.committed[entry.index];
    if (known === undefined || known.term !== entry.term || known.digest !== digestOf(entry)) {
      this.fail('State Machine Safety', `${host} applies another entry ${entry.index} than was committed`);
    }
  }

  /**
   * Called when a state machine has applied everything up to `index`. `stateHash` is costly, so it is called only
   * occasionally.
   */
  onApplied(host: string, index: number, stateHash: () => string): void {
    this.highestApplied = Math.max(this.highestApplied, index);
    if (index % HASH_EVERY === 0) this.compareState(host, index, stateHash());
  }

  /** The index that a read starting now must see. */
  get readFloor(): number {
    return this.highestApplied;
  }

  /** Called when a node may serve a read at `index`. `floor` was the `readFloor` when the read started. */
  onReadReady(host: string, index: number, floor: number): void {
    if (index < floor)
      this.fail('a read sees what was applied before it', `${host} may read at ${index}, not ${floor}`);
  }

  compareState(host: string, index: number, hash: string): void {
    const known = this.stateAt.get(index);
    if (known === undefined) this.stateAt.set(index, hash);
    else if (known !== hash) {
      this.fail('equal applied index, equal state', `${host} has state ${hash} at ${index}, others ${known}`);
    }
  }

  /** A message leaves a node. What it vouches for must be durable. */
  onSend(disk: SimDisk, message: PeerMessage): void {
    const { term, vote } = disk.durableHardState;
    if (message.type === 'vote-response' && !message.rejected) {
      const kept = term > message.term || (term === message.term && vote === message.to);
      if (!kept) this.fail('a vote is durable before it is given', `node ${message.from} in term ${message.term}`);
    }
    if (message.type === 'append-response' && !message.rejected && message.term === term) {
      if (message.index > disk.durableLastIndex) {
        this.fail(
          'an entry is durable before it is acknowledged',
          `node ${message.from} acknowledges ${message.index}, its disk ends at ${disk.durableLastIndex}`,
        );
      }
    }
  }

  private checkMonotonic(raftId: number, before: HardState, after: HardState): void {
    const regressed = after.term < before.term || after.commit < before.commit;
    if (regressed) this.fail('term and commit index never go back', describe(raftId, before, after));
  }

  /** Raft paper, 5.4.2: a leader commits by counting only entries of its own term. */
  private checkLeaderCommit(disk: SimDisk, raftId: number, before: HardState, { term, commit }: HardState): void {
    if (before.term !== term || commit <= before.commit || this.leaderOfTerm.get(term) !== raftId) return;
    const committedTerm = disk.term(commit);
    if (committedTerm === term) return;
    this.fail('a leader commits entries of its term', `node ${raftId}: entry ${commit} of term ${committedTerm}`);
  }

  /**
   * Otherwise it would use the previous membership after a restart, while others have dropped the voters of that one.
   */
  private checkMembershipDurable(disk: SimDisk, raftId: number, { type, index }: Entry): void {
    const { commit } = disk.durableHardState;
    if (type === 'normal' || commit >= index) return;
    this.fail(
      'a node that has applied a membership change knows it after a restart',
      `node ${raftId} has applied the change at ${index}, and its disk knows what is committed up to ${commit}`,
    );
  }

  private onFirstCommitted(raftId: number, entry: Entry): void {
    const { index, term } = entry;
    const holds = (other: number): boolean => this.diskOfRaftId.get(other)?.holds(index, term) ?? false;
    if (!this.membership.quorumHolds(index, holds)) {
      this.fail('what is committed is durable on a quorum', `node ${raftId}: entry ${index} of term ${term}`);
    }
    if (!this.membership.onCommitted(entry)) {
      this.fail('a committed membership change fits', `entry ${index} of term ${term}`);
    }
  }

  private checkLogMatching(raftId: number, entry: Entry, previousTerm: number): void {
    const name = `${entry.index}/${entry.term}`;
    const known = this.logEntries.get(name);
    const digest = digestOf(entry);
    if (known === undefined) this.logEntries.set(name, { term: entry.term, digest, previousTerm });
    else if (known.digest !== digest || known.previousTerm !== previousTerm) {
      this.fail('Log Matching', `node ${raftId} has another entry ${entry.index} of term ${entry.term} than others`);
    }
  }

  /** A node never overwrites a committed entry. */
  private checkNotReplaced(raftId: number, entry: Entry): void {
    const known = this.committed[entry.index];
    if (known !== undefined && known.term < entry.term && known.inTerm <= entry.term) {
      this.fail(
        'committed entries never change',
        `node ${raftId} writes entry ${entry.index} of term ${entry.term} over the committed one of term ${known.term}`,
      );
    }
  }
}

function describe(raftId: number, before: HardState, after: HardState): string {
  return `node ${raftId}: ${JSON.stringify(before)} before, ${JSON.stringify(after)} after`;
}

function digestOf(entry: Entry): string {
  return `${entry.type}:${entry.data.length}:${new Fnv32().bytes(entry.data).hex()}`;
}
