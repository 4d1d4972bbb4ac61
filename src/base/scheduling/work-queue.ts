/**
 * Schedules all work that clients cause on a thread, under one time budget per event-loop iteration
 * (docs/internals/overload.md, I87). Work runs at once while the budget lasts, and otherwise waits here for a *turn*.
 *
 * Commands get equal shares of the time, by start-time fair queueing (Goyal, Vin and Cheng, SIGCOMM 1996), and the tasks
 * of one command run in FIFO order. A client with more work enqueues itself again, which makes that a round robin.
 */
import { Fifo } from '../fifo.js';

export const BUDGET_MS = 5;
/** A shorter turn would split ordinary pipelines, whose replies are cheaper to write together. */
const MIN_TURN_MS = 0.25;

/** `command` names the work for fairness and for operators. It must come from a fixed set, never from a client's text. */
export interface ClientWork {
  /** Returns whether another piece of work may run now. It reads the clock. The first call of a turn returns true. */
  hasTime(): boolean;
  /** Runs `task` in a later turn, which includes the promise reactions that it causes. */
  enqueue(command: string, task: () => void): void;
  /** Works like `enqueue`, but pending I/O is handled first even if the budget lasts. */
  nextIteration(command: string, task: () => void): void;
}

export interface WorkQueueDeps {
  nowMs(): number;
  nextIteration(task: () => void): void;
  afterMicrotasks(task: () => void): void;
}

interface CommandQueue {
  readonly command: string;
  readonly tasks: Fifo<() => void>;
  /** The virtual time at which its next turn starts. */
  startMs: number;
  /** Whether its last turn took longer than a whole budget. */
  isSlow: boolean;
}

export class WorkQueue implements ClientWork {
  /** The number of tasks that are ready for a turn. This field and the next two are read-only for other classes. */
  length = 0;
  /** The total time during which tasks waited that the budget of an iteration had not covered. */
  saturatedMs = 0;
  /** The total duration of the turns of each command. On a saturated thread, all client work runs in turns. */
  readonly commandMs = new Map<string, number>();
  private readonly deps: WorkQueueDeps;
  private readonly queues = new Map<string, CommandQueue>();
  private yielded: (readonly [command: string, task: () => void])[] = [];
  private virtualMs = 0;
  /** The end of the iteration's budget, and of the current turn within it. */
  private budgetEndMs = -Infinity;
  private turnEndMs = -Infinity;
  private turnStartMs = 0;
  private running: CommandQueue | undefined;
  private isTurnUnused = false;
  private isScheduled = false;
  private queuedSinceMs: number | undefined;

  constructor(deps: WorkQueueDeps) {
    this.deps = deps;
  }

  /** @param nowMs Saves reading the clock. */
  hasTime(nowMs = this.deps.nowMs()): boolean {
    if (this.isTurnUnused) {
      this.isTurnUnused = false;
      return true;
    }
    if (nowMs < this.turnEndMs) return true;
    if (this.isScheduled || this.running !== undefined) return false;
    // A budget may span many short iterations, so a lightly loaded thread does not pay for a callback in each.
    this.turnEndMs = this.budgetEndMs = nowMs + BUDGET_MS;
    this.schedule();
    return true;
  }

  enqueue(command: string, task: () => void): void {
    let queue = this.queues.get(command);
    if (queue === undefined)
      this.queues.set(command, (queue = { command, tasks: new Fifo(), startMs: 0, isSlow: false }));
    queue.startMs = Math.max(queue.startMs, this.virtualMs);
    queue.tasks.push(task);
    this.length++;
    if (this.running === undefined) this.schedule();
  }

  nextIteration(command: string, task: () => void): void {
    this.yielded.push([command, task]);
    this.schedule();
  }

  private schedule(task = this.onIteration): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.deps.nextIteration(task);
  }

  private readonly onIteration = (): void => {
    if (this.yielded.length > 0) for (const [command, task] of this.yielded.splice(0)) this.enqueue(command, task);
    this.isScheduled = false;
    if (this.length === 0 || this.running !== undefined) return;
    this.budgetEndMs = this.deps.nowMs() + BUDGET_MS;
    this.startTurn(this.nextQueue()!, this.budgetEndMs - BUDGET_MS);
  };

  private nextQueue(): CommandQueue | undefined {
    let next: CommandQueue | undefined;
    for (const queue of this.queues.values())
      if (queue.tasks.length > 0 && queue.startMs < (next?.startMs ?? Infinity)) next = queue;
    return next;
  }

  private startTurn(next: CommandQueue, nowMs: number): void {
    this.running = next;
    this.virtualMs = next.startMs;
    this.turnStartMs = nowMs;
    this.turnEndMs = Math.min(this.budgetEndMs, nowMs + Math.max(MIN_TURN_MS, BUDGET_MS / this.length--));
    this.isTurnUnused = true;
    try {
      next.tasks.shift()!();
    } finally {
      this.deps.afterMicrotasks(this.endTurn);
    }
  }

  private readonly endTurn = (): void => {
    const queue = this.running!;
    const nowMs = this.deps.nowMs();
    queue.startMs += nowMs - this.turnStartMs;
    this.commandMs.set(queue.command, (this.commandMs.get(queue.command) ?? 0) + nowMs - this.turnStartMs);
    queue.isSlow = nowMs - this.turnStartMs > BUDGET_MS;
    const next = this.nextQueue();
    if (next?.isSlow === false && nowMs < this.budgetEndMs) return this.startTurn(next, nowMs);
    this.running = undefined;
    this.isTurnUnused = false;
    this.turnEndMs = this.budgetEndMs;
    this.saturatedMs += nowMs - (this.queuedSinceMs ?? nowMs);
    this.queuedSinceMs = this.length > 0 ? nowMs : undefined;
    if (next === undefined) this.queues.clear();
    // Acknowledgements and replies are flushed at the end of an iteration, and must not wait for a slow step.
    else this.schedule(next.isSlow ? () => this.deps.nextIteration(this.onIteration) : undefined);
  };
}

/** The work of one client or peer, which runs in order and has one place in the round robin. */
export class WorkSequence {
  private readonly work: ClientWork;
  private readonly command: string;
  private readonly steps = new Fifo<() => boolean | void>();

  constructor(work: ClientWork, command: string) {
    this.work = work;
    this.command = command;
  }

  get length(): number {
    return this.steps.length;
  }

  /** Runs `step` after all earlier ones, at once if possible, and again for as long as it returns true. */
  add(step: () => boolean | void): void {
    this.steps.push(step);
    if (this.steps.length === 1) this.run();
  }

  private readonly run = (): void => {
    for (let step = this.steps.first; step !== undefined; step = this.steps.first) {
      if (!this.work.hasTime()) return this.work.enqueue(this.command, this.run);
      if (step() !== true) this.steps.shift();
    }
  };
}
