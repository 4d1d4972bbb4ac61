/** Defines the state of a parity position while it is part of an image, and belongs to no role. */
import type { Contribution } from './messages.js';
import type { MissingSegment } from './owed-segments.js';
import type { CachedShard } from './paging/cached-shard.js';

export interface DetachedShard {
  readonly shard: CachedShard;
  readonly contributions: readonly Contribution[];
}

/** The entire state of one parity position, being written to or read from disk. */
export interface DetachedShards {
  readonly shards: readonly DetachedShard[];
  readonly owed: readonly MissingSegment[];
}

/** Resets the shards whose stored copies have been found damaged while they were detached (I210 b). */
export function withoutDamaged({ shards, owed }: DetachedShards): DetachedShards {
  const lost = shards.flatMap(({ shard: { number, isGone }, contributions }) =>
    isGone ? contributions.map((contribution) => ({ ...contribution, number })) : [],
  );
  return { shards: shards.filter(({ shard }) => !shard.isGone), owed: [...owed, ...lost] };
}
