/** Implements the rules of the stored log (log-store.ts) as checks that all implementations share. */
import { assert } from '../../base/assert.js';
import type { LogBatch, LogIdentity } from './log-store.js';
import type { HardState, Snapshot } from './types.js';

/** The bounds of a stored log. Invariant: base.index <= snapshot index <= hardState.commit <= last.index. */
export interface LogExtent {
  /** The last discarded entry, or index 0 and term 0 if there is none. */
  readonly base: { readonly index: number; readonly term: number };
  /** The last entry, or the base when there is none. */
  readonly last: { readonly index: number; readonly term: number };
  readonly hardState: HardState;
  readonly snapshot: Snapshot;
}

/**
 * Describes what is wrong with a stored log, as a phrase that follows "the log". Returns undefined if the log is
 * consistent.
 */
export function describeBrokenExtent({ base, last, hardState, snapshot }: LogExtent): string | undefined {
  const { index, term } = snapshot.metadata;
  if (base.index > index) return `begins after entry ${base.index}, but its snapshot reaches only to ${index}`;
  if (base.index === index && base.term !== term && base.index > 0)
    return `disagrees with its snapshot on entry ${index}`;
  if (index > hardState.commit) return `has a snapshot of entry ${index}, beyond its commit index ${hardState.commit}`;
  if (hardState.commit > last.index) {
    return `ends at entry ${last.index}, before its commit index ${hardState.commit}`;
  }
  if (last.term > hardState.term) return `has entries of term ${last.term}, beyond its own term ${hardState.term}`;
  return undefined;
}

/**
 * Returns the extent after `batch` is appended.
 * @throws InvariantViolation if Raft could not have produced the batch.
 */
export function extentAfter(extent: LogExtent, batch: LogBatch): LogExtent {
  const { base, last, commit, snapshot } = checkSnapshot(extent, batch);
  let end = last;
  const first = batch.entries[0];
  if (first !== undefined) {
    assert(first.index <= last.index + 1, 'appended entries leave no gap');
    assert(first.index > commit, 'a committed entry is never replaced');
    end = { index: first.index - 1, term: 0 };
  }
  for (const entry of batch.entries) {
    assert(entry.index === end.index + 1, 'appended entries are contiguous');
    assert(entry.term >= end.term && entry.term >= base.term, 'terms never decrease along the log');
    end = { index: entry.index, term: entry.term };
  }
  const effectiveState = batch.hardState ?? extent.hardState;
  const hardState = {
    term: effectiveState.term,
    vote: effectiveState.vote,
    commit: Math.max(effectiveState.commit, commit),
  };
  const after = { base, last: end, hardState, snapshot };
  assert(hardState.term >= extent.hardState.term, 'the term never decreases');
  assert(!batch.hardState || batch.hardState.commit >= commit, 'the commit index never decreases');
  const broken = describeBrokenExtent(after);
  if (broken !== undefined) assert(false, `the log after a write ${broken}`);
  return after;
}

function checkSnapshot(
  extent: LogExtent,
  batch: LogBatch,
): Pick<LogExtent, 'base' | 'last' | 'snapshot'> & { readonly commit: number } {
  const { snapshot } = batch;
  if (snapshot === undefined) {
    return { base: extent.base, last: extent.last, snapshot: extent.snapshot, commit: extent.hardState.commit };
  }
  const { index, term } = snapshot.metadata;
  assert(index > extent.hardState.commit, 'a received snapshot is ahead of the commit index');
  return { base: { index, term }, last: { index, term }, snapshot, commit: index };
}

/**
 * Returns the extent after a locally taken snapshot is recorded.
 * @param termAt Returns the term of a stored entry or of the base.
 */
export function extentWithSnapshot(
  extent: LogExtent,
  snapshot: Snapshot,
  termAt: (index: number) => number | undefined,
): LogExtent {
  const { index, term } = snapshot.metadata;
  assert(index >= extent.snapshot.metadata.index, 'a snapshot is not older than the one before');
  assert(termAt(index) === term, 'a snapshot is of an entry in the log');
  const hardState = { ...extent.hardState, commit: Math.max(extent.hardState.commit, index) };
  return { ...extent, hardState, snapshot };
}

/** Returns the extent after the entries up to `throughIndex` are discarded. It is unchanged if they already were. */
export function extentCompacted(
  extent: LogExtent,
  throughIndex: number,
  termAt: (index: number) => number | undefined,
): LogExtent {
  assert(throughIndex <= extent.snapshot.metadata.index, 'the log is compacted only to a durable snapshot (I0)');
  if (throughIndex <= extent.base.index) return extent;
  const term = termAt(throughIndex);
  assert(term !== undefined, 'a compacted entry is in the log');
  return { ...extent, base: { index: throughIndex, term } };
}

/**
 * Returns whether the log may be bootstrapped, which means that no node has participated in Raft with it. Its
 * membership may have been set by a process that exited before recording its identity, and may be out of date.
 */
export function isFresh({ base, last, hardState }: LogExtent, identity: LogIdentity | undefined): boolean {
  return identity === undefined && base.index === 0 && last.index === 0 && hardState.term === 0;
}

/** @throws InvariantViolation if `wanted` changes a field that is set in `stored`. */
export function assertSameIdentity(stored: LogIdentity | undefined, wanted: LogIdentity): void {
  if (stored === undefined) return;
  assert(stored.nodeId === wanted.nodeId, 'the node id of a log never changes');
  assert(stored.raftId === wanted.raftId, 'the raft id of a log never changes');
  assert(stored.mode === wanted.mode, 'the mode of a log never changes');
  assert(stored.clusterId === undefined || stored.clusterId === wanted.clusterId, 'the cluster of a log never changes');
}
