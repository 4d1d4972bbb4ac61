/**
 * Assigns the nodes of a simulated cluster to zones, and checks that the holders of each group are spread evenly over
 * the zones once the cluster has settled.
 */
import type { Group } from '../../../src/core/cluster/map/cluster-map.js';

/** Zones are assigned round-robin, so n1, n2 and n3 are in different ones. */
export function zoneOfHost(host: string, zones: number): string {
  return `zone ${Number(host.slice(1)) % zones}`;
}

/**
 * Returns a move that is still due: a zone has two more holders than another, which has a node outside the group.
 * @param hosts All hosts with capacity.
 */
export function unevenZones({ holders }: Group, hosts: readonly string[], zones: number): string | undefined {
  const inZone = (zone: string): number => holders.filter((holder) => zoneOfHost(holder, zones) === zone).length;
  const outside = hosts.filter((host) => !holders.some((holder) => holder === host));
  const fewest = Math.min(...outside.map((host) => inZone(zoneOfHost(host, zones))));
  const crowded = holders.find((holder) => inZone(zoneOfHost(holder, zones)) > fewest + 1);
  return (
    crowded && `${zoneOfHost(crowded, zones)} has ${inZone(zoneOfHost(crowded, zones))} holders, another one ${fewest}`
  );
}

/** Returns how many zones may fail, largest first, while a majority of the voters in these zones remains. */
export function zonesThatVotesSurvive(zonesOfVoters: readonly (string | undefined)[]): number {
  const sizes = [...new Set(zonesOfVoters)].map((zone) => zonesOfVoters.filter((other) => other === zone).length);
  let left = zonesOfVoters.length;
  return sizes.sort((a, b) => b - a).filter((size) => 2 * (left -= size) > zonesOfVoters.length).length;
}
