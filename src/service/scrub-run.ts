/** Describes a scrub, which checks a node's segments and repairs the corrupt ones. */

/** The progress and findings of a scrub. */
export interface ScrubProgress {
  /** The number of stripes in this node's groups of which it held a shard when the scrub began. */
  readonly stripes: number;
  readonly stripesDone: number;
  /** The number of segments and parity shards examined, and the bytes read for that. */
  readonly shards: number;
  readonly bytes: number;
  /** The numbers of shards that were repaired, that are still damaged or missing, and that could not be checked. */
  readonly mended: number;
  readonly unmended: number;
  readonly unchecked: number;
}

export interface ScrubRun {
  readonly progress: ScrubProgress;
  /** Resolves with the result, or with the partial result if the node stops first. */
  readonly done: Promise<ScrubProgress>;
}
