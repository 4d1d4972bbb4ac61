/**
 * This module manages this node's clients that are blocked on keys. Each waits in a queue at the key's primary
 * (wait-queues.ts), and tries to pop when it is woken. If the primary changes or the link breaks, it rejoins the queue
 * with its original start time. There is no polling.
 */
import { bytesEqual } from '../../base/bytes.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { leaderOfKey, type Topology, type TopologyUpdates } from '../topology.js';
import { PUSHER, type Ticket, type WaitQueueOwner } from './wait-queues.js';

/** The result of an attempt. `unsure` means that the key could not be queried and nothing was popped. */
export type Finding<Result> = { readonly result: Result } | 'nothing' | 'unsure';

export interface WaitRequest<Result> extends Pick<Ticket, 'kind' | 'sinceMs' | 'reserves'> {
  readonly keys: readonly Uint8Array[];
  /**
   * Tries to pop from a key. It never rejects, and is not called again before it has resolved or after a result.
   * @param isPresent Whether the key's primary has just reported that it exists.
   */
  readonly take: (key: Uint8Array, isPresent: boolean) => Promise<Finding<Result>>;
}

export interface WaitsDeps {
  readonly topology: Pick<TopologyUpdates, 'current' | 'listen'>;
  /**
   * Returns the wait queues at that client address, or undefined while there is no link. The object is the same for as
   * long as the link is open.
   */
  readonly keeperAt: (address: string) => WaitQueueOwner | undefined;
  readonly scheduler: Scheduler;
}

/** The backoff before an unreachable node is retried. */
const PAUSE_MS = 100;
/**
 * After this many backoffs without a queue, the client tries to pop without a wake-up. Requests use other links, which
 * may be working.
 */
const PAUSES_WITHOUT_LINE = 30;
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
  keeper: WaitQueueOwner | undefined;
  isOver: boolean;
}

export class Waits {
  private readonly deps: WaitsDeps;
  private readonly stands = new Map<Wait<unknown>, readonly QueueEntry[]>();
  /** The cached topology, which is slow to build. Undefined after a change. */
  private topology: Topology | undefined;
  private lastId = 0;

  constructor(deps: WaitsDeps) {
    this.deps = deps;
    deps.topology.listen(() => this.onTopology());
  }

  begin<Result>({ keys, kind, sinceMs, reserves, take }: WaitRequest<Result>): Wait<Result> {
    const wait: Wait<Result> = new OneWait(take, () => {
      this.stands.get(wait)?.forEach(leave);
      this.stands.delete(wait);
    });
    const stands = keys.map((key) => this.join(wait, { key, kind, sinceMs, reserves, isBack: false }));
    this.stands.set(wait, stands);
    return wait;
  }

  /**
   * Resolves once the clients blocked on these keys have taken what was pushed to them, or after a timeout.
   * @param own The wait of the client that has pushed, if it is blocked itself.
   */
  async untilServed(keys: readonly Uint8Array[], own?: Wait<unknown>): Promise<void> {
    const { keeperAt, scheduler } = this.deps;
    const ownStands = (own && this.stands.get(own)) ?? [];
    const served = keys
      .filter((key) => !ownStands.some(({ ticket }) => bytesEqual(ticket.key, key)))
      .flatMap(
        (key) =>
          keeperAt(this.leaderOf(key))?.untilTurn({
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
    for (const [wait, stands] of this.stands) {
      const moved = stands.map((entry) => {
        if (entry.address === this.leaderOf(entry.ticket.key)) return entry;
        leave(entry);
        return this.join(wait, { ...entry.ticket, isBack: true });
      });
      this.stands.set(wait, moved);
    }
  }

  private leaderOf(key: Uint8Array): string {
    this.topology ??= this.deps.topology.current;
    return leaderOfKey(this.topology, key);
  }

  private join(wait: Wait<unknown>, wanted: Omit<Ticket, 'id'>): QueueEntry {
    const ticket = { ...wanted, id: ++this.lastId };
    const entry: QueueEntry = { wait, ticket, address: this.leaderOf(ticket.key), keeper: undefined, isOver: false };
    void this.enqueue(entry);
    return entry;
  }

  private async enqueue(entry: QueueEntry): Promise<void> {
    let { ticket } = entry;
    for (let pauses = 0; !entry.isOver;) {
      entry.keeper = this.deps.keeperAt(entry.address);
      const turn = (await entry.keeper?.untilTurn(ticket)) ?? 'left';
      if (turn !== 'left' || ++pauses > PAUSES_WITHOUT_LINE) {
        pauses = 0;
        await this.tryAfterWake(entry, turn === 'present');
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
    if (!isOver) await new Promise<void>((resolve) => this.deps.scheduler.after(PAUSE_MS, resolve));
  }
}

function leave(entry: QueueEntry): void {
  entry.isOver = true;
  entry.keeper?.leave(entry.ticket.id);
}

export interface Wait<Result> {
  readonly outcome: Promise<Result>;
  /** Whether the wait has been stopped, so that nothing more should be popped. */
  readonly isEnding: boolean;
  /** Ends the wait with that result, unless a pop in progress produces another one. */
  stop(result: Result): void;
  /** Tries to pop from the key. Resolves with false if it is unknown whether the key has anything. */
  tryWith(key: Uint8Array, isPresent: boolean): Promise<boolean>;
}

class OneWait<Result> implements Wait<Result> {
  readonly outcome: Promise<Result>;
  private readonly take: WaitRequest<Result>['take'];
  private readonly onOver: () => void;
  private taking: Promise<Finding<Result>> | undefined;
  private ending: { readonly result: Result } | undefined;
  private isOver = false;
  private resolve: (result: Result) => void = () => undefined;

  constructor(take: WaitRequest<Result>['take'], onOver: () => void) {
    this.take = take;
    this.onOver = onOver;
    this.outcome = new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  get isEnding(): boolean {
    return this.ending !== undefined;
  }

  /** Tries one key at a time, so that the client pops from only one. */
  async tryWith(key: Uint8Array, isPresent: boolean): Promise<boolean> {
    while (this.taking !== undefined) await this.taking;
    if (this.isOver) return true;
    this.taking = this.take(key, isPresent);
    const found = await this.taking;
    this.taking = undefined;
    const end = typeof found === 'object' ? found : this.ending;
    if (end !== undefined) this.stop(end.result);
    return found !== 'unsure';
  }

  stop(result: Result): void {
    this.ending = { result };
    if (this.taking !== undefined || this.isOver) return;
    this.isOver = true;
    this.onOver();
    this.resolve(result);
  }
}
