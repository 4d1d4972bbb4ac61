/** The checker's model of a list that is pushed at one end and popped at the other. */
import type { Model } from '../../checker/model.js';

export type QueueInput = { readonly type: 'push'; readonly element: string } | { readonly type: 'pop' };

/** The new length for a push, or the element for a pop. */
export type QueueResult = number | string | null;

const inputKey = (input: QueueInput): string => (input.type === 'push' ? `push ${input.element}` : 'pop');
const stateKey = (state: readonly string[]): string => state.join(' ');

export const queueModel: Model<readonly string[], QueueInput, QueueResult> = {
  initial: [],
  step(state, input, result) {
    const [reported, after] =
      input.type === 'push' ? [state.length + 1, [...state, input.element]] : [state[0] ?? null, state.slice(1)];
    return result === undefined || result === reported ? [after] : [];
  },
  order: () => undefined,
  equivalence: () => ({ stateKey, inputKey, shorten: (state) => state, covers: () => true }),
  isReadOnly: (_, result) => result === null,
  overwrites: () => false,
  describe: (input, result) => `${inputKey(input)} → ${result === undefined ? '?' : result}`,
  describeState: stateKey,
};
