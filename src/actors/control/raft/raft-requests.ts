/**
 * Submits the main thread's proposals and reads to the Raft core. Outcomes that are not known immediately are reported
 * later by other events.
 */
import { assert } from '../../../base/assert.js';
import type { ControlRequests } from '../control-options.js';
import type { ControlEvent } from '../events.js';
import type { RaftStateMachine } from '../../raft-state-machine.js';
import { encodeReadContext } from './read-context.js';

/**
 * Returns the immediate results: for each proposal its log position or the reason it was dropped, and for reads only
 * the refusals.
 * @param raft Undefined until the node is enrolled.
 */
export function submitToRaft(
  { proposals, reads }: ControlRequests,
  raft: RaftStateMachine | undefined,
  incarnation: number,
): readonly ControlEvent[] {
  const events: ControlEvent[] = [];
  for (const { ticket, data } of proposals) {
    const result = raft?.propose(data) ?? { type: 'dropped', reason: 'no-leader' };
    if (result.type === 'appended') {
      events.push({ type: 'proposed', ticket, index: result.index, term: result.term });
    } else {
      assert(result.type === 'dropped', 'a node that forwards requests itself never lets the core forward a proposal');
      events.push({ type: 'not-proposed', ticket, reason: result.reason });
    }
  }
  for (const ticket of reads) {
    const context = encodeReadContext(incarnation, ticket);
    const refusal = raft === undefined ? 'no-leader' : raft.readIndex(context);
    if (refusal !== undefined) events.push({ type: 'read-refused', ticket, reason: refusal });
  }
  return events;
}
