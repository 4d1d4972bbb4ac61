/** Determines which nodes move to which addresses in a run. Most runs have one cluster, and no node moves. */
import type { Draw } from './draw.js';

/** A second cluster with nodes of the same names: one that is founded at the address that a node has left, or one that moves there. */
export type Neighbour = 'none' | 'founded' | 'moves in';

export interface AddressParameters {
  /** The share of process starts that are on another machine than before. */
  readonly movingPercent: number;
  readonly neighbour: Neighbour;
}

export function drawAddresses(draw: Draw): AddressParameters {
  if (!draw.percent('nodes move', 30)) return { movingPercent: 0, neighbour: 'none' };
  return {
    movingPercent: draw.one('moves', 30, 100),
    neighbour: draw.one<Neighbour>('neighbour', 'none', 'founded', 'founded', 'moves in'),
  };
}
