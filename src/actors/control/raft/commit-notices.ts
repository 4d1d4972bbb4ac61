/**
 * Delays empty Appends to peers. The leader announces each commit to every follower, and each follower persists and
 * acknowledges it, which doubles the messages of a busy cluster. An empty Append therefore waits briefly for one with
 * entries, which carries the same commit index.
 *
 * Raft tolerates late and lost messages. Any other message to the peer flushes the held Append first: a read reply is
 * useless to a follower that does not know the commit index, and other messages may concern an election.
 */
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { AppendMessage, PeerMessage } from '../../../core/raft/messages.js';

/**
 * How long an empty Append is held. With one request in flight, the next entry follows after about one disk flush and
 * two network hops.
 */
const HOLD_MS = 5;

export class CommitNotices {
  private readonly scheduler: Scheduler;
  private readonly send: (messages: readonly PeerMessage[]) => void;
  /** The newest deferred message for each peer. */
  private readonly held = new Map<number, AppendMessage>();
  private cancelTimer: (() => void) | undefined;

  constructor(scheduler: Scheduler, send: (messages: readonly PeerMessage[]) => void) {
    this.scheduler = scheduler;
    this.send = send;
  }

  /** Takes outgoing messages and returns those to send now. */
  take(messages: readonly PeerMessage[]): readonly PeerMessage[] {
    const now: PeerMessage[] = [];
    for (const message of messages) {
      const before = this.held.get(message.to);
      this.held.delete(message.to);
      if (message.type === 'append' && message.entries.length === 0) {
        this.held.set(message.to, message);
        this.cancelTimer ??= this.scheduler.after(HOLD_MS, () => this.release());
        continue;
      }
      if (before !== undefined && message.type !== 'append') now.push(before);
      now.push(message);
    }
    if (this.held.size === 0) this.stop();
    return now;
  }

  /** Discards all held messages. */
  stop(): void {
    this.cancelTimer?.();
    this.cancelTimer = undefined;
    this.held.clear();
  }

  private release(): void {
    this.cancelTimer = undefined;
    const notices = [...this.held.values()];
    this.held.clear();
    if (notices.length > 0) this.send(notices);
  }
}
