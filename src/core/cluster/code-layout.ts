/** This module defines which codes RS(k, m) a cluster may use, and the default code. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';

export interface Code {
  /** The number of data positions in a group. */
  readonly k: number;
  /** The number of parity positions in a group, which is how many nodes may fail. */
  readonly m: number;
}

/** The default codes for clusters of one to four nodes. From five nodes on, the default tolerates two failures. */
const SMALL: readonly Code[] = [
  { k: 1, m: 0 },
  { k: 2, m: 0 },
  { k: 2, m: 1 },
  { k: 3, m: 1 },
];
const DEFAULT_PARITY_POSITIONS = 2;
/**
 * With parity on disk, a wider code saves only disk space. This width survives one of three zones, and leaves any further
 * machine free to take the shards of a failed one.
 */
export const MAX_DEFAULT_WIDTH = 6;
/** Wider codes save little more space, and read more shards for each one that they rebuild. */
export const MAX_WISE_WIDTH = 10;

/** @param nodes The cluster size, at least 1. If there are more nodes than the code spans, they share its groups. */
export function defaultCode(nodes: number): Code {
  return widestCode(Math.min(nodes, MAX_DEFAULT_WIDTH));
}

/** Returns the code with the default m that spans as many of the nodes as a code can. */
export function widestCode(nodes: number): Code {
  const k = Math.min(nodes - DEFAULT_PARITY_POSITIONS, LIMITS.maxDataPositions);
  return SMALL[nodes - 1] ?? { k, m: DEFAULT_PARITY_POSITIONS };
}

/** Returns a CONFIG_INVALID error if RS(k, m) cannot be used on this many nodes, otherwise undefined. */
export function checkCode(k: number, m: number, nodes: number): DcacheError | undefined {
  const reason = validationError(k, m, nodes);
  return reason === undefined ? undefined : new DcacheError('CONFIG_INVALID', `RS(${k}, ${m}): ${reason}`);
}

function validationError(k: number, m: number, nodes: number): string | undefined {
  const { maxDataPositions, maxParityPositions } = LIMITS;
  if (!Number.isSafeInteger(k) || k < 1) return 'k must be a positive integer';
  if (k > maxDataPositions) return `k is at most ${maxDataPositions}`;
  if (!Number.isSafeInteger(m) || m < 0) return 'm must be a non-negative integer';
  if (m > maxParityPositions) return `m is at most ${maxParityPositions}`;
  const n = k + m;
  // Both sides of a network partition could otherwise have the k nodes that are needed to serve.
  if (n >= 2 * k) return `k must be a majority of the ${n} nodes: choose m below k`;
  if (n > nodes) return `needs ${n} nodes, there are ${nodes}: add nodes or choose a smaller k or m`;
  return undefined;
}
