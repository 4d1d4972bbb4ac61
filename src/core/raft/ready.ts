/** Defines the core's output to its shell: everything to persist, send, apply and answer, in one value. */
import type { PeerMessage, StorageAppend, StorageApply } from './messages.js';
import type { Entry, HardState, Snapshot } from './types.js';

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** State that need not survive a restart. */
export interface SoftState {
  /** The raft id of this term's leader, or 0 if unknown. */
  readonly leader: number;
  readonly role: Role;
}

/** The read named `context` may be answered from a state that has applied `index`. */
export interface ReadState {
  readonly index: number;
  /** The context that was passed to `RawNode.readIndex`. */
  readonly context: Uint8Array;
}

/**
 * Without asynchronous storage writes, the shell does the following in order: it makes `snapshot`, `entries` and
 * `hardState` durable (in one transaction, flushed if `mustSync`), sends `messages`, applies `snapshot` and then
 * `committedEntries`, and calls `RawNode.advance()`. Only messages of type `append` may be sent before the write is
 * durable.
 *
 * With asynchronous storage writes, it sends `messages` immediately and passes `storageAppend` and `storageApply` to
 * their threads. `entries`, `hardState`, `snapshot` and `committedEntries` then only mirror their contents, and
 * `advance` is not called.
 *
 * All arrays and their elements are borrowed and immutable.
 */
export interface Ready {
  /** The soft state, or undefined if it has not changed. */
  readonly softState: SoftState | undefined;
  /** The hard state, or undefined if it has not changed. */
  readonly hardState: HardState | undefined;
  /** The entries to append. They replace stored entries from the first one's index on. */
  readonly entries: readonly Entry[];
  /** A snapshot that replaces the whole log and state. `entries` is then empty or continues after it. */
  readonly snapshot: Snapshot | undefined;
  /** The entries to apply. They may overlap `entries`, which must be made durable first. */
  readonly committedEntries: readonly Entry[];
  readonly messages: readonly PeerMessage[];
  readonly readStates: readonly ReadState[];
  /** Whether the write must be flushed before the messages are sent. A change of only the commit index need not be. */
  readonly mustSync: boolean;
  readonly storageAppend: StorageAppend | undefined;
  readonly storageApply: StorageApply | undefined;
}
