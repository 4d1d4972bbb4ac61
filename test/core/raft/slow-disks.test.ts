/** Tests elections in which a vote takes longer to become durable than the election timeout. */
import { expect, test } from 'vitest';
import type { PeerMessage } from '../../../src/core/raft/messages.js';
import { ELECTION_TICKS, TestNode } from './test-node.js';

const OPTIONS = { voters: [1, 2, 3], checkQuorum: true, preVote: true, maxTimeoutFactor: 4 };

/** A node that handles neither ticks nor messages while it flushes a vote or entries, as in raft mode. */
class SlowNode extends TestNode {
  readonly inbox: PeerMessage[] = [];
  private unsent: readonly PeerMessage[] = [];
  private blockedTicks = 0;

  /** Runs for one tick, and returns the messages that leave the node. */
  run(flushTicks: number): readonly PeerMessage[] {
    if (this.blockedTicks > 0) this.blockedTicks--;
    else {
      const { term, lastIndex } = this;
      for (const message of this.inbox.splice(0)) this.step(message);
      this.tick();
      this.unsent = this.settle();
      if (this.term !== term || this.lastIndex !== lastIndex) this.blockedTicks = flushTicks;
    }
    return this.blockedTicks === 0 ? this.unsent : [];
  }
}

test.each([1.5, 2.5, 3.5])('two of three nodes elect and keep a leader if a flush takes %d timeouts', (timeouts) => {
  // Only the first node can win, as after it has stepped down with an unreplicated entry.
  const first = new SlowNode(1, { ...OPTIONS, log: [1, 1] });
  const second = new SlowNode(2, { ...OPTIONS, log: [1] });
  const run = (ticks: number): void => {
    for (let i = 0; i < ticks; i++) {
      second.inbox.push(...first.run(timeouts * ELECTION_TICKS).filter(({ to }) => to === second.id));
      first.inbox.push(...second.run(timeouts * ELECTION_TICKS).filter(({ to }) => to === first.id));
    }
  };
  run(30 * ELECTION_TICKS);
  const { term } = first;
  for (const text of ['a', 'b', 'c']) {
    first.propose(text);
    run(10 * ELECTION_TICKS);
  }
  expect(first.appliedText).toEqual(['a', 'b', 'c']);
  expect(first.term).toBe(term);
});

test('a late vote that the election did not need leaves the timeout unchanged', () => {
  const leader = new TestNode(1, { ...OPTIONS, checkQuorum: false }).becomeLeader();
  leader.tick(3 * ELECTION_TICKS);
  leader.receive({ type: 'vote-response', from: 3, term: leader.term, rejected: false });
  expect(leader.raw.timeoutFactor).toBe(1);
});
