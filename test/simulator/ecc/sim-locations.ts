/** Assigns the nodes of a simulated cluster to machines and zones, as they state them in their handshakes. */
import { isAdditionalWorker, type Location, NO_LOCATION } from '../../../src/core/cluster/membership/machines.js';
import { MAX_VOTERS } from '../../../src/core/cluster/membership/membership-plan.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import type { Parameters } from '../scenario/parameters.js';
import { zoneOfHost, zonesThatVotesSurvive } from './sim-zones.js';

export function founderCount({ nodes, ecc }: Parameters): number {
  return nodes - (ecc?.joiners?.count ?? 0);
}

/** Workers are assigned round-robin: with three founders, n4 and n7 belong to n1. */
export function locationOf(host: string, parameters: Parameters): Location {
  const { nodes, ecc } = parameters;
  if (ecc === undefined) return NO_LOCATION;
  const zone = zoneOfHost(host, ecc.zones);
  if (ecc.joiners?.as !== 'workers') return { ...NO_LOCATION, zone };
  const machines = founderCount(parameters);
  return { machine: `n${((Number(host.slice(1)) - 1) % machines) + 1}`, workers: nodes / machines, zone };
}

/** Returns the role in which I49 leaves a node without a vote in a stable cluster, or undefined if it must vote. */
export function spareRoleOf(view: ClusterView | undefined, parameters: Parameters): 'learner' | 'worker' | undefined {
  if (view === undefined) return undefined;
  const { nodeId, raftId, members, voters } = view;
  const own = locationOf(nodeId, parameters);
  const founders = founderCount(parameters);
  if (isAdditionalWorker(nodeId, own)) return voters.length === founders ? 'worker' : undefined;
  if (voters.includes(raftId)) return undefined;
  const zones = members
    .filter((member) => voters.includes(member.raftId))
    .map((voter) => locationOf(voter.nodeId, parameters).zone);
  const wouldLower = zonesThatVotesSurvive([...zones, own.zone]) < zonesThatVotesSurvive(zones);
  if (!wouldLower && voters.length !== Math.max(MAX_VOTERS, founders)) return undefined;
  const votesIn = (zone: string): number => zones.filter((other) => other === zone).length;
  return zones.every((zone) => votesIn(zone) < votesIn(own.zone) + 2) ? 'learner' : undefined;
}
