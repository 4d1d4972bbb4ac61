/** Computes what follows from spreading equal machines over zones as evenly as possible. Pure. */
import type { NodeId } from '../../base/ids.js';
import { type Code, defaultCode, MAX_DEFAULT_WIDTH } from '../../core/cluster/code-layout.js';
import { defaultGroups, defaultNode, GROUPS_PER_NODE } from '../../core/cluster/default-layout.js';
import { settle } from '../../core/cluster/placement/balance.js';
import { plannedTolerance } from '../../core/cluster/placement/layout.js';
import { countInZone, interleaved } from '../../core/cluster/placement/zones.js';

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

const placedShares = new Map<string, number>();

/**
 * Returns the share of the copies from primaries to their parity holders that cross zones, in the groups that a new
 * cluster with one worker per machine gets. Results are cached, because a search asks for each shape many times.
 */
export function placedCrossingShare({ k, m }: Code, machines: number, zones: number): number {
  if (m === 0 || zones === 1) return 0;
  if (zones >= machines) return 1;
  const key = [k, m, machines, zones].join();
  const known = placedShares.get(key);
  if (known !== undefined) return known;
  const nodes = new Map(
    Array.from({ length: machines }, (_, i) => [
      defaultNode(i + 1).nodeId,
      {
        machine: String(i),
        zone: String(i % zones),
        limitBytes: Infinity,
        maxPositions: Infinity,
        roomBytes: Infinity,
      },
    ]),
  );
  const zoneOf = (nodeId: NodeId): string => nodes.get(nodeId)?.zone ?? '';
  const initial = defaultGroups(interleaved([...nodes.keys()], zoneOf), k, m, GROUPS_PER_NODE * machines);
  const groups = settle({
    k,
    m,
    nodes,
    groups: initial.map((holders, id) => ({ id, holders })),
    usableBytes: (limitBytes) => limitBytes,
    weightOf: () => 1,
    bytesOf: () => 0,
  });
  let crossing = 0;
  for (const { holders } of groups)
    for (const primary of holders.slice(0, k)) crossing += m - countInZone(holders.slice(k), zoneOf(primary), zoneOf);
  const share = crossing / (groups.length * k * m);
  placedShares.set(key, share);
  return share;
}

/** Returns the widest code of up to `maxWidth` nodes that survives one of at least `MIN_ZONES` zones. */
export function codeForZones(zones: number, machines = MAX_DEFAULT_WIDTH, maxWidth = MAX_DEFAULT_WIDTH): Code {
  const { m } = defaultCode(machines);
  return m === 0 ? defaultCode(machines) : { k: Math.min(machines, m * zones, maxWidth) - m, m };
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
