/**
 * Chooses the available shards from which to rebuild a sealed segment (docs/internals/replication.md, I10).
 *
 * A parity shard is used with exactly the contributions that it records, provided that it agrees with the earlier
 * parity shards on the segment at each position. The first one, this node's own if it has one, thus determines which
 * segments are in the stripe. A known data shard is used only if its checksum is the one that the chosen parity shards
 * record for its position.
 *
 * The module is pure and sees only positions and checksums, not bytes. Corruption shows in the checksum of the result,
 * and another subset is then tried.
 */
import { hasPosition, NO_POSITIONS, type PositionSet, setOf, withPosition } from '../erasure/erasure-code.js';
import type { ErasureCodec, ParityShard } from '../erasure/erasure-codec.js';
import type { RebuildPattern } from '../erasure/solver.js';
import { hashBytes } from '../store/segments/byte-hash.js';

export interface NamedSegment {
  /** The data position. */
  readonly position: number;
  readonly checksum: number;
}

export interface OfferedParity {
  /** The parity index, 0..m-1. */
  readonly index: number;
  /** The segments that are folded in. */
  readonly contributions: readonly NamedSegment[];
}

/** The available shards of one stripe, without duplicates. A data position may have several different segments. */
export interface Offers {
  /** The parity shards, with this node's own first if it has one. */
  readonly parities: readonly OfferedParity[];
  readonly data: readonly NamedSegment[];
}

export type RebuildPlan =
  /** Some node has the raw segment. */
  | { readonly type: 'copy'; readonly name: string }
  | {
      readonly type: 'solve';
      /** An identifier that is equal for plans that use the same shards. */
      readonly name: string;
      readonly data: readonly NamedSegment[];
      readonly parities: readonly OfferedParity[];
    };

/**
 * Yields the plans to rebuild `wanted`, cheapest first: one from all available shards, and then one without each shard
 * in turn. It yields nothing if the available shards do not determine the segment.
 * @param determines Returns whether the code can restore the wanted shards of a pattern.
 */
export function* planRebuilds(
  wanted: NamedSegment,
  offers: Offers,
  determines: (pattern: RebuildPattern) => boolean,
): IterableIterator<RebuildPlan> {
  if (offers.data.some((segment) => sameSegment(segment, wanted))) yield { type: 'copy', name: 'copy' };
  const others = offers.data.filter(({ position }) => position !== wanted.position);
  const { parities } = offers;
  const seen = new Set<string>();
  const suspects: (NamedSegment | OfferedParity | undefined)[] = [undefined, ...parities, ...others];
  for (const suspect of suspects) {
    const plan = solve(
      wanted,
      parities.filter((parity) => parity !== suspect),
      others.filter((segment) => segment !== suspect),
      determines,
    );
    // A single parity shard cannot be cross-checked, so excluding other shards reveals nothing.
    if (plan === undefined && suspect === undefined && parities.length < 2) return;
    if (plan === undefined) continue;
    if (seen.has(plan.name)) continue;
    seen.add(plan.name);
    yield plan;
  }
}

/** Adds parity shards until they determine the wanted segment. Fewer shards mean fewer bytes to XOR. */
function solve(
  wanted: NamedSegment,
  parities: readonly OfferedParity[],
  data: readonly NamedSegment[],
  determines: (pattern: RebuildPattern) => boolean,
): Extract<RebuildPlan, { type: 'solve' }> | undefined {
  const checksums = new Map([[wanted.position, wanted.checksum]]);
  const selected: OfferedParity[] = [];
  let inUse: PositionSet = NO_POSITIONS;
  for (const parity of parities) {
    const agrees = parity.contributions.every(({ position, checksum }) => {
      return (checksums.get(position) ?? checksum) === checksum;
    });
    if (!agrees) continue;
    selected.push(parity);
    for (const { position, checksum } of parity.contributions) {
      checksums.set(position, checksum);
      inUse = withPosition(inUse, position);
    }
    const known = data.filter(({ position, checksum }) => {
      return hasPosition(inUse, position) && checksums.get(position) === checksum;
    });
    const pattern: RebuildPattern = {
      known: setOf(known.map(({ position }) => position)),
      parities: selected.map(({ index, contributions }) => ({ index, contributions: positionsIn(contributions) })),
      wanted: [{ type: 'data', position: wanted.position }],
    };
    if (hasPosition(inUse, wanted.position) && determines(pattern)) {
      return { type: 'solve', name: nameOf(known, selected), data: known, parities: selected };
    }
  }
  return undefined;
}

export function positionsIn(segments: readonly NamedSegment[]): PositionSet {
  return setOf(segments.map(({ position }) => position));
}

export function sameSegment(a: NamedSegment, b: NamedSegment): boolean {
  return a.position === b.position && a.checksum === b.checksum;
}

function nameOf(data: readonly NamedSegment[], parities: readonly OfferedParity[]): string {
  const positions = data.map(({ position, checksum }) => `${position}:${checksum}`);
  return `data ${positions.join(' ')}, parity ${parities.map(({ index }) => index).join(' ')}`;
}

/** A rebuild job. All its shards have the same size. */
export interface RebuildJob {
  /** The segments by data position, with null for unavailable ones. */
  readonly data: readonly (Uint8Array | null)[];
  readonly parities: readonly ParityShard[];
  /** The data position of the segment to rebuild. */
  readonly position: number;
  /** The buffer that is overwritten with the segment and its zero padding. */
  readonly target: Uint8Array;
  /** The length of the segment in bytes. */
  readonly length: number;
}

/**
 * Computes a sealed segment from other shards of its stripe. The job is plain data, so it gives the same result on this
 * or another thread.
 * @returns The segment's checksum, for the caller to verify.
 * @throws ECC_UNDECODABLE, before the target is written, if the available shards do not determine the segment.
 */
export function runRebuild(codec: ErasureCodec, { data, parities, position, target, length }: RebuildJob): number {
  codec.rebuild({ data, parities, wanted: [{ shard: { type: 'data', position }, target }] });
  return hashBytes(target, length, 0);
}
