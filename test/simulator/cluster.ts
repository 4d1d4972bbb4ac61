/** Runs one cluster and its clients from the first start through recovery, and reports any failure. */
import { checkLinearizability, type CheckReport } from '../checker/check.js';
import { kvModel, type KvInput, type KvResult, type KvState } from '../checker/kv-model.js';
import { operationsOf } from '../checker/recorder.js';
import { SimClient } from './client.js';
import { FaultInjector } from './fault-injector.js';
import { recover, type Recovery } from './recovery.js';
import { workloadNamed } from './workloads/catalog.js';
import { WorkloadRun } from './workloads/workload-run.js';
import type { World } from './world.js';

/** How a run ended. `defect`: the program failed. `stuck`: the healed cluster did not recover in time. */
export type Verdict =
  | { readonly type: 'passed' }
  | { readonly type: 'violation'; readonly invariant: string; readonly details: string; readonly atMs: number }
  | { readonly type: 'stuck'; readonly details: string; readonly atMs: number }
  | { readonly type: 'defect'; readonly details: string; readonly atMs: number };

/** The number of steps per key after which the checker gives up. Runs are short. */
const MAX_CHECKER_STEPS = 300_000;

export class SimCluster {
  readonly world: World;
  readonly clients: readonly SimClient[];
  private readonly workloads: readonly WorkloadRun[];
  private readonly injector: FaultInjector;
  private recovery: Recovery | undefined;

  /** @param firstClient The number of its first client. Client numbers must differ between clusters. */
  constructor(world: World, firstClient: number) {
    this.world = world;
    const { clients, names } = world.parameters.workload;
    this.clients = Array.from({ length: clients }, (_, i) => new SimClient(world, firstClient + i));
    world.clients = this.clients;
    this.injector = new FaultInjector(world);
    this.workloads = names.map((name) => new WorkloadRun(world, workloadNamed(name), world.draw.stream(name)));
  }

  start(): void {
    for (const workload of this.workloads) workload.start();
    for (const node of this.world.nodes) node.start();
    for (const client of this.clients) void client.preload();
    this.injector.start();
  }

  /** Heals all faults. The cluster must then recover. */
  heal(): void {
    this.world.healedAtMs = this.world.time.nowMs;
    this.injector.healAll();
    this.recovery = recover(this.world, this.clients, this.workloads);
  }

  /** Whether it has recovered, or its time to recover is up. */
  get isDone(): boolean {
    return this.recovery?.isFinished ?? false;
  }

  /** Whether the run has already failed. */
  get isOver(): boolean {
    const { mode, defect, invariants } = this.world;
    return mode.earlyEndReason !== undefined || defect !== undefined || invariants.violation !== undefined;
  }

  checkHistory(): CheckReport<KvState, KvInput, KvResult> {
    const { history, mode } = this.world;
    const operations = operationsOf(mode.adjustHistory?.(history.events()) ?? history.events());
    return checkLinearizability(kvModel, operations, { maxStepsPerKey: MAX_CHECKER_STEPS });
  }

  /**
   * Returns the worst failure, or undefined if there is none.
   * @param history The result of `checkHistory`.
   */
  problem(history: CheckReport<KvState, KvInput, KvResult>): Verdict | undefined {
    const { invariants, defect, time } = this.world;
    if (invariants.violation !== undefined) return { type: 'violation', ...invariants.violation };
    if (defect !== undefined) {
      const { host, error, atMs } = defect;
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      return { type: 'defect', details: `${host}: ${text}`, atMs };
    }
    if (history.verdict === 'violation') {
      const details = `keys ${history.violations.map(({ key }) => key).join(', ')}`;
      return { type: 'violation', invariant: 'the history is linearizable', details, atMs: time.nowMs };
    }
    const details = this.recovery?.problem;
    return details === undefined ? undefined : { type: 'stuck', details, atMs: time.nowMs };
  }
}
