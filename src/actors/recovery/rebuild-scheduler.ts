/**
 * Limits the concurrent segment rebuilds of a node across all its groups. It allows as many as free memory has buffers
 * for, and always at least one, for which there is a reserve (memory/memory-reserve.ts). Urgent rebuilds never
 * wait for background ones (for learners, for holders that stay down, and for scrubs): each priority has its own
 * permits, and urgent rebuilds go first when memory is short.
 *
 * A background rebuild starts in a step of a job, which is charged for the wait for the other nodes and the codec pool.
 */
import { type JobHandle, type JobState, MAX_REMOTE_MS } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';

/**
 * The maximum number of concurrent rebuilds per priority. A rebuild is a few network hops and little work. The urgent
 * limit matches the number of distinct segments that a batch may have, because in sequence each would wait for the hops
 * of all earlier ones.
 */
const MAX_IN_FLIGHT = { urgent: 16, background: 4 } as const satisfies Record<RebuildPriority, number>;

/** The part of a rebuild's cost that is charged at its start, or one turn would start as many as are allowed. */
const ADVANCE_MS = 1;

/** A rebuild is urgent if a request or memory reclamation is waiting for it. */
export type RebuildPriority = 'urgent' | 'background';

export interface RebuildPermit {
  /** Settles when the work does. */
  readonly done: Promise<void>;
  /** Makes the rebuild urgent. If it has not started, it goes ahead of background rebuilds. */
  readonly prioritize: () => void;
}

interface Waiting {
  priority: RebuildPriority;
  /** Whether another job accounts for it. */
  readonly isPaced: boolean;
  begin(priority: RebuildPriority): void;
  onEnded?(): void;
}

export class RebuildScheduler {
  private readonly memory: Pick<NodeMemory, 'unitBytes' | 'hasSpace'>;
  private readonly nodes: () => number;
  /** The waiting rebuilds in arrival order. */
  private waiting: Waiting[] = [];
  private readonly running = { urgent: 0, background: 0 };
  private readonly scheduler: Scheduler;
  private readonly job: JobHandle;
  /** The job's rebuilds that have started. They overlap, and the time up to `chargedUntilMs` is charged only once. */
  private inFlight = 0;
  private chargedUntilMs = -Infinity;
  private isStopped = false;

  /** @param nodes Returns the number of nodes in the widest group, each of which may contribute a shard to a rebuild. */
  constructor(memory: Pick<NodeMemory, 'unitBytes' | 'hasSpace'>, nodes: () => number, scheduler: Scheduler) {
    this.memory = memory;
    this.nodes = nodes;
    this.scheduler = scheduler;
    this.job = scheduler.background.add({ name: 'rebuild', step: () => this.step() });
  }

  /**
   * @param work Receives the priority that the rebuild had when it started.
   * @param isPaced Whether the caller is a step of another job.
   */
  run(work: (priority: RebuildPriority) => Promise<void>, priority: RebuildPriority, isPaced = false): RebuildPermit {
    const waiting: Waiting = { priority, isPaced, begin: () => undefined };
    const started = new Promise<RebuildPriority>((resolve) => (waiting.begin = resolve));
    const done = this.execute(waiting, started, work);
    this.waiting.push(waiting);
    this.beginNext();
    const prioritize = (): void => {
      waiting.priority = 'urgent';
      this.beginNext();
    };
    return { done, prioritize };
  }

  /** Lets the waiting rebuilds start without steps, so that they fail and their callers resume. */
  stop(): void {
    this.isStopped = true;
    this.job.end();
    this.beginNext();
  }

  private async execute(
    waiting: Waiting,
    started: Promise<RebuildPriority>,
    work: (priority: RebuildPriority) => Promise<void>,
  ): Promise<void> {
    const priority = await started;
    try {
      await work(priority);
    } finally {
      this.running[priority]--;
      waiting.onEnded?.();
      this.beginNext();
    }
  }

  private beginNext(): void {
    for (;;) {
      const next = this.nextOf('urgent') ?? this.nextOf('background');
      if (next === undefined) return;
      if (next.priority === 'background' && !next.isPaced && !this.isStopped) return this.job.wake();
      this.begin(next);
    }
  }

  private step(): JobState {
    const next = this.nextOf('background');
    if (next !== undefined) {
      const startMs = this.scheduler.nowMs();
      this.inFlight++;
      this.job.charge(ADVANCE_MS);
      next.onEnded = () => this.charge(startMs);
      this.begin(next);
      this.beginNext();
    }
    return this.inFlight > 0 ? 'throttled' : 'idle';
  }

  private charge(startMs: number): void {
    const nowMs = this.scheduler.nowMs();
    const waitedMs = Math.min(MAX_REMOTE_MS, nowMs - Math.max(startMs, this.chargedUntilMs));
    this.job.chargeElapsed(Math.max(0, waitedMs - ADVANCE_MS));
    this.chargedUntilMs = nowMs;
    if (--this.inFlight === 0) this.job.wake();
  }

  private begin(next: Waiting): void {
    this.waiting = this.waiting.filter((other) => other !== next);
    this.running[next.priority]++;
    next.begin(next.priority);
  }

  /** Returns the first waiting rebuild that may start now. */
  private nextOf(priority: RebuildPriority): Waiting | undefined {
    const inProgress = this.running.urgent + this.running.background;
    const bytesPerRebuild = this.memory.unitBytes * (this.nodes() + 2);
    // Rebuilds that began in this iteration have not allocated their buffers yet.
    const hasSpace =
      this.running[priority] < MAX_IN_FLIGHT[priority] && this.memory.hasSpace(bytesPerRebuild * (inProgress + 1));
    if (inProgress > 0 && !hasSpace) return undefined;
    return this.waiting.find((other) => other.priority === priority);
  }
}
