/**
 * This module manages this node's clients that are blocked on keys. Each waits in a queue at the key's primary
 * (wait-queues.ts), and tries to pop when it is woken. If the primary changes or the link breaks, it rejoins the queue
 * with its original start time. There is no polling.
 */
import { bytesEqual } from '../../base/bytes.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { WorkSequence } from '../../base/scheduling/work-queue.js';
import { primaryOfKey, type Topology, type TopologyUpdates } from '../topology.js';
import { untilTurn, WAKE_UP } from './shared-reads.js';
import { PUSHER, type Ticket, type WaitQueueOwner } from './wait-queues.js';

/** The result of an attempt. `unsure` means that the key could not be queried and nothing was popped. */
export type AttemptOutcome<Result> = { readonly result: Result } | 'nothing' | 'unsure';

export interface WaitRequest<Result> extends Pick<Ticket, 'kind' | 'sinceMs' | 'reserves'> {
  readonly keys: readonly Uint8Array[];
  /**
   * Tries to pop from a key. It never rejects, and is not called again before it has resolved or after a result.
   * @param isPresent Whether the key's primary has just reported that it exists.
   */
  readonly take: (key: Uint8Array, isPresent: boolean) => Promise<AttemptOutcome<Result>>;
}

export interface WaitsDeps {
  readonly topology: Pick<TopologyUpdates, 'current' | 'listen'>;
  /**
   * Returns the wait queues at that client address, or undefined while there is no link. The object is the same for as
   * long as the link is open.
   */
  readonly queueLinkTo: (address: string) => WaitQueueOwner | undefined;
  readonly scheduler: Scheduler;
}

/** The backoff before an unreachable node is retried. */
const PAUSE_MS = 100;
/**
 * After this many backoffs without a queue, the client tries to pop without a wake-up. Requests use other links, which
 * may be working.
 */
const POLLS_WITHOUT_QUEUE = 30;
/** The longest that a push waits for the clients that it has woken. */
const MAX_PUSH_DELAY_MS = 1_000;
/** The same for the push of a woken BLMOVE. It keeps its wake-up meanwhile, so this ends a cycle of such clients. */
const MAX_MOVE_DELAY_MS = 250;

/**
 * The state of one wait for one of its keys at one node. Any continuation that resumes after it is over does nothing.
 */
interface QueueEntry {
  readonly wait: Wait<unknown>;
  readonly ticket: Ticket;
  readonly address: string;
  owner: WaitQueueOwner | undefined;
  isOver: boolean;
}

export class Waits {
  private readonly deps: WaitsDeps;
  private readonly entriesByWait = new Map<Wait<unknown>, readonly QueueEntry[]>();
  /** The cached topology, which is slow to build. Undefined after a change. */
  private topology: Topology | undefined;
  private lastId = 0;
  private readonly moves: WorkSequence;
  /** The waits that have not been compared with the latest topology, oldest first. */
  private unchecked: Iterator<Wait<unknown>, undefined> | undefined;

  constructor(deps: WaitsDeps) {
    this.deps = deps;
    this.moves = new WorkSequence(deps.scheduler.work, WAKE_UP);
    deps.topology.listen(() => this.onTopology());
  }

  begin<Result>({ keys, kind, sinceMs, reserves, take }: WaitRequest<Result>): Wait<Result> {
    const wait: Wait<Result> = new BlockedWait(take, () => {
      this.entriesByWait.get(wait)?.forEach(leave);
      this.entriesByWait.delete(wait);
    });
    const entriesByWait = keys.map((key) => this.join(wait, { key, kind, sinceMs, reserves, isBack: false }));
    this.entriesByWait.set(wait, entriesByWait);
    return wait;
  }

  /**
   * Resolves once the clients blocked on these keys have taken what was pushed to them, or after a timeout.
   * @param own The wait of the client that has pushed, if it is blocked itself.
   */
  async untilServed(keys: readonly Uint8Array[], own?: Wait<unknown>): Promise<void> {
    const { queueLinkTo, scheduler } = this.deps;
    const ownEntries = (own && this.entriesByWait.get(own)) ?? [];
    const served = keys
      .filter((key) => !ownEntries.some(({ ticket }) => bytesEqual(ticket.key, key)))
      .flatMap(
        (key) =>
          queueLinkTo(this.primaryOf(key))?.untilWoken({
            id: ++this.lastId,
            key,
            kind: PUSHER,
            sinceMs: 0,
            isBack: false,
          }) ?? [],
      );
    await new Promise<void>((resolve) => {
      const cancel = scheduler.after(own === undefined ? MAX_PUSH_DELAY_MS : MAX_MOVE_DELAY_MS, resolve);
      void Promise.all(served).then(cancel).then(resolve);
    });
  }

  private onTopology(): void {
    this.topology = undefined;
    this.unchecked = [...this.entriesByWait.keys()].values();
    if (this.moves.length === 0 && this.entriesByWait.size > 0) this.moves.add(() => this.moveNext());
  }

  private moveNext(): boolean {
    const wait = this.unchecked?.next().value;
    if (wait === undefined) {
      this.unchecked = undefined;
      return false;
    }
    const moved = this.entriesByWait.get(wait)?.map((entry) => {
      if (entry.address === this.primaryOf(entry.ticket.key)) return entry;
      leave(entry);
      return this.join(wait, { ...entry.ticket, isBack: true });
    });
    if (moved !== undefined) this.entriesByWait.set(wait, moved);
    return true;
  }

  private primaryOf(key: Uint8Array): string {
    this.topology ??= this.deps.topology.current;
    return primaryOfKey(this.topology, key);
  }

  private join(wait: Wait<unknown>, wanted: Omit<Ticket, 'id'>): QueueEntry {
    const ticket = { ...wanted, id: ++this.lastId };
    const entry: QueueEntry = { wait, ticket, address: this.primaryOf(ticket.key), owner: undefined, isOver: false };
    void this.enqueue(entry);
    return entry;
  }

  private async enqueue(entry: QueueEntry): Promise<void> {
    const { work } = this.deps.scheduler;
    let { ticket } = entry;
    for (let pauses = 0; !entry.isOver;) {
      entry.owner = this.deps.queueLinkTo(entry.address);
      const reason = (await entry.owner?.untilWoken(ticket)) ?? 'left';
      if (!entry.isOver && !work.hasTime()) await untilTurn(work);
      if (reason !== 'left' || ++pauses > POLLS_WITHOUT_QUEUE) {
        pauses = 0;
        await this.tryAfterWake(entry, reason === 'present');
      } else {
        ticket = { ...ticket, isBack: true };
        await this.pause(entry);
      }
    }
  }

  /**
   * Retries until the result is certain. The client keeps its wake-up meanwhile, because the queue would go idle on its
   * report that there is nothing.
   */
  private async tryAfterWake(entry: QueueEntry, isPresent: boolean): Promise<void> {
    const { wait, ticket } = entry;
    for (let isFirst = true; !entry.isOver && !(await wait.tryWith(ticket.key, isPresent && isFirst)); isFirst = false)
      await this.pause(entry);
  }

  private async pause({ isOver }: QueueEntry): Promise<void> {
    if (isOver) return;
    const { scheduler } = this.deps;
    await new Promise<void>((resolve) => scheduler.after(PAUSE_MS, () => scheduler.work.enqueue(WAKE_UP, resolve)));
  }
}

function leave(entry: QueueEntry): void {
  entry.isOver = true;
  entry.owner?.leave(entry.ticket.id);
}

export interface Wait<Result> {
  readonly outcome: Promise<Result>;
  /** Whether the wait has been stopped, so that nothing more should be popped. */
  readonly isStopping: boolean;
  /** Ends the wait with that result, unless a pop in progress produces another one. */
  stop(result: Result): void;
  /** Tries to pop from the key. Resolves with false if it is unknown whether the key has anything. */
  tryWith(key: Uint8Array, isPresent: boolean): Promise<boolean>;
}

class BlockedWait<Result> implements Wait<Result> {
  readonly outcome: Promise<Result>;
  private readonly take: WaitRequest<Result>['take'];
  private readonly onClose: () => void;
  private pendingPop: Promise<AttemptOutcome<Result>> | undefined;
  private stopOutcome: { readonly result: Result } | undefined;
  private isOver = false;
  private resolve: (result: Result) => void = () => undefined;

  constructor(take: WaitRequest<Result>['take'], onClose: () => void) {
    this.take = take;
    this.onClose = onClose;
    this.outcome = new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  get isStopping(): boolean {
    return this.stopOutcome !== undefined;
  }

  /** Tries one key at a time, so that the client pops from only one. */
  async tryWith(key: Uint8Array, isPresent: boolean): Promise<boolean> {
    while (this.pendingPop !== undefined) await this.pendingPop;
    if (this.isOver) return true;
    this.pendingPop = this.take(key, isPresent);
    const found = await this.pendingPop;
    this.pendingPop = undefined;
    const outcome = typeof found === 'object' ? found : this.stopOutcome;
    if (outcome !== undefined) this.stop(outcome.result);
    return found !== 'unsure';
  }

  stop(result: Result): void {
    this.stopOutcome = { result };
    if (this.pendingPop !== undefined || this.isOver) return;
    this.isOver = true;
    this.onClose();
    this.resolve(result);
  }
}
