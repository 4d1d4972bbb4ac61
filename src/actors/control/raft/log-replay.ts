/** Reads the snapshot and the log again for a main thread that rebuilds its store (docs/internals/containment.md). */
import { assert } from '../../../base/assert.js';
import { LIMITS } from '../../../base/limits.js';
import { NO_DICTIONARIES } from '../../../core/cluster/dictionaries/dictionaries.js';
import type { RaftLog } from '../../../core/raft/log-store.js';
import type { ReplayRequest } from '../control-options.js';
import type { ControlEvent } from '../events.js';
import { decodeDescription, verdictCountOf } from '../snapshots/snapshot-description.js';

/** @param deliveredIndex The last entry that the main thread has been sent as committed. */
export function replayEvent(log: RaftLog, { ticket, fromIndex }: ReplayRequest, deliveredIndex: number): ControlEvent {
  const snapshot = log.snapshot();
  if (snapshot !== 'unavailable' && snapshot.metadata.index >= Math.max(1, fromIndex)) {
    const { file, dictionaries, members } = decodeDescription(snapshot.data);
    const { index, term } = snapshot.metadata;
    return { type: 'replay-start', ticket, dictionaries, snapshot: { file, index, term, ...verdictCountOf(members) } };
  }
  if (fromIndex === 0) return { type: 'replay-start', ticket, dictionaries: NO_DICTIONARIES, snapshot: undefined };
  const entries = fromIndex > deliveredIndex ? [] : log.entries(fromIndex, deliveredIndex + 1, LIMITS.maxReplayBytes);
  assert(typeof entries !== 'string', 'the log has the committed entries after its snapshot');
  return { type: 'replay', ticket, entries, isLast: fromIndex + entries.length > deliveredIndex };
}
