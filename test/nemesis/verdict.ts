/** Defines the possible outcomes of a run. */

export type Verdict =
  | { readonly type: 'passed' }
  /** A safety violation: a history that is not linearizable, a lost acknowledged value, or an announced data loss. */
  | { readonly type: 'violation'; readonly details: string }
  /** A liveness violation: something did not happen within its bound. */
  | { readonly type: 'stuck'; readonly details: string }
  /** A node has exited by itself or contained an internal error, or this program failed. */
  | { readonly type: 'defect'; readonly details: string };

/** The error that ends a run with a verdict. */
export class VerdictError extends Error {
  override readonly name = 'Finding';
  readonly verdict: Verdict;

  constructor(type: 'violation' | 'stuck' | 'defect', details: string) {
    super(details);
    this.verdict = { type, details };
  }
}

/** Converts the error that ended a run to a verdict. */
export function verdictOf(error: unknown): Verdict {
  if (error instanceof VerdictError) return error.verdict;
  return { type: 'defect', details: error instanceof Error ? (error.stack ?? error.message) : String(error) };
}
