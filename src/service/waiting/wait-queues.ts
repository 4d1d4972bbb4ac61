/**
 * This module holds the queues in which the blocked clients of all nodes wait for the keys for which this node is
 * primary (docs/internals/blocking.md, I24). A queue hands out wake-ups, not elements: the woken client tries to pop
 * with an ordinary request. No failure here can therefore lose an element or deliver it twice.
 *
 * Invariant: a queue is due for a wake-up, or a client is awake, or a client has found nothing in a wake-up that began
 * after the last change to the key and after the last client joined, or the key is known to be absent.
 *
 * Until its clients have popped, a queue reserves the key, and holds the replies to pushes (I56).
 */
import { copyBytes, toLatin1 } from '../../base/bytes.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { WorkSequence } from '../../base/scheduling/work-queue.js';
import type { KeyState, KeyWatch, KeyWatcher } from '../../core/store/watch/key-watch.js';
import { afterSilence, type Probe } from '../peer-timeout.js';
import { WAKE_UP } from './shared-reads.js';
import type { Ticket, Position, WakeReason, WaitQueueOwner } from '../../protocol/key-signals.js';

/** The kind of a ticket that joins no queue. It is answered once the clients that pop from its key have been served. */
export const PUSHER = 'pusher';

/**
 * The timeout for a wake-up. A node that is silent for longer may be hung, and its consumers are skipped until it
 * sends something.
 */
const WAKE_TIMEOUT_MS = 1_000;
/** The time within which all nodes learn of a failover. */
const FAILOVER_GRACE_MS = 100;

/**
 * Further pushes to a key are answered at once. A queue serves one client at a time, so holding all producers would
 * limit them to that rate, whereas consumers work off a backlog in parallel.
 */
const MAX_HELD_PUSHES = 4;

interface HeldPush {
  /** The numbers of the first wake-up that sees the push, and of the one by which all its waiters have had one. */
  readonly firstWake: number;
  lastWake: number;
  readonly release: () => void;
}

interface QueueEntry {
  readonly queue: WaitQueue;
  sinceMs: number;
  /** When it joined, on this node's monotonic clock. */
  readonly joinedAtMs: number;
  readonly reserves: Ticket['reserves'];
  readonly from: { isLate: boolean; readonly probe: Probe | undefined };
  /** The callback that wakes the client. It is undefined from a wake-up until the client reports the result. */
  wake: ((reason: WakeReason) => void) | undefined;
}

/** The approximate heap sizes of an entry with its pending request, and of a queue without its key. */
const ENTRY_BYTES = 512;
const QUEUE_BYTES = 1_024;

export class WaitQueues {
  /** The approximate memory of all queues. Other classes only read it. */
  bytes = 0;
  private readonly watch: KeyWatch;
  private readonly scheduler: Scheduler;
  /** The queues that several clients may share, by kind and key. None is empty. */
  private readonly shared = new Map<string, WaitQueue>();

  constructor(watch: KeyWatch, scheduler: Scheduler) {
    this.watch = watch;
    this.scheduler = scheduler;
  }

  /** Opens the queues for another node's link, or for this node. `close` removes all waiters that joined through it. */
  open(probe?: Probe): WaitQueueOwner & { close(): void } {
    const entries = new Map<number, QueueEntry>();
    const from = { isLate: false, probe };
    const onActivity = (): void => {
      if (!from.isLate) return;
      from.isLate = false;
      for (const { queue } of entries.values()) if (queue.takes) queue.wakeSoon();
    };
    const leave = (id: number): void => {
      const entry = entries.get(id);
      if (entries.delete(id)) this.bytes -= ENTRY_BYTES;
      entry?.queue.remove(entry);
      onActivity();
    };
    const join = (ticket: Ticket): Promise<WakeReason> =>
      new Promise((wake) => {
        const known = entries.get(ticket.id);
        const { sinceMs, reserves } = ticket;
        const joinedAtMs = this.scheduler.nowMs();
        const entry = known ?? { queue: this.queueFor(ticket), sinceMs, joinedAtMs, reserves, from, wake };
        entry.wake = wake;
        entries.set(ticket.id, entry);
        if (known === undefined) this.bytes += ENTRY_BYTES;
        if (known === undefined) entry.queue.add(entry, ticket.isBack);
        else if (sinceMs !== entry.sinceMs) entry.queue.onDeclined(entry, sinceMs);
        else entry.queue.onFoundNothing(entry);
        onActivity();
      });
    const untilWoken = (ticket: Ticket): Promise<WakeReason> =>
      ticket.kind === PUSHER ? this.untilServed(ticket.key) : join(ticket);
    const reposition = (positions: readonly Position[]): void => {
      for (const { id, sinceMs } of positions) {
        const entry = entries.get(id);
        if (entry !== undefined) entry.sinceMs = sinceMs;
      }
    };
    const close = (): void => {
      // Its consumers are skipped until they have been removed.
      from.isLate = true;
      const removals = new WorkSequence(this.scheduler.work, WAKE_UP);
      for (const entry of entries.values()) removals.add(() => entry.queue.remove(entry));
      this.bytes -= ENTRY_BYTES * entries.size;
      entries.clear();
    };
    return { untilWoken, reposition, leave, close };
  }

  private async untilServed(key: Uint8Array): Promise<WakeReason> {
    for (const kind of ['list', 'zset']) await this.shared.get(queueName(kind, key))?.holdPush();
    return 'left';
  }

  private queueFor({ key, kind }: Ticket): WaitQueue {
    const name = queueName(kind, key);
    const known = this.shared.get(name);
    if (known !== undefined) return known;
    const ownKey = copyBytes(key);
    const bytes = QUEUE_BYTES + 3 * name.length;
    this.bytes += bytes;
    const onAdvanced = (): void => this.watch.onQueueAdvanced(ownKey);
    const queue = new WaitQueue(this.scheduler, kind !== '', onAdvanced, () => {
      unwatch();
      this.bytes -= bytes;
      this.shared.delete(name);
    });
    const unwatch = this.watch.watch(key, queue);
    if (kind !== '') this.shared.set(name, queue);
    return queue;
  }
}

function queueName(kind: string, key: Uint8Array): string {
  return `${kind.length} ${kind}${toLatin1(key)}`;
}

function canBeWoken({ wake, from, queue }: QueueEntry): boolean {
  return wake !== undefined && !(from.isLate && queue.takes);
}

class WaitQueue implements KeyWatcher {
  private readonly scheduler: Scheduler;
  readonly takes: boolean;
  private readonly onAdvanced: () => void;
  private readonly onEmpty: () => void;
  /** The waiters, longest-waiting first. */
  private readonly entries: QueueEntry[] = [];
  /** Whether the key may hold elements that no waiter has tried to take. */
  private isDue = false;
  /** What the last change has left of the key. It also counts as absent once a wake-up has found nothing since. */
  private state: KeyState = 'unknown';
  private isAdvanceScheduled = false;
  /**
   * What the queue waits for before the next wake-up: the woken client's attempt or, if `entry` is undefined, clients
   * that are still rejoining.
   */
  private hold: { readonly entry: QueueEntry | undefined; readonly cancel: () => void } | undefined;
  /** The number of wake-ups so far. */
  private wakeCount = 0;
  private readonly pushes = new Set<HeldPush>();

  constructor(scheduler: Scheduler, takes: boolean, onAdvanced: () => void, onEmpty: () => void) {
    this.scheduler = scheduler;
    this.takes = takes;
    this.onAdvanced = onAdvanced;
    this.onEmpty = onEmpty;
  }

  get consumers(): number {
    return this.takes ? this.entries.length : 0;
  }

  reservedMs(isPushing: boolean): number | undefined {
    if (this.state === 'absent' && !isPushing) return undefined;
    const first = this.entries.find((entry) => entry === this.hold?.entry || canBeWoken(entry));
    return first?.reserves === undefined ? undefined : this.scheduler.nowMs() - first.joinedAtMs;
  }

  onChanged(_key?: Uint8Array, _isAnnounced?: boolean, state: KeyState = 'unknown'): undefined {
    this.state = state;
    this.wakeSoon();
  }

  wakeSoon(): void {
    this.isDue = true;
    if (this.isAdvanceScheduled) return;
    this.isAdvanceScheduled = true;
    this.scheduler.soon(() => {
      this.isAdvanceScheduled = false;
      this.advance();
    });
  }

  add(entry: QueueEntry, isBack: boolean): void {
    const { entries } = this;
    if (isBack && this.takes && entries.length === 0) this.holdFor(undefined, FAILOVER_GRACE_MS);
    entries.splice(entries.findLastIndex(({ sinceMs }) => sinceMs <= entry.sinceMs) + 1, 0, entry);
    // A change since the client's own attempt has woken no waiter.
    this.wakeSoon();
  }

  /** Resolves when the key has been emptied, or each of the present waiters has been woken. */
  holdPush(): Promise<void> | undefined {
    const { wakeCount, entries, pushes } = this;
    if (pushes.size === MAX_HELD_PUSHES) return undefined;
    // A cross-partition transaction may be answered before it changes the key, but has made its state unknown.
    this.wakeSoon();
    return new Promise((release) =>
      pushes.add({ firstWake: wakeCount + 1, lastWake: wakeCount + entries.length, release }),
    );
  }

  onFoundNothing(entry: QueueEntry): void {
    if (this.hold?.entry === entry) {
      this.releaseHold();
      if (!this.isDue) this.state = 'absent';
      this.releasePushes(({ firstWake }) => firstWake <= this.wakeCount);
    }
    this.advance();
  }

  onDeclined(entry: QueueEntry, sinceMs: number): void {
    entry.sinceMs = sinceMs;
    this.entries.sort((one, other) => one.sinceMs - other.sinceMs);
    if (this.hold?.entry !== entry) return this.wakeSoon();
    for (const push of this.pushes) push.lastWake++;
    this.wakeNext();
  }

  remove(entry: QueueEntry): void {
    this.entries.splice(this.entries.indexOf(entry), 1);
    entry.wake?.('left');
    if (this.entries.length === 0) {
      this.releaseHold();
      this.onEmpty();
      this.wakeSoon();
    } else if (this.hold?.entry === entry) this.wakeNext();
  }

  private advance(): void {
    this.maybeWakeWaiter();
    if (this.state === 'absent' && this.hold?.entry?.reserves === 'pop') this.releasePushes(() => true);
    this.onAdvanced();
  }

  private maybeWakeWaiter(): void {
    if (!this.isDue || this.hold !== undefined) return;
    const entry = this.entries.find(canBeWoken);
    // The consumers of a stream are also woken when it is deleted.
    if (entry === undefined || (this.state === 'absent' && entry.reserves !== undefined))
      return this.releasePushes(() => true);
    this.wakeCount++;
    this.isDue = false;
    // No client waits behind one that only reads, so it may take any time.
    if (this.takes) this.holdFor(entry, WAKE_TIMEOUT_MS);
    else this.hold = { entry, cancel: () => undefined };
    entry.wake?.(this.state === 'present' ? 'present' : 'unknown');
    entry.wake = undefined;
  }

  private holdFor(entry: QueueEntry | undefined, ms: number): void {
    const cancel = afterSilence(this.scheduler, ms, entry?.from.probe, () => {
      if (entry !== undefined) entry.from.isLate = true;
      this.wakeNext();
    });
    this.hold = { entry, cancel };
  }

  /** Wakes the next waiter, since no waiter has reported that the key is empty. */
  private wakeNext(): void {
    this.releaseHold();
    this.releasePushes(({ lastWake }) => lastWake <= this.wakeCount);
    this.wakeSoon();
  }

  private releasePushes(isServed: (push: HeldPush) => boolean): void {
    for (const push of this.pushes) if (isServed(push) && this.pushes.delete(push)) push.release();
  }

  private releaseHold(): void {
    this.hold?.cancel();
    this.hold = undefined;
  }
}
