/**
 * A parity holder's side of releases without bytes (docs/internals/replication.md, I147). Asked about a range of
 * stripes, it drops the shards that hold only flushed segments, and lists the asking partition's dropped segments.
 */
import type { Clearing } from '../../store/segments/clearing.js';
import type { GroupJournal } from '../group-journal.js';
import type { SegmentListing } from '../messages.js';
import type { ParityShards } from '../parity-shards.js';
import type { PartitionState } from '../partition-state.js';

/** The stripes of one request. A parity holder may handle a request of each of its partitions in one iteration. */
export const DISCARD_STRIPES = 128;

export interface FlushedShardsDeps {
  readonly parity: ParityShards;
  /** This member's states of all the group's partitions. */
  readonly states: readonly (PartitionState | undefined)[];
  readonly journal: Pick<GroupJournal, 'abandonImage' | 'onDiscarded' | 'areDiscardsFlushed'> | undefined;
}

export function discardShards(
  { parity, states, journal }: FlushedShardsDeps,
  position: number,
  firstStripe: number,
): SegmentListing[] {
  const stripes = Array.from({ length: DISCARD_STRIPES }, (_, i) => firstStripe + i);
  const clearings = states.map(finalClearing);
  const flushed = stripes.filter(
    (stripe) =>
      (parity.hasShard(stripe) || parity.owedAt(stripe).length > 0) &&
      clearings.every((clearing) => clearing?.isUsed(stripe) === false),
  );
  if (flushed.length > 0) journal?.abandonImage();
  for (const stripe of flushed) parity.discard(stripe);
  if (flushed.length > 0) journal?.onDiscarded(flushed);
  if (journal?.areDiscardsFlushed === false) return [];
  return stripes.flatMap((number) => {
    const checksum = parity.discarded.checksumOf(position, number);
    return checksum === undefined ? [] : { number, checksum };
  });
}

/** Returns the partition's last clear, unless a failover or a power failure could still undo it. */
function finalClearing(state: PartitionState | undefined): Clearing | undefined {
  const clearing = state?.store.clearing;
  if (state === undefined || clearing === undefined || clearing.index > state.appliedIndex) return undefined;
  return state.log.journal === undefined || clearing.index <= state.log.durableIndex ? clearing : undefined;
}
