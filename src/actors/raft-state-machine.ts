/**
 * The Raft state machine runs on the control thread and carries out the decisions of the Raft core (raft/). It writes
 * the log, sends messages, and passes on committed entries. Inputs: its public methods. Outputs: RaftEvents.
 *
 * All input of one event-loop iteration is stepped first and carried out together at the end (`pump`), so that one log
 * flush covers all of it. The core runs with asynchronous storage writes: entries are applied on another thread, and in
 * ecc mode the log is written on another thread too (raft/write-behind-log.ts). In raft mode a write is made durable
 * synchronously.
 *
 * Invariant: the `responses` of a StorageAppend are sent only after its write is durable.
 */
import { assert } from '../base/assert.js';
import { DcacheError } from '../base/errors.js';
import type { Logger } from '../base/log.js';
import type { Scheduler } from '../base/scheduling/scheduler.js';
import { decodeConfChange, type ConfChangeV2 } from '../core/raft/conf-change.js';
import type { RaftConfig } from '../core/raft/config.js';
import type { RaftLog } from '../core/raft/log-store.js';
import type {
  PeerMessage,
  ProposalResult,
  Refusal,
  StorageAppend,
  StorageApply,
  StorageApplyResponse,
} from '../core/raft/messages.js';
import { RawNode } from '../core/raft/raw-node.js';
import type { ReadState, Ready, SoftState } from '../core/raft/ready.js';
import type { NodeStatus } from '../core/raft/status.js';
import type { ConfState, Entry, Snapshot } from '../core/raft/types.js';
import { CommitNotices } from './control/raft/commit-notices.js';
import { SpareFollowers } from './control/raft/spare-followers.js';

/** The state machine's outputs, in the order in which they occur. */
export interface RaftEvents {
  /** Sends messages to peers. */
  send(messages: readonly PeerMessage[]): void;
  onSoftState(state: SoftState): void;
  /** Called just before the write becomes durable. */
  beforeAppend(write: StorageAppend): void;
  /** Delivers a committed entry that is not a membership change, in log order with those that are. */
  onEntry(entry: Entry): void;
  /** Delivers all entries of an applied batch, after their `onEntry` and `onMembership` calls. */
  onCommitted(entries: readonly Entry[]): void;
  /** Called when a membership change has taken effect. */
  onMembership(change: ConfChangeV2, confState: ConfState, entry: Entry): void;
  onReadState(state: ReadState): void;
  /** Called when a snapshot from the leader is durable and replaces the entire state. */
  onSnapshot(snapshot: Snapshot): void;
  /** Called when the log cannot be written or lacks required entries. The node must stop. */
  onLogFailure(error: unknown): void;
}

/** The failure of a node whose log has committed entries that the leader lacks. */
export class DivergedLog extends DcacheError {}

export class RaftStateMachine {
  private readonly raw: RawNode;
  private readonly raftId: number;
  private readonly log: RaftLog;
  private readonly scheduler: Scheduler;
  private readonly logger: Logger;
  private readonly listener: RaftEvents;
  /** Undefined if followers are notified of each commit immediately. */
  private readonly notices: CommitNotices | undefined;
  /** Undefined if all followers are sent everything immediately. */
  private readonly spares: SpareFollowers | undefined;
  /** The apply batches in progress, oldest first, each with its last index. */
  private readonly applying: { readonly lastIndex: number; readonly responses: readonly StorageApplyResponse[] }[] = [];
  private pumpScheduled = false;
  /** Set while a write is scheduled. No further Ready is taken until it is durable, so that writes keep their order. */
  private appending = false;
  /**
   * The number of snapshots and membership changes that are waiting to become durable. No further Ready is taken
   * meanwhile.
   */
  private barriers = 0;
  private stopped = false;

  constructor(
    config: Omit<RaftConfig, 'storage' | 'asyncStorageWrites'>,
    parts: {
      log: RaftLog;
      scheduler: Scheduler;
      logger: Logger;
      /** Whether non-urgent messages to followers may be delayed briefly to save messages. */
      holdsCommitNotices: boolean;
      listener: RaftEvents;
    },
  ) {
    this.raftId = config.id;
    this.log = parts.log;
    this.scheduler = parts.scheduler;
    this.logger = parts.logger;
    this.listener = parts.listener;
    const send = (messages: readonly PeerMessage[]): void => this.listener.send(messages);
    if (parts.holdsCommitNotices) {
      const spares = new SpareFollowers({ scheduler: parts.scheduler, quorum: () => this.raw.quorum, send });
      this.spares = spares;
      this.notices = new CommitNotices(parts.scheduler, (notices) => send(spares.take(notices)));
    }
    this.raw = new RawNode({ ...config, storage: parts.log, asyncStorageWrites: true });
  }

  /** Advances Raft's clock by one tick. */
  tick(): void {
    this.after(this.raw.tick());
  }

  /** See RawNode. */
  get ticksUntilDue(): number {
    return this.raw.ticksUntilDue;
  }

  /** Proposes a log entry. The outcome of an appended entry is reported through `onEntry` and `onCommitted`. */
  propose(data: Uint8Array): ProposalResult {
    return this.after(this.raw.propose(data));
  }

  /** Proposes a membership change. The outcome is reported through `onMembership`. */
  proposeMembership(change: ConfChangeV2): ProposalResult {
    return this.after(this.raw.proposeConfChange(change));
  }

  /**
   * Asks the quorum to confirm the current leader. Unless the request is refused immediately, the reply arrives through
   * `onReadState` with the same context.
   */
  readIndex(context: Uint8Array): Refusal | undefined {
    return this.after(this.raw.readIndex(context));
  }

  /** Transfers leadership to that voter. */
  transferLeader(raftId: number): void {
    this.after(this.raw.transferLeader(raftId));
  }

  onUnreachable(raftId: number): void {
    this.after(this.raw.reportUnreachable(raftId));
  }

  /** Reports whether a snapshot has reached this follower. */
  onSnapshotSent(raftId: number, succeeded: boolean): void {
    this.after(this.raw.reportSnapshot(raftId, succeeded));
  }

  /** Returns the status of the Raft core. */
  status(): NodeStatus {
    return this.raw.status();
  }

  /** The factor by which the election timeout is currently stretched. */
  get timeoutFactor(): number {
    return this.raw.timeoutFactor;
  }

  /** Processes messages from peers. */
  step(messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      const refusal = this.raw.step(message);
      if (refusal === undefined) {
        this.spares?.onReceived(message);
        continue;
      }
      this.logger.debug({ from: message.from, type: message.type, refusal }, 'message refused');
      const loss = lossShownBy(message, refusal);
      if (loss === undefined) continue;
      const Failure = refusal === 'contradicts-commit' ? DivergedLog : DcacheError;
      return this.fail(new Failure('DATA_CORRUPT', `data directory ${this.log.location}: ${loss}`));
    }
    this.schedulePump();
  }

  /** The state machine has applied everything up to `index`. */
  onApplied(index: number): void {
    for (let next = this.applying[0]; next !== undefined && next.lastIndex <= index; next = this.applying[0]) {
      this.applying.shift();
      for (const response of next.responses) this.raw.stored(response);
    }
    this.schedulePump();
  }

  stop(): void {
    this.stopped = true;
    this.notices?.stop();
    this.spares?.stop();
  }

  /** Schedules the effects of a message for the end of this event-loop iteration. */
  private after<Result>(result: Result): Result {
    this.schedulePump();
    return result;
  }

  private send(messages: readonly PeerMessage[]): void {
    const due = this.notices?.take(messages) ?? messages;
    if (due.length > 0) this.listener.send(this.spares?.take(due) ?? due);
  }

  private schedulePump(): void {
    if (this.pumpScheduled || this.stopped) return;
    this.pumpScheduled = true;
    this.scheduler.whenBatched(() => {
      this.pumpScheduled = false;
      if (!this.stopped) this.pump();
    });
  }

  private pump(): void {
    while (!this.stopped && !this.appending && this.barriers === 0 && this.raw.hasReady()) {
      const ready = this.log.deferUntilDurable === undefined ? this.raw.ready() : withVotesAfterWrite(this.raw.ready());
      if (ready.softState !== undefined) this.listener.onSoftState(ready.softState);
      if (ready.messages.length > 0) this.send(ready.messages);
      for (const state of ready.readStates) this.listener.onReadState(state);
      const write = ready.storageAppend;
      const replicates = write !== undefined && write.entries.length > 0 && ready.messages.length > 0;
      if (write !== undefined && !replicates && !this.append(write)) return;
      if (ready.storageApply !== undefined && !this.apply(ready.storageApply)) return;
      if (replicates) this.appendLater(write);
    }
  }

  /**
   * A disk write blocks this thread, including the messages sent in this event-loop iteration. Writing after they have
   * left lets the entries reach the peers first, so that all disks work in parallel and a leader's write takes the time
   * of one flush instead of two.
   */
  private appendLater(write: StorageAppend): void {
    this.appending = true;
    this.scheduler.whenBatched(() => {
      this.appending = false;
      if (!this.stopped && this.append(write)) this.pump();
    });
  }

  /** Returns false if the write failed and the node is shutting down. */
  private append(write: StorageAppend): boolean {
    const append = (): void => {
      this.listener.beforeAppend(write);
      this.log.append(write);
    };
    if (!this.write(append)) return false;
    this.whenDurable(() => this.onAppended(write), write.snapshot !== undefined);
    return true;
  }

  private onAppended(write: StorageAppend): void {
    if (write.snapshot !== undefined) this.listener.onSnapshot(write.snapshot);
    const toPeers: PeerMessage[] = [];
    for (const response of write.responses) {
      if (response.type === 'storage-append-response' || response.to === this.raftId) this.raw.stored(response);
      else toPeers.push(response);
    }
    if (toPeers.length > 0) this.send(toPeers);
  }

  /** Returns false if a write failed and the node is shutting down. */
  private apply(work: StorageApply): boolean {
    const change = work.entries.findLast(({ type }) => type !== 'normal');
    if (change === undefined) {
      this.applyEntries(work);
      return true;
    }
    if (!this.write(() => this.log.commitDurably(change.index))) return false;
    this.whenDurable(() => this.applyEntries(work), true);
    return true;
  }

  private applyEntries(work: StorageApply): void {
    const last = work.entries.at(-1);
    assert(last !== undefined, 'an application has entries');
    this.applying.push({ lastIndex: last.index, responses: work.responses });
    for (const entry of work.entries) {
      if (entry.type === 'normal') this.listener.onEntry(entry);
      else this.applyMembership(entry);
    }
    this.listener.onCommitted(work.entries);
  }

  private applyMembership(entry: Entry): void {
    const change = decodeConfChange(entry.data);
    assert(change !== undefined, 'a committed membership change can be read');
    this.listener.onMembership(change, this.raw.applyConfChange(entry), entry);
  }

  /**
   * Runs `task` as soon as all writes so far are durable.
   * @param isBarrier If true, no further Ready is taken until the task has run.
   */
  private whenDurable(task: () => void, isBarrier: boolean): void {
    const barriers = isBarrier ? 1 : 0;
    const isDeferred = this.log.deferUntilDurable?.(() => {
      this.barriers -= barriers;
      if (this.stopped) return;
      task();
      this.schedulePump();
    });
    if (isDeferred === true) this.barriers += barriers;
    else task();
  }

  /** Returns false if the write failed and the node is shutting down. */
  private write(change: () => void): boolean {
    try {
      change();
      return true;
    } catch (error) {
      this.fail(error);
      return false;
    }
  }

  private fail(error: unknown): void {
    this.stopped = true;
    this.listener.onLogFailure(error);
  }
}

/**
 * Holds back vote requests until the new term is durable. With a write-behind log, the node could otherwise win, lead,
 * crash, and win the same term again.
 */
function withVotesAfterWrite(ready: Ready): Ready {
  const { messages, storageAppend: write } = ready;
  const votes = messages.filter(({ type }) => type === 'vote');
  if (votes.length === 0 || write === undefined) return ready;
  const storageAppend = { ...write, responses: [...write.responses, ...votes] };
  return { ...ready, messages: messages.filter(({ type }) => type !== 'vote'), storageAppend };
}

/**
 * Returns a diagnosis and remedy if a refused message shows that a log was rolled back. A node with such a log must not
 * keep voting.
 */
function lossShownBy(message: PeerMessage, refusal: Refusal): string | undefined {
  // A heartbeat names what this node has acknowledged.
  if (refusal === 'beyond-log' && message.type === 'heartbeat') {
    return (
      'entries that this node acknowledged are missing, as after restoring an older copy of the directory; ' +
      'remove the directory so that this node rejoins and resyncs from its peers'
    );
  }
  if (refusal === 'contradicts-commit') {
    return (
      'the other nodes have continued without committed entries, as after restoring older copies of their ' +
      'directories; remove this directory to follow them, and keep a copy if the missing entries matter'
    );
  }
  return undefined;
}
