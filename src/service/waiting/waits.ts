/**
 * This module manages this node's clients that are blocked on keys. Each waits in a queue at the key's primary
 * (wait-queues.ts), and tries to pop when it is woken. If the primary changes or the link breaks, it rejoins the queue
 * with its original start time. There is no polling.
 *
 * Idle workers repeat one command, so a wait that times out leaves its registration to the next equal one (I95).
 */
import { bytesEqual } from '../../base/bytes.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { WorkSequence } from '../../base/scheduling/work-queue.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import { primaryOfKey, type Topology, type TopologyUpdates } from '../topology.js';
import { type AttemptOutcome, type Attempts, BlockedWait, type Wait } from './blocked-wait.js';
import { untilTurn, WAKE_UP } from './shared-reads.js';
import { WaitPool } from './wait-pool.js';
import { PUSHER } from './wait-queues.js';
import type { Ticket, WaitQueueOwner } from '../../protocol/key-signals.js';

export interface WaitRequest<Result> extends Attempts<Result>, Pick<Ticket, 'kind' | 'sinceMs' | 'reserves'> {
  readonly keys: readonly Uint8Array[];
  readonly sharing?: Sharing | undefined;
}

export interface Sharing {
  /** Waits with one name have the same keys, in any order. If one of them finds nothing, so would the others. */
  readonly name: string;
  /** The consumer of a stream, or empty. A registration passes only to a wait of the same member. */
  readonly member: string;
}

/** Tries all keys on behalf of these members. A failure is a result, so only a stopped wait is `unsure`. */
export type Check<Result> = (members: readonly string[]) => Promise<AttemptOutcome<Result>>;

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
/** How long a registration stays without a client. */
const SPARE_MS = 1_000;
/** The time in which a worker repeats its command. */
const RETURN_MS = 20;

/** The queue entries for all keys of a wait. */
interface Registration {
  /** Undefined while the registration is spare. */
  wait: Wait<unknown> | undefined;
  /** When that wait began, or the last one ended. No ticket has a later time. */
  sinceMs: number;
  /** The entries in the order of their keys' bytes, which is the same throughout a pool. */
  entries: readonly QueueEntry[];
  readonly pool: WaitPool<Registration> | undefined;
  readonly member: string;
  cancelExpiry: (() => void) | undefined;
}

/** The entry for one key at one node. Any continuation that resumes after it is over does nothing. */
interface QueueEntry {
  readonly registration: Registration;
  /** The ticket as the queue has it. */
  ticket: Ticket;
  readonly address: string;
  owner: WaitQueueOwner | undefined;
  isOver: boolean;
}

export class Waits {
  private readonly deps: WaitsDeps;
  private readonly registrations = new Set<Registration>();
  private readonly byWait = new Map<Wait<unknown>, Registration>();
  private readonly pools = new Map<string, WaitPool<Registration>>();
  /** The cached topology, which is slow to build. Undefined after a change. */
  private topology: Topology | undefined;
  private lastId = 0;
  private readonly moves: WorkSequence;
  private readonly closings: WorkSequence;
  /** The registrations that have not been compared with the latest topology, oldest first. */
  private unchecked: Iterator<Registration, undefined> | undefined;

  constructor(deps: WaitsDeps) {
    this.deps = deps;
    this.moves = new WorkSequence(deps.scheduler.work, WAKE_UP);
    this.closings = new WorkSequence(deps.scheduler.work, WAKE_UP);
    deps.topology.listen(() => this.onTopology());
  }

  begin<Result>(request: WaitRequest<Result>): Wait<Result> {
    const { keys, kind, sinceMs, reserves, sharing } = request;
    const pool = sharing && (this.pools.get(sharing.name) ?? new WaitPool(sharing.name));
    const member = sharing?.member ?? '';
    const registration: Registration = { wait: undefined, sinceMs, entries: [], pool, member, cancelExpiry: undefined };
    if (pool !== undefined) this.pools.set(pool.name, pool);
    pool?.registrations.add(registration);
    this.registrations.add(registration);
    registration.entries = keys
      .map((key) => this.join(registration, { key, kind, reserves, isBack: false }))
      .sort((one, other) => Buffer.compare(one.ticket.key, other.ticket.key));
    return this.attach(registration, request);
  }

  /** Begins a wait with a spare registration, if there is one. Its client needs no first attempt. */
  tryResume<Result>(request: WaitRequest<Result>): Wait<Result> | undefined {
    const { sharing } = request;
    const spare = sharing && this.pools.get(sharing.name)?.takeSpare(sharing.member);
    return spare && this.attach(spare, request);
  }

  /**
   * Ends a wait with the result for a timeout. One that was resumed first needs a check, which may have another result.
   * @param nowMs The time on the clock of `sinceMs`.
   */
  async timeOut<Result>(wait: Wait<Result>, result: Result, nowMs: number, check: Check<Result>): Promise<void> {
    const registration = this.byWait.get(wait);
    if (registration === undefined) return;
    const isEmpty = async (members: string[]): Promise<boolean> =>
      (await wait.attempt(() => check(members))) === 'nothing';
    await registration.pool?.untilChecked(registration, isEmpty);
    const { work } = this.deps.scheduler;
    if (!work.hasTime()) await untilTurn(work);
    if (wait.isStopping) return;
    registration.sinceMs = nowMs;
    wait.stop(result, true);
  }

  private attach<Result>(registration: Registration, request: WaitRequest<Result>): Wait<Result> {
    const wait: Wait<Result> = new BlockedWait(request, (isTimeout) => {
      const { pool } = registration;
      this.byWait.delete(wait);
      registration.wait = undefined;
      if (!isTimeout || pool === undefined || pool.registrations.size === 1) return this.close(registration);
      pool.addSpare(registration);
      registration.cancelExpiry = this.deps.scheduler.after(SPARE_MS, () => this.closeSpares([registration]));
    });
    registration.cancelExpiry?.();
    registration.wait = wait;
    registration.sinceMs = request.sinceMs;
    this.byWait.set(wait, registration);
    return wait;
  }

  private closeSpares(spares: readonly Registration[]): void {
    for (const spare of spares) {
      this.forget(spare);
      this.closings.add(() => spare.entries.forEach(leave));
    }
  }

  private close(registration: Registration): void {
    this.forget(registration);
    registration.entries.forEach(leave);
  }

  private forget(registration: Registration): void {
    const { pool } = registration;
    if (!this.registrations.delete(registration)) return;
    registration.cancelExpiry?.();
    pool?.remove(registration);
    if (pool?.registrations.size === 0) this.pools.delete(pool.name);
  }

  /**
   * Resolves once the clients blocked on these keys have taken what was pushed to them, or after a timeout.
   * @param own The wait of the client that has pushed, if it is blocked itself.
   */
  async untilServed(keys: readonly Uint8Array[], own?: Wait<unknown>): Promise<void> {
    const { queueLinkTo, scheduler } = this.deps;
    const ownEntries = (own && this.byWait.get(own)?.entries) ?? [];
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
      detach(Promise.all(served).then(cancel), rethrow, resolve);
    });
  }

  private onTopology(): void {
    this.topology = undefined;
    this.unchecked = [...this.registrations].values();
    if (this.moves.length === 0 && this.registrations.size > 0) this.moves.add(() => this.moveNext());
  }

  private moveNext(): boolean {
    const registration = this.unchecked?.next().value;
    if (registration === undefined) {
      this.unchecked = undefined;
      return false;
    }
    if (!this.registrations.has(registration)) return true;
    registration.entries = registration.entries.map((entry) => {
      if (entry.address === this.primaryOf(entry.ticket.key)) return entry;
      leave(entry);
      return this.join(registration, { ...entry.ticket, isBack: true });
    });
    return true;
  }

  private primaryOf(key: Uint8Array): string {
    this.topology ??= this.deps.topology.current;
    return primaryOfKey(this.topology, key);
  }

  private join(registration: Registration, wanted: Omit<Ticket, 'id' | 'sinceMs'>): QueueEntry {
    const ticket = { ...wanted, id: ++this.lastId, sinceMs: registration.sinceMs };
    const entry: QueueEntry = {
      registration,
      ticket,
      address: this.primaryOf(ticket.key),
      owner: undefined,
      isOver: false,
    };
    detach(this.enqueue(entry), rethrow);
    return entry;
  }

  private async enqueue(entry: QueueEntry): Promise<void> {
    const { work } = this.deps.scheduler;
    for (let pauses = 0; !entry.isOver;) {
      entry.owner = this.deps.queueLinkTo(entry.address);
      const reason = (await entry.owner?.untilWoken(entry.ticket)) ?? 'left';
      if (!entry.isOver && !work.hasTime()) await untilTurn(work);
      if (reason !== 'left' || ++pauses > POLLS_WITHOUT_QUEUE) {
        pauses = 0;
        await this.tryAfterWake(entry, reason === 'present');
      } else {
        entry.ticket = { ...entry.ticket, sinceMs: entry.registration.sinceMs, isBack: true };
        await this.pause(entry);
      }
    }
  }

  /**
   * Retries until the result is certain. The client keeps its wake-up meanwhile, because the queue would go idle on its
   * report that there is nothing.
   */
  private async tryAfterWake(entry: QueueEntry, isPresent: boolean): Promise<void> {
    const { registration } = entry;
    for (let isFirst = true; !entry.isOver && !this.tryDecline(entry); isFirst = false) {
      // The check of a consumer group is a write, whose wake-up may arrive just before the workers return.
      if (registration.wait === undefined && entry.ticket.reserves === undefined) await this.pause(entry, RETURN_MS);
      const { wait, pool } = registration;
      if (wait === undefined) {
        this.close(registration);
        return this.closeSpares(pool?.allSpares ?? []);
      }
      if (await wait.tryWith(entry.ticket.key, isPresent && isFirst)) return;
      if (registration.wait === wait) await this.pause(entry);
    }
  }

  /** Declines a wake-up that is due to the position of an earlier wait, and corrects all such positions of the pool. */
  private tryDecline(entry: QueueEntry): boolean {
    const { pool, entries } = entry.registration;
    if (pool === undefined || entry.ticket.kind === '') return false;
    const index = entries.indexOf(entry);
    if (!pool.declinesWakeUp(index, isOutdated(entry), this.deps.scheduler.nowMs())) return false;
    const others = [...pool.registrations]
      .flatMap((registration) => registration.entries[index] ?? [])
      .filter((other) => other !== entry && other.owner === entry.owner && isOutdated(other));
    for (const each of [entry, ...others]) each.ticket = { ...each.ticket, sinceMs: each.registration.sinceMs };
    if (others.length > 0) entry.owner?.reposition(others.map(({ ticket }) => ticket));
    return true;
  }

  private async pause({ isOver }: QueueEntry, ms = PAUSE_MS): Promise<void> {
    if (isOver) return;
    const { scheduler } = this.deps;
    await new Promise<void>((resolve) => scheduler.after(ms, () => scheduler.work.enqueue(WAKE_UP, resolve)));
  }
}

function isOutdated({ ticket, registration }: QueueEntry): boolean {
  return ticket.sinceMs !== registration.sinceMs;
}

function leave(entry: QueueEntry): void {
  entry.isOver = true;
  entry.owner?.leave(entry.ticket.id);
}
