/** Assigns the nodes of a simulated cluster to machines and zones, as they state them in their handshakes. */
import { type Location, NO_LOCATION } from '../../../src/cluster/membership/machines.js';
import type { Parameters } from '../scenario/parameters.js';
import { zoneOfHost } from './sim-zones.js';

export function founderCount({ nodes, ecc }: Parameters): number {
  return nodes - (ecc?.joiners?.count ?? 0);
}

/** Workers are dealt out by turns: with three founders, n4 and n7 belong to n1. */
export function locationOf(host: string, parameters: Parameters): Location {
  const { nodes, ecc } = parameters;
  if (ecc === undefined) return NO_LOCATION;
  const zone = zoneOfHost(host, ecc.zones);
  if (ecc.joiners?.as !== 'workers') return { ...NO_LOCATION, zone };
  const machines = founderCount(parameters);
  return { machine: `n${((Number(host.slice(1)) - 1) % machines) + 1}`, workers: nodes / machines, zone };
}
