/**
 * Lets a call pause in the middle of an expression. A statement with calls records the value of each subexpression in
 * its frame. A call that pauses unwinds to the statement. When the call has returned, the statement is evaluated again,
 * and each subexpression that had finished yields its recorded value, so no effect is repeated.
 */
import type { Machine } from './machine.js';
import { type Completion, type Outcome, Paused, valuesOf } from './pause.js';
import type { Frame } from './scope.js';
import type { Value, Values } from './values.js';

/** Unwinds from a call to its statement. One instance serves all pauses, because no stack trace is needed. */
class Unwinding extends Error {
  call: { readonly paused: Paused; readonly slot: number } | undefined;
}

const UNWINDING = new Unwinding();

/** Stands for a recorded nil. */
const NIL = Symbol('nil');

export type Invoke = (frame: Frame, callee: Value, args: Values) => Values;

/** Compiles the recording for one statement. */
export class Replay {
  private slots = 0;

  recorded<Result>(evaluate: (frame: Frame) => Result): (frame: Frame) => Result {
    const slot = this.slots++;
    return (frame) => {
      const known = frame.recorded[slot];
      // Only this function writes the slot.
      if (known !== undefined) return (known === NIL ? undefined : known) as Result;
      const result = evaluate(frame);
      frame.recorded[slot] = result ?? NIL;
      return result;
    };
  }

  /**
   * Compiles a call that may pause.
   * @param build Returns the code that evaluates the callee and the arguments, and invokes it.
   */
  call(machine: Machine, name: string, build: (invoke: Invoke) => (frame: Frame) => Values): (frame: Frame) => Values {
    const evaluate = build((frame, callee, args) => {
      if (!frame.mayPause) return machine.call(callee, args, name);
      const outcome = machine.isPauseDue
        ? new Paused(machine.callPausing.bind(machine, callee, args, name))
        : machine.callPausing(callee, args, name);
      if (!(outcome instanceof Paused)) return valuesOf(outcome);
      UNWINDING.call = { paused: outcome, slot };
      throw UNWINDING;
    });
    const slot = this.slots;
    return this.recorded(evaluate);
  }

  /** @param execute Evaluates each of its own expressions at most once, and before any nested statement. */
  statement(execute: (frame: Frame) => Outcome): (frame: Frame) => Outcome {
    const { slots } = this;
    const resume = (frame: Frame, slot: number, completion: Completion): Outcome => {
      frame.recorded[slot] = valuesOf(completion);
      return attempt(frame);
    };
    const attempt = (frame: Frame): Outcome => {
      try {
        return execute(frame);
      } catch (error) {
        const { call } = UNWINDING;
        if (error !== UNWINDING || call === undefined) throw error;
        UNWINDING.call = undefined;
        return call.paused.followedBy(resume.bind(undefined, frame, call.slot));
      }
    };
    return (frame) => {
      frame.recorded = new Array<unknown>(slots);
      return attempt(frame);
    };
  }
}
