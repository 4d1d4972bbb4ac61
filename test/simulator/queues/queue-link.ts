/**
 * Simulates the link over which a node reaches the wait queues of another. It delivers in order, until a process exits
 * or a message is sent across a network partition.
 */
import type { Prng } from '../../../src/base/prng.js';
import type { WaitQueues } from '../../../src/service/waiting/wait-queues.js';
import type { Position, Ticket, WakeReason, WaitQueueOwner } from '../../../src/protocol/key-signals.js';
import type { CallEndpoint } from '../call.js';
import { Hop } from '../hop.js';
import type { Network } from '../network.js';
import type { VirtualTime } from '../virtual-time.js';

export const MAX_DELAY_MS = 10;
const MAX_DETECTION_MS = 500;

export interface QueueLinkDeps {
  readonly time: VirtualTime;
  readonly network: Network;
  readonly from: CallEndpoint;
  readonly to: CallEndpoint & { readonly lines: WaitQueues };
  readonly prng: Prng;
}

export class QueueLink implements WaitQueueOwner {
  /** Called when the connecting end notices that the link is broken. */
  isOver = false;
  private isBroken = false;
  private readonly deps: QueueLinkDeps;
  private readonly owner: ReturnType<WaitQueues['open']>;
  private readonly outbound: Hop;
  private readonly inbound: Hop;
  private readonly pending = new Set<(reason: WakeReason) => void>();

  constructor(deps: QueueLinkDeps) {
    const { time, from, to, prng } = deps;
    this.deps = deps;
    this.owner = to.lines.open();
    this.outbound = new Hop({ time, prng, maxDelayMs: MAX_DELAY_MS, from: from.thread, to: to.thread });
    this.inbound = new Hop({ time, prng, maxDelayMs: MAX_DELAY_MS, from: to.thread, to: from.thread });
    for (const { thread } of [from, to]) thread.onExit(() => this.break());
  }

  untilWoken(ticket: Ticket): Promise<WakeReason> {
    return new Promise((resolve) => {
      this.pending.add(resolve);
      const answer = (reason: WakeReason): void =>
        this.send(this.inbound, () => {
          this.pending.delete(resolve);
          resolve(reason);
        });
      this.send(this.outbound, () => void this.owner.untilWoken(ticket).then(answer));
    });
  }

  reposition(positions: readonly Position[]): void {
    this.send(this.outbound, () => this.owner.reposition(positions));
  }

  leave(id: number): void {
    this.send(this.outbound, () => this.owner.leave(id));
  }

  private send(hop: Hop, task: () => void): void {
    const { network, from, to } = this.deps;
    if (!network.connects(from.host, to.host)) this.break();
    hop.send(() => {
      if (!this.isBroken) task();
    });
  }

  /** Each end notices after its own delay, so a client may be queued twice for a while. */
  private break(): void {
    if (this.isBroken) return;
    this.isBroken = true;
    const { from, to, prng } = this.deps;
    to.thread.after(prng.between(1, MAX_DETECTION_MS), () => this.owner.close());
    from.thread.after(prng.between(1, MAX_DETECTION_MS), () => {
      this.isOver = true;
      for (const resolve of this.pending) resolve('left');
    });
  }
}
