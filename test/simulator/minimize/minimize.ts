/**
 * Minimizes a failing run while its first violation stays the same. It tries fewer faults (delta debugging: Zeller and
 * Hildebrandt, Simplifying and Isolating Failure-Inducing Input, 2002), fewer nodes, clients, operations and keys, and
 * an earlier end. An omission shifts all subsequent random numbers, so each attempt is made with a few salts.
 */
import type { Verdict } from '../cluster.js';
import type { RunReport } from '../run.js';
import type { Parameters } from '../scenario/parameters.js';
import { applyReduction, NOTHING, type Reduction } from './reduction.js';

const SALTS = 3;

export interface MinimizeDeps {
  readonly parameters: Parameters;
  /** Runs the seed with other parameters. */
  run(parameters: Parameters): Promise<RunReport>;
  /** Called when a shorter run has been found, with the number of runs so far. */
  onProgress(parameters: Parameters, runs: number): void;
  /** The maximum number of runs. */
  readonly maxRuns: number;
}

export interface Minimized {
  readonly reduction: Reduction;
  readonly report: RunReport;
  readonly runs: number;
}

/** Returns the violation, without the details that vary between runs. */
function nameOf(verdict: Verdict): string {
  switch (verdict.type) {
    case 'passed':
    case 'stuck':
      return verdict.type;
    case 'violation':
      return verdict.invariant;
    case 'defect':
      return `${verdict.type} ${(verdict.details.split('\n')[0] ?? '').replace(/\d+/g, '#')}`;
  }
}

/** @param failed The report of the full run. */
export async function minimize(failed: RunReport, deps: MinimizeDeps): Promise<Minimized> {
  const search = new Search(failed, deps);
  await search.shorten();
  return search.found;
}

class Search {
  private readonly deps: MinimizeDeps;
  private readonly wanted: string;
  private reduction = NOTHING;
  private report: RunReport;
  private runs = 0;

  constructor(failed: RunReport, deps: MinimizeDeps) {
    this.deps = deps;
    this.report = failed;
    this.wanted = nameOf(failed.verdict);
  }

  get found(): Minimized {
    return { reduction: this.reduction, report: this.report, runs: this.runs };
  }

  /** Repeats until a whole round makes no progress. */
  async shorten(): Promise<void> {
    for (let before: Reduction | undefined; before !== this.reduction && !this.isExhausted;) {
      before = this.reduction;
      await this.endEarlier();
      await this.dropWorkloads();
      await this.restoreThresholds();
      await this.dropFaults();
      await this.lower('nodes', this.present.nodes);
      await this.lower('clients', this.present.workload.clients);
      await this.lower('operations', Math.min(this.present.workload.maxOperations, this.report.operations));
      await this.lower('keys', this.present.workload.keys);
      if (this.reduction.quietNetwork !== true) await this.attempt({ quietNetwork: true });
    }
  }

  private get present(): Parameters {
    return applyReduction(this.deps.parameters, this.reduction);
  }

  private get isExhausted(): boolean {
    return this.runs >= this.deps.maxRuns;
  }

  private async attempt(change: Partial<Reduction>): Promise<boolean> {
    for (let salt = 0; salt < SALTS && !this.isExhausted; salt++) {
      const reduction = { ...this.reduction, ...change, salt };
      this.runs++;
      const report = await this.deps.run(applyReduction(this.deps.parameters, reduction));
      if (nameOf(report.verdict) !== this.wanted) continue;
      this.reduction = reduction;
      this.report = report;
      this.deps.onProgress(this.present, this.runs);
      return true;
    }
    return false;
  }

  private async endEarlier(): Promise<void> {
    const { verdict } = this.report;
    const failedAtMs = verdict.type === 'passed' ? Infinity : Math.ceil(verdict.atMs);
    if (failedAtMs < this.present.safetyMs) await this.attempt({ endMs: failedAtMs });
    for (let part = 2; part <= 8 && !this.isExhausted; part *= 2) {
      const { safetyMs } = this.present;
      await this.attempt({ endMs: Math.floor(safetyMs - safetyMs / part) });
    }
  }

  private async dropWorkloads(): Promise<void> {
    for (const name of this.present.workload.names)
      await this.attempt({ workloads: this.present.workload.names.filter((other) => other !== name) });
  }

  /** Restores ever smaller parts of the lowered thresholds. */
  private async restoreThresholds(): Promise<void> {
    const lowered = (): readonly string[] => Object.keys(this.present.thresholds ?? {});
    for (let size = lowered().length; size > 0; size >>= 1) {
      for (let from = 0; from < lowered().length && !this.isExhausted;) {
        if (!(await this.attempt({ thresholds: lowered().toSpliced(from, size) }))) from += size;
      }
    }
  }

  /** Leaves out ever smaller parts of the schedule. */
  private async dropFaults(): Promise<void> {
    let kept = this.reduction.schedule ?? this.deps.parameters.schedule.map((_, index) => index);
    const { safetyMs } = this.present;
    const due = kept.filter((index) => (this.deps.parameters.schedule[index]?.atMs ?? Infinity) <= safetyMs);
    if (due.length < kept.length && (await this.attempt({ schedule: due }))) kept = due;
    for (let parts = 1; kept.length > 0 && !this.isExhausted;) {
      const size = Math.ceil(kept.length / parts);
      let dropped = false;
      for (let from = 0; from < kept.length && !dropped; from += size) {
        const rest = kept.filter((_, i) => i < from || i >= from + size);
        dropped = await this.attempt({ schedule: rest });
        if (dropped) kept = rest;
      }
      if (dropped) parts = Math.max(1, Math.min(parts, kept.length));
      else if (size === 1) return;
      else parts = Math.min(kept.length, parts * 2);
    }
  }

  /**
   * Finds the smallest of 1, 2, 4, ... below `present` that still fails, and then decrements it while the run fails.
   */
  private async lower(what: 'nodes' | 'clients' | 'operations' | 'keys', present: number): Promise<void> {
    let limit = present;
    for (let count = 1; count < limit && !this.isExhausted; count *= 2) {
      if (await this.attempt({ [what]: count })) limit = count;
    }
    while (limit > 1 && !this.isExhausted && (await this.attempt({ [what]: limit - 1 }))) limit--;
  }
}
