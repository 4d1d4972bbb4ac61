/** How long work reports its progress to whatever shows it. */

/** What a bar's total counts. A bar with a unit shows its rate and the time that remains. */
export type ProgressUnit = 'bytes' | 'keys';

export interface Progress {
  /**
   * @param done The amount completed, in the unit of the total.
   * @param note The text after the bar.
   */
  update(done: number, note: string): void;
  stop(): void;
}

export const SILENT: Progress = { update: () => undefined, stop: () => undefined };
