/** Defines what a round asks of a process that runs the simulator with switches, and what that process reports. */
import type { SwitchEvent } from './switches.js';

export interface Trial {
  readonly seed: number;
  /** The sites whose mutations are on. */
  readonly sites: readonly number[];
}

export interface TrialResult {
  /** How the run has failed, if it has. */
  readonly failure: string | undefined;
  readonly reached: readonly number[];
  /** In the order in which they first acted. The run would have been the same without the other mutations. */
  readonly acted: readonly number[];
}

/** One line of JSON on the descriptor REPORTS. */
export type Report =
  | { readonly type: SwitchEvent; readonly site: number }
  | { readonly type: 'progress' }
  | { readonly type: 'ended'; readonly failure: string | undefined };

export const REPORTS = 3;
