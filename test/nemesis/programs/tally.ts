/** Tallies the outcomes of the jobs of a soak test. This module is pure. */
import type { Verdict } from '../verdict.js';

/** Jobs by their numbers. */
export interface JobLog {
  readonly acknowledged: readonly number[];
  /** The processed jobs, by worker. */
  readonly processed: readonly (readonly number[])[];
  /** Those that the servers still have at the end. */
  readonly left: readonly number[];
  /** The first job that was added after all servers had recovered from the last kill. */
  readonly firstAfterKills: number;
}

export interface Tally {
  readonly acknowledged: number;
  /** The acknowledged jobs that were neither processed nor are still stored. */
  readonly lost: number;
  /** The jobs that are still stored and were not processed. */
  readonly left: number;
  /** The number of repeated executions. */
  readonly repeated: number;
  /** The workers that processed none of the jobs added after the last kill. */
  readonly stoppedWorkers: number;
}

export function tally({ acknowledged, processed, left, firstAfterKills }: JobLog): Tally {
  const [done, queued] = [new Set(processed.flat()), new Set(left)];
  const missing = acknowledged.filter((number) => !done.has(number));
  const lost = missing.filter((number) => !queued.has(number)).length;
  return {
    acknowledged: acknowledged.length,
    lost,
    left: missing.length - lost,
    repeated: processed.flat().length - done.size,
    stoppedWorkers: processed.filter((own) => own.every((number) => number < firstAfterKills)).length,
  };
}

export function verdictOn({ lost, left, stoppedWorkers }: Tally): Verdict['type'] {
  if (lost > 0) return 'violation';
  return left + stoppedWorkers > 0 ? 'stuck' : 'passed';
}
