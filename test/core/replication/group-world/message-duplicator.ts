/**
 * Redelivers messages, possibly epochs later. Real links never do that, but correctness must not depend on it. A sample
 * of all delivered messages is kept, with preference for those that would do harm if accepted again.
 */
import type { Prng } from '../../../../src/base/prng.js';
import type { GroupMember } from '../../../../src/core/cluster/map/cluster-map.js';
import type { Append, AppendReply, DataMessage } from '../../../../src/core/replication/messages.js';
import type { GroupNode, GroupNodes } from './group-nodes.js';

/** A delivered message, with the incarnations of its sender and receiver. */
interface Delivered {
  readonly from: GroupMember;
  readonly to: GroupMember;
  readonly message: Append | AppendReply;
}

const HISTORY_SIZE = 400;

export class MessageDuplicator {
  private readonly nodes: GroupNodes;
  private readonly prng: Prng;
  private readonly delivered: Delivered[] = [];

  constructor(nodes: GroupNodes, prng: Prng) {
    this.nodes = nodes;
    this.prng = prng;
  }

  onDelivered(from: GroupMember, to: GroupMember, message: DataMessage): void {
    if (message.type !== 'append-reply' && message.type !== 'append') return;
    const delivered = { from, to, message };
    if (this.delivered.length < HISTORY_SIZE) this.delivered.push(delivered);
    else this.delivered[this.prng.below(HISTORY_SIZE)] = delivered;
  }

  /** Redelivers a message, and returns the receiver, whose effects must be executed. */
  redeliver(nowMs: number): GroupNode | undefined {
    if (this.delivered.length === 0) return undefined;
    const plausible = this.delivered.filter((delivered) => this.isPlausible(delivered));
    const { from, to, message } = this.prng.pick(plausible.length > 0 ? plausible : this.delivered);
    const receiver = this.nodes.findLive(to);
    // A message that breaks a learner's stream aborts its attempt, and would keep it from ever completing.
    if (this.nodes.findLive(from) === undefined || receiver === undefined || message.joinIndex > 0) return undefined;
    receiver.replica?.onMessage(from, structuredClone(message), nowMs);
    return receiver;
  }

  /**
   * Selects messages of an earlier epoch about entries that the receiver has not committed. They must have no effect.
   */
  private isPlausible({ to, message }: Delivered): boolean {
    if (message.joinIndex > 0) return false;
    const replica = this.nodes.findLive(to)?.replica;
    if (replica === undefined || message.epoch >= replica.epoch) return false;
    if (message.type === 'append') {
      const applied = replica.state(message.position)?.appliedIndex ?? Infinity;
      return message.prevIndex + message.entries.length > applied;
    }
    const primary = replica.primary(message.position);
    return primary !== undefined && message.index > primary.commitIndex && message.index <= primary.lastIndex;
  }
}
