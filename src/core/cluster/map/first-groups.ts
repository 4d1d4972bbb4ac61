/** This module chooses the code and the groups of a cluster whose operator has named no code. It is pure. */
import type { NodeId } from '../../../base/ids.js';
import { type Code, widestCode } from '../code-layout.js';
import { machinesOf } from '../membership/machines.js';
import { placeGroups } from '../placement/new-groups.js';
import { foundingCode } from '../placement/zone-code.js';
import { countInZone, zonesOf } from '../placement/zones.js';
import type { Observations } from './observations.js';

export interface FirstGroups extends Code {
  readonly groups: readonly (readonly NodeId[])[];
}

export function firstGroupsWith(code: Code, observed: Observations, nodeIds: readonly NodeId[]): FirstGroups {
  return { k: code.k, m: code.m, groups: placeGroups(observed, nodeIds, code) };
}

/**
 * Returns groups with the default code, unless only those of another code survive a zone. That one may be wider: among
 * uneven zones, the placement of a narrow code can leave more than m holders in one zone, to keep the capacity.
 */
export function defaultFirstGroups(observed: Observations, nodeIds: readonly NodeId[]): FirstGroups {
  const [machineOf, zoneOf] = [machinesOf(observed.workers), zonesOf(observed)];
  const domains = nodeIds.map((nodeId) => ({ machine: machineOf(nodeId), zone: zoneOf(nodeId) }));
  const survivesZone = ({ m, groups }: FirstGroups): boolean =>
    groups.every((holders) => holders.every((holder) => countInZone(holders, zoneOf(holder), zoneOf) <= m));
  const usual = firstGroupsWith(foundingCode(domains, observed.code), observed, nodeIds);
  if (survivesZone(usual)) return usual;
  const widest = widestCode(new Set(nodeIds.map(machineOf)).size);
  const other = firstGroupsWith(foundingCode(domains, widest), observed, nodeIds);
  return survivesZone(other) ? other : usual;
}
