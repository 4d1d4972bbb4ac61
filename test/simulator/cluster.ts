/** Runs one cluster and its clients from the first start through recovery, and reports any failure. */
import { operationsOf } from '../checker/recorder.js';
import { checkLinearizability, type CheckReport } from '../checker/check.js';
import { kvModel, type KvInput, type KvResult, type KvState } from '../checker/kv-model.js';
import { SimClient } from './client.js';
import { NearReader } from './ecc/near-readers.js';
import { Mishaps } from './mishaps.js';
import { recover, type Recovery } from './recovery.js';
import { UserChanges } from './user-changes.js';
import type { World } from './world.js';

/** How a run ended. `defect`: the program failed. `stuck`: the healed cluster did not recover in time. */
export type Verdict =
  | { readonly type: 'passed' }
  | { readonly type: 'violation'; readonly invariant: string; readonly details: string; readonly atMs: number }
  | { readonly type: 'stuck'; readonly details: string; readonly atMs: number }
  | { readonly type: 'defect'; readonly details: string; readonly atMs: number };

/** Steps on one key after which the checker gives up; a run is short. */
const MAX_CHECKER_STEPS = 300_000;

export class SimCluster {
  readonly world: World;
  readonly clients: readonly SimClient[];
  private readonly nearReaders: readonly NearReader[];
  private readonly mishaps: Mishaps;
  private readonly userChanges: UserChanges;
  private recovery: Recovery | undefined;

  /** @param firstClient the number of the first of its clients, which have to differ from those of other clusters */
  constructor(world: World, firstClient: number) {
    this.world = world;
    const { clients } = world.parameters.workload;
    this.clients = Array.from({ length: clients }, (_, i) => new SimClient(world, firstClient + i));
    this.mishaps = new Mishaps(world);
    this.userChanges = new UserChanges(world);
    const length = world.parameters.ecc === undefined ? 0 : world.parameters.workload.nearReaders;
    this.nearReaders = Array.from({ length }, (_, i) => new NearReader(world, i, world.prng.fork()));
  }

  start(): void {
    for (const node of this.world.nodes) node.start();
    for (const client of [...this.clients, ...this.nearReaders]) client.start();
    this.world.queue.start();
    this.world.transactions.start();
    this.mishaps.start();
    this.userChanges.start();
    this.world.discovery.startFailovers();
  }

  /** Everything works from now on, and the cluster has to recover. */
  heal(): void {
    this.mishaps.healEverything();
    this.userChanges.stop();
    this.world.discovery.stopFailovers();
    for (const reader of this.nearReaders) reader.stop();
    this.recovery = recover(this.world, this.clients);
  }

  /** It has recovered, or has had its time to. */
  get isDone(): boolean {
    return this.recovery?.ended ?? false;
  }

  /** There is no point in going on. */
  get isOver(): boolean {
    const { mode, defect, invariants } = this.world;
    return mode.ended !== undefined || defect !== undefined || invariants.violation !== undefined;
  }

  checkHistory(): CheckReport<KvState, KvInput, KvResult> {
    const { history, mode } = this.world;
    const operations = operationsOf(mode.judged?.(history.events()) ?? history.events());
    return checkLinearizability(kvModel, operations, { maxStepsPerKey: MAX_CHECKER_STEPS });
  }

  /** What was wrong, the worst first; undefined for nothing. @param history what `checkHistory` gave */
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
