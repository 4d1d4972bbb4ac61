/**
 * A script that lets others have their turn. It pauses between two rounds of a loop, or in a long command, and each block and call around that hands on what it has left to do.
 * Only calls do so that are a statement, or all that one assigns or returns: what is called from within an expression or by a library runs to its end.
 */
import type { Values } from './values.js';

export const BREAK = Symbol('break');
/** Undefined: what follows is next. Values: those that the function returns. */
export type Ended = undefined | typeof BREAK | Values;
export type Outcome = Ended | Paused;

export class Paused {
  readonly resume: () => Outcome;

  constructor(resume: () => Outcome) {
    this.resume = resume;
  }

  /** The same, with `next` behind its end. */
  followedBy(next: (ended: Ended) => Outcome): Paused {
    return new Paused(() => {
      const outcome = this.resume();
      return outcome instanceof Paused ? outcome.followedBy(next) : next(outcome);
    });
  }
}

/** Of a loop whose body has not simply come to its end, or that is to pause now. @param goOn with its next round */
export function leaveLoop(outcome: Outcome, goOn: () => Outcome): Outcome {
  if (outcome === undefined) return new Paused(goOn);
  if (outcome instanceof Paused)
    return outcome.followedBy((ended) => (ended === undefined ? goOn() : leaveLoop(ended, goOn)));
  return outcome === BREAK ? undefined : outcome;
}
