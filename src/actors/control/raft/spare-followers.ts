/**
 * Batches messages to followers that the quorum does not currently need. Under sequential requests, a leader would
 * otherwise wake every follower for each request, make each flush its disk, and be woken by each reply. Instead, all
 * followers are sent one entry or read-index request. The first to reply that form a quorum keep getting every message
 * immediately; the others get the next few milliseconds of traffic as one message. Then all are probed again.
 *
 * Invariant: a follower is sent only what the core has produced, and all of it within HOLD_INTERVAL_MS. Consecutive Appends are
 * merged, and only the newest heartbeat is kept. Raft tolerates late and lost messages, so this does not affect safety.
 * If a fast follower fails, requests wait for the end of one batching period.
 */
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { payloadBytes } from '../../../core/raft/entry-size.js';
import type { AppendMessage, PeerMessage } from '../../../core/raft/messages.js';
import { type Quorum, quorumVote } from '../../../core/raft/quorum.js';

export const HOLD_INTERVAL_MS = 10;
/** Held entries of this size are worth a message of their own. */
const MAX_HELD_BYTES = 64 * 1024;

export interface SpareFollowersDeps {
  readonly scheduler: Scheduler;
  readonly quorum: () => Quorum;
  readonly send: (messages: readonly PeerMessage[]) => void;
}

interface Held {
  append: AppendMessage | undefined;
  heartbeat: PeerMessage | undefined;
  bytes: number;
}

export class SpareFollowers {
  private readonly deps: SpareFollowersDeps;
  /** The messages deferred for each spared follower, by raft id. */
  private readonly held = new Map<number, Held>();
  /** Set while followers are being spared. */
  private cancelTimer: (() => void) | undefined;
  /** The newest entry and read request that were sent. */
  private readonly sent = { term: 0, index: 0, readCounter: 0 };
  /**
   * The value of `sent` when the last sparing period ended. Replies to older messages do not show which followers are
   * fast.
   */
  private before = { ...this.sent };
  private readonly fastFollowers = new Set<number>();

  constructor(deps: SpareFollowersDeps) {
    this.deps = deps;
  }

  /** Takes outgoing messages and returns those to send now. */
  take(messages: readonly PeerMessage[]): readonly PeerMessage[] {
    const now: PeerMessage[] = [];
    for (const message of messages) {
      this.note(message);
      const held = this.held.get(message.to);
      if (held !== undefined) {
        if (hold(held, message)) continue;
        // The message answers a read or reports an exception, and must not be delayed.
        this.held.delete(message.to);
        now.push(...messagesOf(held));
      }
      now.push(message);
    }
    return now;
  }

  /** Called after the core has processed this message from a peer. */
  onReceived(message: PeerMessage): void {
    if (this.cancelTimer !== undefined || !this.isFresh(message)) return;
    const { fastFollowers, deps } = this;
    const quorum = deps.quorum();
    fastFollowers.add(message.to).add(message.from);
    if (quorumVote(quorum, (id) => fastFollowers.has(id)) !== 'won') return;
    for (const id of quorum.voters) {
      if (!fastFollowers.has(id)) this.held.set(id, { append: undefined, heartbeat: undefined, bytes: 0 });
    }
    this.cancelTimer = deps.scheduler.after(HOLD_INTERVAL_MS, () => this.endHoldInterval());
  }

  stop(): void {
    this.cancelTimer?.();
    this.held.clear();
  }

  private note(message: PeerMessage): void {
    if (message.type !== 'append' && message.type !== 'heartbeat') return;
    const { sent } = this;
    if (message.term > sent.term) {
      sent.term = message.term;
      sent.index = this.before.index = 0;
    }
    if (message.type === 'append') sent.index = Math.max(sent.index, message.prevIndex + message.entries.length);
    else sent.readCounter = Math.max(sent.readCounter, message.readCounter);
  }

  private isFresh(message: PeerMessage): boolean {
    if (message.type === 'append-response') return !message.rejected && message.index > this.before.index;
    return message.type === 'heartbeat-response' && message.readCounter > this.before.readCounter;
  }

  private endHoldInterval(): void {
    const messages = [...this.held.values()].flatMap(messagesOf);
    this.cancelTimer = undefined;
    this.held.clear();
    this.fastFollowers.clear();
    this.before = { ...this.sent };
    if (messages.length > 0) this.deps.send(messages);
  }
}

/** Adds the message to those held. Returns false if it cannot be delayed, or cannot be merged with them. */
function hold(held: Held, message: PeerMessage): boolean {
  if (message.type === 'heartbeat') {
    held.heartbeat = message;
    return true;
  }
  if (message.type !== 'append') return false;
  held.bytes += payloadBytes(message.entries);
  const { append } = held;
  if (held.bytes > MAX_HELD_BYTES || (append !== undefined && !follows(message, append))) return false;
  const { type, to, from, term, prevIndex, prevTerm } = append ?? message;
  const entries = append?.entries.concat(message.entries) ?? message.entries;
  held.append = { type, to, from, term, prevIndex, prevTerm, entries, commit: message.commit };
  return true;
}

function follows(later: AppendMessage, earlier: AppendMessage): boolean {
  return later.term === earlier.term && later.prevIndex === earlier.prevIndex + earlier.entries.length;
}

function messagesOf({ append, heartbeat }: Held): PeerMessage[] {
  return [append, heartbeat].filter((message) => message !== undefined);
}
