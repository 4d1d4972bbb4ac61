/**
 * A parity holder's side of releases without bytes (docs/internals/replication.md, I147). Asked about a range of
 * stripes, it drops the shards that hold only empty segments, and lists the asking partition's dropped segments.
 */
import type { Segment } from '../../store/segments/segment.js';
import type { GroupJournal } from '../group-journal.js';
import type { SegmentListing } from '../messages.js';
import type { ParityShards } from '../parity-shards.js';
import type { PartitionState } from '../partition-state.js';

/** The stripes of one request. A parity holder may handle a request of each of its partitions in one iteration. */
export const DISCARD_STRIPES = 128;

export interface DeadStripesDeps {
  readonly parity: ParityShards;
  /** This member's states of all the group's partitions. */
  readonly states: readonly PartitionState[];
  /** The index of the last entry that each store contains. That of an acting primary may be uncommitted. */
  readonly indexes: readonly number[];
  readonly hasUnsyncedNodes: boolean;
  readonly journal: Pick<GroupJournal, 'abandonImage' | 'onDiscarded' | 'areDiscardsFlushed'> | undefined;
}

/** I147 g: a discard ends the replay of an absent parity holder, which only a flush is worth. */
export function isDiscardable({ liveBytes, isCleared }: Segment, onlyFlushed: boolean): boolean {
  return liveBytes === 0 && (isCleared || !onlyFlushed);
}

/** Returns whether to give up an image, which would have to copy these segments and many more before they are freed. */
export function outrunsImage(segments: readonly (Segment | undefined)[], stripes = segments.length): boolean {
  return stripes >= DISCARD_STRIPES / 2 || segments.some((segment) => segment?.isCleared === true);
}

export function discardShards(deps: DeadStripesDeps, position: number, firstStripe: number): SegmentListing[] {
  const { parity, states, journal } = deps;
  const { table } = states[position]!.store;
  // Most stripes of a range are in use, and this cheap check rules them out.
  const stripes: number[] = [];
  for (let stripe = firstStripe; stripe < firstStripe + DISCARD_STRIPES; stripe++)
    if (table.maybe(stripe)?.liveBytes === 0) stripes.push(stripe);
  const list = (): SegmentListing[] =>
    stripes.flatMap((number) => {
      const checksum = parity.discarded.checksumOf(position, number);
      return checksum === undefined ? [] : { number, checksum };
    });
  const wereFlushed = journal?.areDiscardsFlushed !== false;
  const earlier = wereFlushed ? list() : [];
  const dead = stripes.filter((stripe) => isDeadForGood(deps, stripe));
  if (dead.length === 0) return earlier;
  const segments = dead.flatMap((stripe) => states.map(({ store }) => store.table.maybe(stripe)));
  if (outrunsImage(segments, dead.length)) journal?.abandonImage();
  for (const stripe of dead) parity.discard(stripe);
  journal?.onDiscarded(dead);
  return journal?.areDiscardsFlushed === false ? earlier : list();
}

/** Returns whether a stripe is dead in every state to which a failover or a power failure could return. */
function isDeadForGood({ parity, states, indexes, hasUnsyncedNodes }: DeadStripesDeps, stripe: number): boolean {
  const segments = [...parity.contributions(stripe), ...parity.owedAt(stripe)];
  const isDead = segments.every(({ position, checksum }) => {
    const segment = states[position]!.store.table.maybe(stripe);
    return segment?.checksum === checksum && isDiscardable(segment, hasUnsyncedNodes);
  });
  if (segments.length === 0 || !isDead) return false;
  const since = parity.deadSince.get(stripe) ?? indexes;
  parity.deadSince.set(stripe, since);
  return states.every(
    ({ appliedIndex, log }, position) =>
      since[position]! <= appliedIndex && (log.journal === undefined || since[position]! <= log.durableIndex),
  );
}
