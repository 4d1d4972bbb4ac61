/**
 * Assigns the nodes of a simulated cluster to zones, and checks that the holders of each group are spread evenly over
 * the zones once the cluster has settled.
 */
import type { Group } from '../../../src/cluster/map/cluster-map.js';

/** By turns: n1, n2, n3 and so on are in different ones. */
export function zoneOfHost(host: string, zones: number): string {
  return `zone ${Number(host.slice(1)) % zones}`;
}

/** What is left to be moved: a zone has two holders more than another one, which has a node outside the group. @param hosts all, with room */
export function unevenZones({ holders }: Group, hosts: readonly string[], zones: number): string | undefined {
  const inZone = (zone: string): number => holders.filter((holder) => zoneOfHost(holder, zones) === zone).length;
  const outside = hosts.filter((host) => !holders.some((holder) => holder === host));
  const fewest = Math.min(...outside.map((host) => inZone(zoneOfHost(host, zones))));
  const crowded = holders.find((holder) => inZone(zoneOfHost(holder, zones)) > fewest + 1);
  return (
    crowded && `${zoneOfHost(crowded, zones)} has ${inZone(zoneOfHost(crowded, zones))} holders, another one ${fewest}`
  );
}
