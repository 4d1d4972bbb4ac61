/**
 * Feeds completed writes back into the core: what is durable, what is applied, and the node's own votes and
 * acknowledgements.
 */
import type { RaftCore } from './core.js';
import { payloadBytes, totalEntryBytes } from './entry-size.js';
import { maybeLeaveJoint } from './leader.js';
import type { PeerMessage, StorageAppendResponse, StorageResponse } from './messages.js';
import { step } from './raft.js';
import { releaseUncommitted } from './replication.js';

export function onStored(core: RaftCore, response: PeerMessage | StorageResponse): void {
  switch (response.type) {
    case 'storage-append-response':
      onAppended(core, response);
      return;
    case 'storage-apply-response': {
      const last = response.entries.at(-1);
      if (!last) return;
      appliedTo(core, last.index, totalEntryBytes(response.entries));
      releaseUncommitted(core, payloadBytes(response.entries));
      return;
    }
    default:
      // The node has sent this to itself, so the checks for peers do not apply. A change of term voids it.
      step(core, response);
  }
}

/**
 * Handles a completed append. If the term has changed since the write, entries handed out later may be replacing the
 * written ones, and this response would mark them stable although the store does not have them yet. It is therefore
 * ignored. The write of the new term's hard state, which is then in progress, produces another response for everything
 * unstable.
 */
function onAppended(core: RaftCore, response: StorageAppendResponse): void {
  const { last, snapshot } = response;
  if (last && response.term === core.term) core.log.unstable.stableTo(last.index, last.term);
  // A snapshot is committed state; it is valid in every term.
  if (!snapshot) return;
  core.log.unstable.stableSnapshotTo(snapshot.metadata.index);
  appliedTo(core, snapshot.metadata.index, 0);
}

function appliedTo(core: RaftCore, index: number, bytes: number): void {
  core.log.appliedTo(Math.max(index, core.log.applied), bytes);
  maybeLeaveJoint(core);
}
