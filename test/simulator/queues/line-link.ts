/**
 * Simulates the link over which a node reaches the wait queues of another. It delivers in order, until a process exits
 * or a message is sent across a network partition.
 */
import type { Prng } from '../../../src/base/prng.js';
import type { Ticket, Turn, WaitQueueOwner, WaitQueues } from '../../../src/service/waiting/wait-queues.js';
import type { Party } from '../call.js';
import { Hop } from '../hop.js';
import type { Network } from '../network.js';
import type { VirtualTime } from '../virtual-time.js';

export const MAX_DELAY_MS = 10;
const MAX_NOTICE_MS = 500;

export interface LineLinkDeps {
  readonly time: VirtualTime;
  readonly network: Network;
  readonly from: Party;
  readonly to: Party & { readonly lines: WaitQueues };
  readonly prng: Prng;
}

export class LineLink implements WaitQueueOwner {
  /** Called when the connecting end notices that the link is broken. */
  isOver = false;
  private isBroken = false;
  private readonly deps: LineLinkDeps;
  private readonly keeper: ReturnType<WaitQueues['open']>;
  private readonly there: Hop;
  private readonly back: Hop;
  private readonly asked = new Set<(turn: Turn) => void>();

  constructor(deps: LineLinkDeps) {
    const { time, from, to, prng } = deps;
    this.deps = deps;
    this.keeper = to.lines.open();
    this.there = new Hop({ time, prng, maxDelayMs: MAX_DELAY_MS, from: from.thread, to: to.thread });
    this.back = new Hop({ time, prng, maxDelayMs: MAX_DELAY_MS, from: to.thread, to: from.thread });
    for (const { thread } of [from, to]) thread.whenEnded(() => this.break());
  }

  untilTurn(ticket: Ticket): Promise<Turn> {
    return new Promise((resolve) => {
      this.asked.add(resolve);
      const answer = (turn: Turn): void =>
        this.send(this.back, () => {
          this.asked.delete(resolve);
          resolve(turn);
        });
      this.send(this.there, () => void this.keeper.untilTurn(ticket).then(answer));
    });
  }

  leave(id: number): void {
    this.send(this.there, () => this.keeper.leave(id));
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
    to.thread.after(prng.between(1, MAX_NOTICE_MS), () => this.keeper.close());
    from.thread.after(prng.between(1, MAX_NOTICE_MS), () => {
      this.isOver = true;
      for (const resolve of this.asked) resolve('left');
    });
  }
}
