/**
 * Runs all background jobs of a thread (docs/internals/overload.md, I142 and I143). Jobs take steps in one short *turn*
 * per event-loop iteration. Without clients, one turn follows another. With clients, the queue rests after each turn,
 * so that the jobs get a share of the time. That share shrinks while the rests end late, which shows that the thread
 * or the machine's cores are contended.
 *
 * Priorities divide the time by start-time fair queueing, and the jobs of one priority take steps in rotation.
 */
import {
  type BackgroundWork,
  type Job,
  JOB_PRIORITIES,
  type JobHandle,
  type JobName,
  type JobPriority,
  type JobReport,
  type JobState,
} from './jobs.js';
import type { WorkQueueDeps } from './work-queue.js';

export const TURN_MS = 3;
/** A turn also ends once it has earned this much rest, so that a small share is not taken in bursts. */
const TURN_REST_MS = 20;
/** A step counts for at least this long, which also bounds a turn on a virtual clock. */
const MIN_STEP_MS = 0.05;
/** A thread is serving for this long after any client work. */
const SERVING_MS = 1_000;
/** A longer rest would follow a pause of the process, and not work. */
export const MAX_REST_MS = 200;
/** Timers cannot measure a shorter rest, so it is added to the next one. */
const MIN_REST_MS = 1;
const MIN_SHARE = 0.03;
const INITIAL_SHARE = 0.1;
const MAX_SHARE = 0.5;
/** A rest that ends this late multiplies the share by SHARE_DECREASE, and any other by SHARE_INCREASE. */
const LATE_MS = 2;
const SHARE_DECREASE = 0.8;
const SHARE_INCREASE = 1.15;

interface PriorityRules {
  readonly weight: number;
  /** Its share of a contended thread, if no other priority has work. */
  readonly minShare: number;
  /** Limits its share even of an idle thread. */
  readonly maxShare?: number;
}

const RULES: Readonly<Record<JobPriority, PriorityRules>> = {
  redundancy: { weight: 8, minShare: MIN_SHARE },
  // These two must keep up with the clients' writes.
  upkeep: { weight: 4, minShare: 1 / 3 },
  bulk: { weight: 1, minShare: 1 / 4 },
  periodic: { weight: 1, minShare: INITIAL_SHARE, maxShare: 0.05 },
};

export interface BackgroundQueueDeps extends WorkQueueDeps {
  after(delayMs: number, task: () => void): () => void;
}

interface Entry {
  readonly job: Job;
  readonly lane: Lane;
  isDone: boolean;
}

/** The jobs of one priority. */
interface Lane extends PriorityRules {
  /** Those that wait for a step, in order. */
  readonly ready: Set<Entry>;
  /** The virtual time at which its next step starts. */
  startMs: number;
  /** The end of the rest that `maxShare` requires. */
  restsUntilMs: number;
}

export class BackgroundQueue implements BackgroundWork {
  /** The total time of the jobs of each name. Read-only for other classes. */
  readonly jobMs = new Map<JobName, number>();
  private readonly deps: BackgroundQueueDeps;
  private readonly lanes = new Map<string, Lane>(
    Object.entries(RULES).map(([priority, rules]) => [
      priority,
      { ...rules, ready: new Set(), startMs: 0, restsUntilMs: -Infinity },
    ]),
  );
  /** The jobs whose last step reported more work. */
  private readonly unfinished = new Set<Entry>();
  private virtualMs = 0;
  private share = INITIAL_SHARE;
  private hasClientWork = false;
  private servesUntilMs = -Infinity;
  private restsUntilMs = -Infinity;
  private phase: 'waiting' | 'scheduled' | 'running' = 'waiting';
  private timer: { readonly dueMs: number; readonly cancel: () => void } | undefined;
  private turnMs = 0;

  constructor(deps: BackgroundQueueDeps) {
    this.deps = deps;
  }

  add(job: Job): JobHandle {
    const entry: Entry = { job, lane: this.lanes.get(JOB_PRIORITIES[job.name])!, isDone: false };
    return {
      wake: () => this.wake(entry),
      charge: (ms) => this.charge(entry, ms, 0),
      chargeElapsed: (ms) => {
        if (this.phase !== 'running') this.charge(entry, ms, ms);
      },
      end: () => {
        this.settle(entry, 'done');
        this.schedule();
      },
    };
  }

  onClientWork(): void {
    this.hasClientWork = true;
  }

  /** The unfinished jobs, by priority. */
  get report(): JobReport[] {
    return Object.entries(JOB_PRIORITIES).flatMap(([name, priority]) => {
      const entries = [...this.unfinished].filter(({ job }) => job.name === name);
      if (entries.length === 0) return [];
      const parts = entries.flatMap(({ job }) => job.progress?.() ?? []);
      const done = parts.reduce((sum, part) => sum + Math.min(part.done, part.total), 0);
      const total = parts.reduce((sum, part) => sum + part.total, 0);
      const state = entries.some((entry) => entry.lane.ready.has(entry)) ? 'busy' : 'throttled';
      return { name, priority, state, progress: total > 0 ? done / total : undefined };
    });
  }

  private wake(entry: Entry): void {
    const { lane } = entry;
    if (entry.isDone || lane.ready.has(entry)) return;
    lane.ready.add(entry);
    this.schedule();
  }

  private settle(entry: Entry, state: JobState): void {
    entry.isDone ||= state === 'done';
    if (entry.isDone || state === 'idle') this.unfinished.delete(entry);
    else this.unfinished.add(entry);
    if (entry.isDone) entry.lane.ready.delete(entry);
    else if (state === 'busy') this.wake(entry);
  }

  /** @param elapsedMs The part of `ms` that has just passed, and so belongs to the period that the rest completes. */
  private charge({ job, lane }: Entry, ms: number, elapsedMs: number): void {
    const nowMs = this.deps.nowMs();
    if (this.hasClientWork) this.servesUntilMs = nowMs + SERVING_MS;
    this.hasClientWork = false;
    const extended = (untilMs: number, share: number): number =>
      Math.min(Math.max(untilMs, nowMs - elapsedMs) + ms / share, nowMs + MAX_REST_MS);
    const share = nowMs < this.servesUntilMs ? Math.max(this.share, lane.minShare) : 1;
    if (share < 1) this.restsUntilMs = extended(this.restsUntilMs, share);
    if (lane.maxShare !== undefined) lane.restsUntilMs = extended(lane.restsUntilMs, lane.maxShare);
    lane.startMs = Math.max(lane.startMs, this.virtualMs) + Math.min(ms / share, MAX_REST_MS) / lane.weight;
    this.turnMs += ms;
    this.jobMs.set(job.name, (this.jobMs.get(job.name) ?? 0) + ms);
  }

  /** A turn that is planned is never postponed, so charges from outside cannot starve the jobs. */
  private schedule(): void {
    if (this.phase !== 'waiting') return;
    let dueMs = Infinity;
    for (const lane of this.lanes.values()) if (lane.ready.size > 0) dueMs = Math.min(dueMs, lane.restsUntilMs);
    dueMs = Math.max(dueMs, this.restsUntilMs);
    if (this.timer !== undefined && this.timer.dueMs <= dueMs && dueMs < Infinity) return;
    this.timer?.cancel();
    this.timer = undefined;
    if (dueMs === Infinity) return;
    const nowMs = this.deps.nowMs();
    if (dueMs - nowMs < MIN_REST_MS) return this.scheduleTurn();
    const restMs = Math.ceil(dueMs - nowMs);
    this.timer = { dueMs, cancel: this.deps.after(restMs, () => this.onRested(nowMs + restMs)) };
  }

  private onRested(dueMs: number): void {
    this.timer = undefined;
    const share = this.deps.nowMs() - dueMs >= LATE_MS ? this.share * SHARE_DECREASE : this.share * SHARE_INCREASE;
    this.share = Math.min(MAX_SHARE, Math.max(MIN_SHARE, share));
    this.scheduleTurn();
  }

  /** Requests that have arrived go first. */
  private scheduleTurn(): void {
    this.phase = 'scheduled';
    this.deps.nextIteration(() => {
      this.phase = 'running';
      this.turnMs = 0;
      this.stepNext();
    });
  }

  private nextLane(nowMs: number): Lane | undefined {
    let next: Lane | undefined;
    for (const lane of this.lanes.values()) {
      // A priority saves up no time while it has no work.
      lane.startMs = Math.max(lane.startMs, this.virtualMs);
      const isReady = lane.ready.size > 0 && lane.restsUntilMs - nowMs < MIN_REST_MS;
      if (isReady && lane.startMs < (next?.startMs ?? Infinity)) next = lane;
    }
    return next;
  }

  private stepNext(): void {
    const startMs = this.deps.nowMs();
    const hasTime = this.turnMs === 0 || (this.turnMs < TURN_MS && this.restsUntilMs - startMs < TURN_REST_MS);
    const [entry] = (hasTime ? this.nextLane(startMs)?.ready : undefined) ?? [];
    if (entry === undefined) {
      this.phase = 'waiting';
      return this.schedule();
    }
    entry.lane.ready.delete(entry);
    this.virtualMs = entry.lane.startMs;
    let state: JobState = 'done';
    try {
      state = entry.job.step();
    } finally {
      this.settle(entry, state);
      this.deps.afterMicrotasks(() => {
        const elapsedMs = this.deps.nowMs() - startMs;
        this.charge(entry, Math.max(MIN_STEP_MS, elapsedMs), elapsedMs);
        this.stepNext();
      });
    }
  }
}
