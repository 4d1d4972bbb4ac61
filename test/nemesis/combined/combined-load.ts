/**
 * Runs the rounds of `--combined`. Its clients keep their connections from round to round. A violation does not end
 * the run, so that a frequent one does not hide the rare ones.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RoundPlan } from '../round.js';
import { Clients } from './clients.js';
import { failoversByFloods } from './floods.js';
import { Judge } from './judge.js';
import type { OperationDeps } from './operations.js';

/** Reshapes advance only while no node is down. */
const GAP_FACTOR = 3;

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

  constructor(deps: OperationDeps) {
    const { cluster, nemesis, memory, prng } = deps;
    const { timeline } = nemesis;
    this.deps = deps;
    this.judge = new Judge(timeline, performance.timeOrigin);
    this.clients = new Clients({ cluster, timeline, memory, prng: prng.fork() });
    nemesis.flood = (fault) => this.clients.flood(fault);
  }

  /** Sends one flood. Later ones mostly overlap another fault, which would excuse a failover. */
  floodAlone(): Promise<void> {
    const { nemesis, prng } = this.deps;
    return nemesis.inject({ seed: prng.uint32(), kinds: ['flood'], maxGapMs: 1, untilMs: performance.now() + 1_000 });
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
    const { judge } = this;
    await this.clients.stop();
    this.judgeExchanges();
    const figures = [
      `compression saved up to ${Math.round(this.deps.memory.savedBytes / 1024)} KiB at a node`,
      ...judge.describeFigures(),
    ];
    return { correct: judge.correct, figures, violations: [...judge.describeViolations(), ...this.judgeFloods()] };
  }

  private judgeFloods(): string[] {
    const { cluster, nemesis } = this.deps;
    return cluster.nodeIds.flatMap((node) => {
      const log = readFileSync(cluster.processOf(node).logFile, 'utf8');
      const lines = failoversByFloods(log, cluster.shape.mode, nemesis.timeline, performance.timeOrigin);
      return lines.length === 0 ? [] : `${lines.length} like this: failover by a flood alone: ${lines[0]}`;
    });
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
