/**
 * Runs the rounds of `--combined`. Its clients keep their connections from round to round. A violation does not end
 * the run, so that a frequent one does not hide the rare ones.
 */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RoundPlan } from '../round.js';
import { Clients } from './clients.js';
import { Judge } from './judge.js';
import type { OperationDeps } from './operations.js';
import { Starvation } from './starvation.js';

/** Reshapes advance only while no node is down. */
const GAP_FACTOR = 3;
/** Both are several times the longest fault. */
const HANG_MS = { usual: 60_000, overloaded: 180_000 } as const;

export interface CombinedReport {
  /** The correct round trips, by kind of client. */
  readonly correct: ReadonlyMap<string, number>;
  readonly figures: readonly string[];
  readonly violations: readonly string[];
}

export class CombinedLoad {
  private readonly deps: OperationDeps;
  private readonly judge: Judge;
  private readonly clients: Clients;
  private readonly starvation: Starvation;

  constructor(deps: OperationDeps, excusesOverload: boolean) {
    const { cluster, nemesis, memory, prng } = deps;
    const { timeline } = nemesis;
    this.deps = deps;
    this.judge = new Judge(timeline, performance.timeOrigin);
    this.starvation = new Starvation(() => cluster.pids.values());
    const starvedMs = (sinceMs: number): number => (excusesOverload ? this.starvation.since(sinceMs) : 0);
    const hangMs = excusesOverload ? HANG_MS.overloaded : HANG_MS.usual;
    this.clients = new Clients({ cluster, timeline, memory, prng: prng.fork(), starvedMs, hangMs });
  }

  /** Returns a line that describes the round. */
  async runRound(plan: RoundPlan, redundancyBoundMs: number): Promise<string> {
    const { cluster, nemesis, memory } = this.deps;
    const ofMode = cluster.shape.mode === 'raft' ? { aimsAtLeader: true } : { maxGapMs: GAP_FACTOR * plan.maxGapMs };
    await nemesis.inject({ ...plan, ...ofMode, untilMs: performance.now() + plan.faultMs });
    await nemesis.untilRecovered(redundancyBoundMs);
    const percent = Math.round(100 * (await memory.measure()));
    const { length } = this.clients.exchanges;
    return `round ${plan.number}: ${length} round trips, ${this.judgeExchanges()} violations; memory ${percent}% full`;
  }

  async stop(): Promise<CombinedReport> {
    const { judge, starvation } = this;
    await this.clients.stop().finally(() => starvation.stop());
    this.judgeExchanges();
    const figures = [
      `compression saved up to ${Math.round(this.deps.memory.savedBytes / 1024)} KiB at a node`,
      `some node waited for a CPU for ${Math.round(starvation.totalMs / 1000)} s`,
      ...judge.describeFigures(),
    ];
    return { correct: judge.correct, figures, violations: judge.describeViolations() };
  }

  /** Runs between faults, because the order of a rolling restart is known only afterwards. Counts the violations. */
  private judgeExchanges(): number {
    const violations = this.clients.exchanges.splice(0).flatMap((exchange) => this.judge.judge(exchange) ?? []);
    const append = (file: string, texts: readonly string[]): void =>
      appendFileSync(join(this.deps.folder, file), texts.map((text) => `${text}\n`).join(''));
    append('violations.log', violations);
    append('stalls.log', this.judge.stalls.splice(0));
    return violations.length;
  }
}
