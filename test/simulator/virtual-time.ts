/**
 * The single clock and event queue of a simulated world. Everything that happens is an event in this queue. Events at
 * the same instant run in the order in which they were scheduled, so a run depends only on what is scheduled.
 */
import { Heap } from '../oracle/heap.js';

interface Event {
  readonly atMs: number;
  readonly sequence: number;
  task: (() => void) | undefined;
}

export class VirtualTime {
  private readonly queue = new Heap<Event>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.sequence < b.sequence));
  private now = 0;
  private nextSequence = 0;
  private eventCount = 0;

  /** In ms since the beginning of the run. Only `step` moves it. */
  get nowMs(): number {
    return this.now;
  }

  /** Events so far. */
  get events(): number {
    return this.eventCount;
  }

  /** The time of the next event, or Infinity if there is none. */
  get nextMs(): number {
    return this.queue.peek()?.atMs ?? Infinity;
  }

  /** Schedules `task` for `atMs`, or for now if that is past. Returns the function that cancels it. */
  at(atMs: number, task: () => void): () => void {
    const event: Event = { atMs: Math.max(this.now, atMs), sequence: this.nextSequence++, task };
    this.queue.push(event);
    return () => {
      event.task = undefined;
    };
  }

  after(delayMs: number, task: () => void): () => void {
    return this.at(this.now + delayMs, task);
  }

  /** Runs the next event. */
  step(): void {
    const event = this.queue.pop();
    if (event === undefined) return;
    this.now = event.atMs;
    if (event.task === undefined) return;
    this.eventCount++;
    event.task();
  }
}

/**
 * Resolves when all pending promise reactions have run, however long their chain, since Node runs a tick only after the
 * microtask queue is empty. Call it from a promise reaction, as an async loop does.
 */
export function promisesSettled(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}
