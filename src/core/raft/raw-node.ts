/**
 * The public interface of one Raft node's core. Messages, ticks and requests go in through the methods, and everything
 * to persist, send, apply or answer comes out of `ready()`. It opens no socket, reads no clock and starts no tasks, and
 * only one thread at a time may use it. Its shape is that of etcd/raft's RawNode.
 *
 *     node.tick() / node.step(message) / node.propose(data)
 *     while (node.hasReady()) { const ready = node.ready(); ...carry it out (see Ready)...; node.advance(); }
 */
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { encodeConfChange, type ConfChange, type ConfChangeV2 } from './conf-change.js';
import { resolveConfig, type RaftConfig } from './config.js';
import { isValidConfiguration } from './configuration.js';
import { RaftCore } from './core.js';
import { maybeCampaign, type CampaignRefusal } from './election.js';
import { onSnapshotSent, onUnreachable } from './leader.js';
import { applyConfChange, switchToConfiguration } from './membership.js';
import { refuseMessage } from './message-guard.js';
import type { PeerMessage, ProposalResult, Refusal, StorageResponse } from './messages.js';
import type { Quorum } from './quorum.js';
import { forgetLeader, propose, readIndex, step, tick, ticksUntilDue, transferLeader } from './raft.js';
import type { Ready } from './ready.js';
import { acceptReady, assembleReady, hasReady, type HandedOut } from './ready-assembly.js';
import { nodeStatus, type NodeStatus } from './status.js';
import { onStored } from './storage-progress.js';
import type { ConfState, Entry } from './types.js';

export class RawNode {
  /** The core, exposed for the invariant checks of tests and the simulator. Shells use the methods. */
  readonly core: RaftCore;
  /** The soft and hard state last handed to the shell. */
  private handedOut: HandedOut;
  /**
   * The messages that `advance` feeds back into the core: the node's own votes and acknowledgements, and storage
   * progress.
   */
  private stepsOnAdvance: readonly (PeerMessage | StorageResponse)[] | undefined;

  /**
   * Starts or restarts from the contents of `config.storage`. A new group is bootstrapped from a storage that holds a
   * snapshot with its founding members.
   */
  constructor(config: RaftConfig) {
    const resolved = resolveConfig(config);
    const core = new RaftCore(resolved);
    const { hardState, confState } = resolved.storage.initialState();
    assert(isValidConfiguration(confState), 'the stored configuration is valid');
    assert(hardState.commit <= core.log.lastIndex(), 'the stored commit index lies within the log');
    assert(resolved.applied <= core.log.lastIndex(), 'the applied index lies within the log');
    // What was applied was committed, even if the commit index itself, which need not be flushed, has been lost.
    core.log.commitTo(Math.max(hardState.commit, resolved.applied));
    core.term = hardState.term;
    core.vote = hardState.vote;
    if (resolved.applied > core.log.applied) core.log.appliedTo(resolved.applied, 0);
    switchToConfiguration(core, confState, core.log.applied);
    core.becomeFollower(core.term, 0);
    this.core = core;
    this.handedOut = { softState: core.softState, hardState: core.hardState };
  }

  /** Advances time by one tick, the unit of heartbeat intervals and election timeouts. */
  tick(): void {
    tick(this.core);
  }

  /**
   * The number of the first tick that does more than advance counters, where 1 is the next tick. A message may change
   * it.
   */
  get ticksUntilDue(): number {
    return ticksUntilDue(this.core);
  }

  /** Processes a message from the network. Returns the reason if it had no effect, which is harmless. */
  step(message: PeerMessage): Refusal | undefined {
    const refusal = refuseMessage(message, this.core.id);
    if (refusal) return refusal;
    switch (message.type) {
      case 'append-response':
      case 'heartbeat-response':
      case 'vote-response':
      case 'pre-vote-response':
      case 'read-index-response':
        if (!this.core.tracker.of(message.from)) return 'unknown-peer';
        break;
      default:
        break;
    }
    return step(this.core, message);
  }

  /**
   * Delivers a response from `storageAppend` or `storageApply` that is addressed to this node, after its write has
   * completed. Used only with asynchronous storage writes.
   */
  stored(response: PeerMessage | StorageResponse): void {
    assert(this.core.config.asyncStorageWrites, 'storage responses belong to asynchronous storage writes');
    assert(response.to === this.core.id, 'storage responses come back to their node');
    onStored(this.core, response);
  }

  /** Proposes appending `data` to the log. The bytes are handed over. */
  propose(data: Uint8Array): ProposalResult {
    return propose(this.core, [{ type: 'normal', data }]);
  }

  /** Starts a campaign for leadership now. Returns the reason if the node does not campaign. */
  campaign(): CampaignRefusal | undefined {
    return maybeCampaign(this.core, this.core.config.preVote ? 'pre-election' : 'election');
  }

  /**
   * Proposes a membership change. Pass {@link LEAVE_JOINT} to leave an explicit joint configuration. When the entry is
   * committed, the shell passes it to {@link applyConfChange}.
   */
  proposeConfChange(change: ConfChangeV2): ProposalResult {
    return propose(this.core, [{ type: 'conf-change-v2', data: encodeConfChange(change) }]);
  }

  /** Like {@link proposeConfChange}, for a single change in the old entry format. */
  proposeSingleConfChange(change: ConfChange, context: Uint8Array = EMPTY_BYTES): ProposalResult {
    const data = encodeConfChange({ transition: 'auto', changes: [change], context });
    return propose(this.core, [{ type: 'conf-change', data }]);
  }

  /**
   * Applies a committed entry of a conf-change type, in log order with the other entries. Returns the configuration now
   * in effect, which must be stored with the next snapshot.
   */
  applyConfChange(entry: Entry): ConfState {
    return applyConfChange(this.core, entry);
  }

  /**
   * Requests a ReadState identified by `context`, whose bytes are handed over. None arrives if the leader changes or a
   * message is lost, so retry after a while with a new context.
   */
  readIndex(context: Uint8Array): Refusal | undefined {
    return readIndex(this.core, { from: this.core.id, context });
  }

  /**
   * Requests a leadership transfer to `transferee`, which has one election timeout to take over. Proposals are dropped
   * until then.
   */
  transferLeader(transferee: number): Refusal | undefined {
    return transferLeader(this.core, transferee);
  }

  /**
   * Makes a follower forget its leader, for example because its connection broke. It is ignored with lease-based reads.
   */
  forgetLeader(): void {
    forgetLeader(this.core);
  }

  /** The last message to `id` was probably lost. */
  reportUnreachable(id: number): void {
    const progress = this.core.role === 'leader' ? this.core.tracker.of(id) : undefined;
    if (progress) onUnreachable(progress);
  }

  /**
   * Reports whether the snapshot data for `id` was transferred. It must eventually be called for every `snapshot`
   * message, because nothing else is sent to `id` until then.
   */
  reportSnapshot(id: number, succeeded: boolean): void {
    const progress = this.core.role === 'leader' ? this.core.tracker.of(id) : undefined;
    if (progress) onSnapshotSent(progress, succeeded);
  }

  hasReady(): boolean {
    return hasReady(this.core, this.handedOut);
  }

  /**
   * Returns the pending work. The shell must carry it out in the order that Ready describes, and then call `advance`.
   */
  ready(): Ready {
    assert(this.stepsOnAdvance === undefined, 'a Ready is advanced before the next one is taken');
    const ready = assembleReady(this.core, this.handedOut);
    const steps = acceptReady(this.core, ready);
    if (!this.core.config.asyncStorageWrites) this.stepsOnAdvance = steps;
    this.handedOut = {
      softState: ready.softState ?? this.handedOut.softState,
      hardState: ready.hardState ?? this.handedOut.hardState,
    };
    return ready;
  }

  /**
   * Reports that the last Ready has been persisted, sent and applied. It is not used with asynchronous storage writes.
   */
  advance(): void {
    assert(this.stepsOnAdvance !== undefined, 'only a Ready that was taken is advanced');
    const steps = this.stepsOnAdvance;
    this.stepsOnAdvance = undefined;
    for (const response of steps) onStored(this.core, response);
  }

  /** The factor by which this node currently stretches its timeouts; see `maxTimeoutFactor`. */
  get timeoutFactor(): number {
    return this.core.timeoutFactorNow;
  }

  /** The current voters. */
  get quorum(): Quorum {
    return this.core.tracker.conf;
  }

  status(): NodeStatus {
    return nodeStatus(this.core);
  }
}
