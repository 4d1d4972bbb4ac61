/** Derives a node's reserve, slack and grants from its memory limit and its shard positions. Pure. */
import {
  defaultGrantBytes,
  isSufficient,
  minMemoryLimitBytes,
  mostPlaces,
  type NodeShape,
  reserveBytes,
  slackBytes,
  unitBytes,
} from './memory-reserve.js';

export interface MemoryBudget {
  readonly reserveBytes: number;
  readonly unitBytes: number;
  readonly slackBytes: number;
  readonly evictingSlackBytes: number;
  readonly noEvictionSlackBytes: number;
  readonly defaultGrantBytes: number;
  readonly ampleGrantBytes: number;
  readonly mostPlaces: number;
  /** The minimum memory limit for the node's shard positions if its own limit is too low for them, otherwise 0. */
  readonly requiredLimitBytes: number;
}

/** @param targetBytes Decides what the node takes on: grants and shard positions. */
export function budgetOf(maxBytes: number, shape: NodeShape, targetBytes = maxBytes): MemoryBudget {
  const isLimited = maxBytes !== Infinity;
  return {
    reserveBytes: isLimited ? reserveBytes(maxBytes, shape) : 0,
    unitBytes: unitBytes(maxBytes, shape),
    slackBytes: isLimited ? slackBytes(maxBytes, shape) : 0,
    evictingSlackBytes: isLimited ? slackBytes(maxBytes, shape, 'lru') : 0,
    noEvictionSlackBytes: isLimited ? slackBytes(maxBytes, shape, 'noeviction') : 0,
    defaultGrantBytes: defaultGrantBytes(targetBytes, shape),
    ampleGrantBytes: defaultGrantBytes(targetBytes, shape, 'ample'),
    mostPlaces: mostPlaces(targetBytes, shape),
    requiredLimitBytes: isLimited && !isSufficient(maxBytes, shape) ? minMemoryLimitBytes(shape) : 0,
  };
}
