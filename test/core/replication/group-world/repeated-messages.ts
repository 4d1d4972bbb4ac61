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

const DELIVERED_KEPT = 400;

export class RepeatedMessages {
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
    if (this.delivered.length < DELIVERED_KEPT) this.delivered.push(delivered);
    else this.delivered[this.prng.below(DELIVERED_KEPT)] = delivered;
  }

  /** Redelivers a message, and returns the receiver, whose effects must be executed. */
  deliverAgain(nowMs: number): GroupNode | undefined {
    if (this.delivered.length === 0) return undefined;
    const tempting = this.delivered.filter((delivered) => this.isTempting(delivered));
    const { from, to, message } = this.prng.pick(tempting.length > 0 ? tempting : this.delivered);
    const receiver = this.nodes.living(to);
    // A message that breaks a learner's stream aborts its attempt, and would keep it from ever completing.
    if (this.nodes.living(from) === undefined || receiver === undefined || message.joinIndex > 0) return undefined;
    receiver.replica?.onMessage(from, structuredClone(message), nowMs);
    return receiver;
  }

  /**
   * Selects messages of an earlier epoch about entries that the receiver has not committed. They must have no effect.
   */
  private isTempting({ to, message }: Delivered): boolean {
    if (message.joinIndex > 0) return false;
    const replica = this.nodes.living(to)?.replica;
    if (replica === undefined || message.epoch >= replica.epoch) return false;
    if (message.type === 'append') {
      const applied = replica.state(message.position)?.appliedIndex ?? Infinity;
      return message.prevIndex + message.entries.length > applied;
    }
    const primary = replica.primary(message.position);
    return primary !== undefined && message.index > primary.commitIndex && message.index <= primary.lastIndex;
  }
}
