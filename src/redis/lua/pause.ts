/**
 * Lets a script yield to other work. It pauses between two loop iterations, before a call (replay.ts) or within a long
 * library function, and each enclosing block and call passes up its continuation. A metamethod, an iterator and a
 * callback of a library function other than `pcall` and `xpcall` run to completion.
 */
import { NOTHING, type Values } from './values.js';

export const BREAK = Symbol('break');
/** How a statement ended. Undefined means that the next statement follows; values are the function's return values. */
export type Completion = undefined | typeof BREAK | Values;
export type Outcome = Completion | Paused;

export const valuesOf = (completion: Completion): Values =>
  completion === undefined || completion === BREAK ? NOTHING : completion;

export class Paused {
  readonly resume: () => Outcome;

  constructor(resume: () => Outcome) {
    this.resume = resume;
  }

  /** Returns a continuation that runs `next` after this one ends. */
  followedBy(next: (completion: Completion) => Outcome): Paused {
    return new Paused(() => {
      const outcome = this.resume();
      return outcome instanceof Paused ? outcome.followedBy(next) : next(outcome);
    });
  }
}

/**
 * Handles a loop whose body did not end normally, or that must pause now.
 * @param proceed Continues with the next iteration.
 */
export function leaveLoop(outcome: Outcome, proceed: () => Outcome): Outcome {
  if (outcome === undefined) return new Paused(proceed);
  if (outcome instanceof Paused)
    return outcome.followedBy((completion) => (completion === undefined ? proceed() : leaveLoop(completion, proceed)));
  return outcome === BREAK ? undefined : outcome;
}
