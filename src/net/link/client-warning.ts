/** Reports the internal errors of the client library, which has no log of its own. */
import { reasonOf } from '../../base/errors.js';

const INTERVAL_MS = 10_000;
let warnedAtMs = -Infinity;

export function warnOfInternalError(error: unknown): void {
  if (performance.now() - warnedAtMs < INTERVAL_MS) return;
  warnedAtMs = performance.now();
  const detail = (error instanceof Error ? error.stack : undefined) ?? reasonOf(error);
  process.emitWarning('an internal error in the dcache client; please report it', { type: 'DcacheWarning', detail });
}
