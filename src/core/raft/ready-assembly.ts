/** Assembles a Ready, and updates the core when it is handed out. */
import type { RaftCore } from './core.js';
import type {
  PeerMessage,
  StorageAppend,
  StorageAppendResponse,
  StorageApply,
  StorageApplyResponse,
  StorageResponse,
} from './messages.js';
import type { Ready, SoftState } from './ready.js';
import type { Entry, HardState, Snapshot } from './types.js';

/** The state last handed to the shell. */
export interface HandedOut {
  readonly softState: SoftState;
  readonly hardState: HardState;
}

function softStateChanged(core: RaftCore, { softState }: HandedOut): boolean {
  return core.leader !== softState.leader || core.role !== softState.role;
}

function hardStateChanged(core: RaftCore, { hardState }: HandedOut): boolean {
  return voteChanged(core, hardState) || core.log.committed !== hardState.commit;
}

function voteChanged(core: RaftCore, hardState: HardState): boolean {
  return core.term !== hardState.term || core.vote !== hardState.vote;
}

/** Committed entries may be applied before they are durable locally only if the shell persists and applies in order. */
function mayApplyUnstable(core: RaftCore): boolean {
  return !core.config.asyncStorageWrites;
}

export function hasReady(core: RaftCore, handedOut: HandedOut): boolean {
  return (
    core.messages.length > 0 ||
    core.messagesAfterAppend.length > 0 ||
    core.readStates.length > 0 ||
    core.log.unstable.hasNextEntries ||
    core.log.unstable.nextSnapshot() !== undefined ||
    softStateChanged(core, handedOut) ||
    hardStateChanged(core, handedOut) ||
    core.log.hasNextCommitted(mayApplyUnstable(core))
  );
}

export function assembleReady(core: RaftCore, handedOut: HandedOut): Ready {
  const { log, config } = core;
  const entries = log.unstable.nextEntries();
  const snapshot = log.unstable.nextSnapshot();
  const hardState = hardStateChanged(core, handedOut) ? core.hardState : undefined;
  const committedEntries = log.nextCommitted(mayApplyUnstable(core));
  const isAsync = config.asyncStorageWrites;
  const toOthers = isAsync ? [] : core.messagesAfterAppend.filter((message) => message.to !== core.id);
  return {
    softState: softStateChanged(core, handedOut) ? core.softState : undefined,
    hardState,
    entries,
    snapshot,
    committedEntries,
    messages: [...core.messages, ...toOthers],
    readStates: core.readStates,
    mustSync: entries.length > 0 || voteChanged(core, handedOut.hardState),
    storageAppend: isAsync ? storageAppend(core, entries, hardState, snapshot) : undefined,
    storageApply: isAsync ? storageApply(core, committedEntries) : undefined,
  };
}

function storageAppend(
  core: RaftCore,
  entries: readonly Entry[],
  hardState: HardState | undefined,
  snapshot: Snapshot | undefined,
): StorageAppend | undefined {
  if (entries.length === 0 && !hardState && !snapshot && core.messagesAfterAppend.length === 0) return undefined;
  // The node's own acknowledgements precede the response that releases the unstable entries, whose terms are cheap to
  // look up until then.
  const done = appendResponse(core, snapshot);
  const responses = done ? [...core.messagesAfterAppend, done] : core.messagesAfterAppend;
  return { type: 'storage-append', entries, hardState, snapshot, responses };
}

/**
 * Builds the response to a storage append. One is requested whenever anything is unstable, not only for new entries,
 * because a change of term may have voided an earlier response (storage-progress.ts).
 */
function appendResponse(core: RaftCore, snapshot: Snapshot | undefined): StorageAppendResponse | undefined {
  const last = core.log.unstable.hasEntries ? core.log.lastEntryId() : undefined;
  if (!last && !snapshot) return undefined;
  return { type: 'storage-append-response', to: core.id, term: core.term, last, snapshot };
}

function storageApply(core: RaftCore, entries: readonly Entry[]): StorageApply | undefined {
  if (entries.length === 0) return undefined;
  return { type: 'storage-apply', entries, responses: [applyResponse(core, entries)] };
}

function applyResponse(core: RaftCore, entries: readonly Entry[]): StorageApplyResponse {
  return { type: 'storage-apply-response', to: core.id, entries };
}

/**
 * Records that `ready` is handed to the shell. Returns the messages to feed back into the core once it has been carried
 * out synchronously.
 */
export function acceptReady(core: RaftCore, ready: Ready): readonly (PeerMessage | StorageResponse)[] {
  const steps: (PeerMessage | StorageResponse)[] = core.messagesAfterAppend.filter(({ to }) => to === core.id);
  const appended = appendResponse(core, ready.snapshot);
  if (appended) steps.push(appended);
  if (ready.committedEntries.length > 0) steps.push(applyResponse(core, ready.committedEntries));
  core.messages = [];
  core.messagesAfterAppend = [];
  core.readStates = [];
  core.log.unstable.acceptInProgress();
  core.log.acceptApplying(ready.committedEntries, mayApplyUnstable(core));
  return steps;
}
