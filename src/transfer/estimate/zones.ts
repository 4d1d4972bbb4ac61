/** Computes what follows from spreading equal machines over zones as evenly as possible. Pure. */
import { type Code, defaultCode } from '../../core/cluster/code-layout.js';
import { plannedTolerance } from '../../core/cluster/placement/layout.js';
import { MAX_WISE_WIDTH } from '../../service/reports/status/layout-advice.js';

/** Of two zones, one has at least half of the votes. */
export const MIN_ZONES = 3;

/** Returns the number of items in each zone, largest first. */
export function spread(count: number, zones: number): readonly number[] {
  return Array.from({ length: Math.min(count, zones) }, (_, zone) => Math.ceil((count - zone) / zones));
}

/** Returns the share of all ordered pairs of items, including each with itself, that are in different zones. */
export function crossingShare(count: number, zones: number): number {
  return 1 - spread(count, zones).reduce((sum, inZone) => sum + inZone ** 2, 0) / count ** 2;
}

/** Returns the widest advisable code that survives one of at least `MIN_ZONES` zones. */
export function codeForZones(zones: number, machines = MAX_WISE_WIDTH): Code {
  const { m } = defaultCode(machines);
  return m === 0 ? defaultCode(machines) : { k: Math.min(machines, m * zones, MAX_WISE_WIDTH) - m, m };
}

/** @param code Undefined in raft mode. */
export function survivesZone(machines: number, code: Code | undefined, zones: number): boolean {
  return plannedTolerance(machines, code, zones).zones > 0;
}

/**
 * Returns the share of the fullest machine, as a multiple of the mean. A zone holds at most m shards of a stripe, so the
 * machines of the smaller zones may have to hold more.
 */
export function zoneSkew(machines: number, code: Code, zones: number): number {
  if (machines <= zones || !survivesZone(machines, code, zones)) return 1;
  const [width, largerZones] = [code.k + code.m, machines % zones];
  const inSmallerZones = (zones - largerZones) * Math.floor(machines / zones);
  return Math.max(1, ((width - largerZones * code.m) * machines) / (inSmallerZones * width));
}
