/** Represents the contents of a Raft log and the writes to it as plain data, which can be sent to another thread. */
import { assert, assertNever } from '../../base/assert.js';
import type { LogExtent } from './log-rules.js';
import type { LogBatch, LogIdentity, RaftLog } from './log-store.js';
import type { ConfState, Entry, Snapshot } from './types.js';

export interface LogContents {
  readonly location: string;
  readonly identity: LogIdentity | undefined;
  readonly extent: LogExtent;
  /** All entries of the extent, by ascending index. */
  readonly entries: readonly Entry[];
}

/** One call of the method of `RaftLog` that has this name. */
export type LogWrite =
  | { readonly type: 'setIdentity'; readonly identity: LogIdentity }
  | { readonly type: 'raiseVersion'; readonly clusterVersion: number }
  | { readonly type: 'bootstrap'; readonly confState: ConfState }
  | { readonly type: 'append'; readonly batch: LogBatch }
  | { readonly type: 'commitDurably'; readonly commit: number }
  | { readonly type: 'recordSnapshot'; readonly snapshot: Snapshot }
  | { readonly type: 'compact'; readonly throughIndex: number };

export function contentsOf(log: RaftLog): LogContents {
  const idOf = (index: number): LogExtent['last'] => {
    const term = log.term(index);
    assert(typeof term === 'number', 'a log knows the terms of its base and of its last entry');
    return { index, term };
  };
  const [base, last] = [idOf(log.firstIndex() - 1), idOf(log.lastIndex())];
  const entries = last.index > base.index ? log.entries(base.index + 1, last.index + 1, Number.MAX_SAFE_INTEGER) : [];
  const snapshot = log.snapshot();
  assert(typeof entries !== 'string' && snapshot !== 'unavailable', 'a log has its entries and its snapshot');
  const extent = { base, last, hardState: log.initialState().hardState, snapshot };
  return { location: log.location, identity: log.identity(), extent, entries };
}

export function applyLogWrite(log: RaftLog, write: LogWrite): void {
  switch (write.type) {
    case 'setIdentity':
      return log.setIdentity(write.identity);
    case 'raiseVersion':
      return log.raiseVersion(write.clusterVersion);
    case 'bootstrap':
      return log.bootstrap(write.confState);
    case 'append':
      return log.append(write.batch);
    case 'commitDurably':
      return log.commitDurably(write.commit);
    case 'recordSnapshot':
      return log.recordSnapshot(write.snapshot);
    case 'compact':
      return log.compact(write.throughIndex);
    default:
      assertNever(write, 'write to a Raft log');
  }
}
