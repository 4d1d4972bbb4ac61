/** Defines how an executor accounts for its work. */
import type { KeyListener } from '../../core/store/overlay/transaction-overlay.js';

/** Stops a staged program without any effect. A script cannot catch this. */
export class LimitExceeded extends Error {}

/** Accounts for the work of commands. Each function may throw to stop the program. */
export interface Meter extends Pick<KeyListener, 'onWholeRead' | 'onLargeElements'> {
  /** If set, a command that is too large aborts all of them instead of producing an error reply. */
  readonly refusesLarge: boolean;
  readonly isPauseDue?: boolean;
  /** Called with the number of bytes that a command processed, and the approximate number of fields. */
  readonly onBytes: (bytes: number, fields: number) => void;
  /** Called at each pause of a command that runs without time slicing. */
  readonly onPause?: (() => void) | undefined;
  onHeld?(bytes: number): void;
  onCommandEnd?(): void;
}
