/** This module chooses a code that survives the loss of a zone (docs/internals/placement.md). It is pure. */
import { type Code, MAX_WISE_WIDTH } from '../code-layout.js';
import { type Domains, widestGroup } from './layout.js';

/**
 * Returns the cheapest advisable code with m parity positions that survives any one zone of these nodes. If there is
 * none, no larger m has one either, because a further parity position widens a group by no more than the last one did.
 */
export function codeSurvivingZone(nodes: readonly Domains[], m: number): Code | undefined {
  const k = Math.min(widestGroup(nodes, m, 1), MAX_WISE_WIDTH) - m;
  return k > m ? { k, m } : undefined;
}

/**
 * Returns the code of a new cluster whose operator has named none. It is `usual` unless only another code survives a
 * zone, and has fewer parity positions only if that is the one way to survive it.
 */
export function foundingCode(nodes: readonly Domains[], usual: Code): Code {
  if (widestGroup(nodes, usual.m, 1) >= usual.k + usual.m) return usual;
  for (let { m } = usual; m > 0; m--) {
    const code = codeSurvivingZone(nodes, m);
    if (code !== undefined) return code;
  }
  return usual;
}
