/** Describes in one line how a run with an injected bug has failed. */
import type { RunReport } from '../run.js';

/** Returns undefined if the run has passed. */
export function failureIn({ verdict }: RunReport): string | undefined {
  if (verdict.type === 'passed') return undefined;
  return verdict.type === 'violation' ? verdict.invariant : `${verdict.type}: ${verdict.details.split('\n')[0]}`;
}

export function firstLineOf(error: unknown): string {
  return String(error).replace(/\n.*/s, '').slice(0, 120);
}
