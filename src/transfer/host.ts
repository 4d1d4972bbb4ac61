/** What a transfer needs from the command that runs it. Only the command uses the terminal, or ends the process. */
import type { Progress, ProgressUnit } from '../base/progress-bar.js';

/** Cancels a registration. */
type Cancel = () => void;

export interface TransferHost {
  /** Tells the operator something that is not a failure. */
  readonly note: (text: string) => void;
  /** @param total Undefined if unknown. */
  startProgress(total: number | undefined, unit?: ProgressUnit): Promise<Progress>;
  /** Shows the text if the command ends while this is registered. */
  noteOnExit(text: string): Cancel;
  /** Shows the result of `report` if Ctrl-C ends the command. Only the latest of this and `handleStop` applies. */
  reportOnInterrupt(report: () => string): Cancel;
  /** Calls `tryFinish` on a stop signal. If that refuses, or a second signal comes, the command exits with the report. */
  handleStop(tryFinish: () => boolean, report: () => string): Cancel;
  /** Lets the task undo something in the cluster before a signal ends the command. */
  finishBeforeExit(task: () => Promise<unknown>): Cancel;
}
