/** Decides whether the cluster can do without a suspect (docs/internals/slow-nodes.md, I92). The module is pure. */
import type { NodeId } from '../../../base/ids.js';
import { type ClusterMap, type Group, inSyncMember, kOf } from '../map/cluster-map.js';
import { type Observations, remains, requestsLeave } from '../map/observations.js';
import type { Registry } from '../membership/registry.js';
import { type Decision, EXCLUSION_SETTING, type HealthRecord, isExcluded } from './node-health.js';

export interface ExclusionContext {
  /** See `HealthLedger.rivals`. */
  readonly rivals: readonly NodeId[];
  readonly registry: Registry | undefined;
  readonly machineOf: (nodeId: NodeId) => string;
  /** The members that send no reports. They count only in raft mode, which has no other heartbeats. */
  readonly silent: readonly NodeId[];
  readonly ecc: { readonly map: ClusterMap; readonly observed: Observations } | undefined;
}

export function planExclusion(suspect: HealthRecord, context: ExclusionContext): Decision {
  const { rivals, registry, machineOf, silent, ecc } = context;
  const setting = (name: string): string | undefined =>
    registry?.entries.find(([key]) => key === `config:${name}`)?.[1];
  if (setting(EXCLUSION_SETTING) === 'no') return 'disabled';
  const isOther = (nodeId: NodeId): boolean => machineOf(nodeId) !== machineOf(suspect.nodeId);
  const hasRival = !isExcluded(suspect) && rivals.some(isOther);
  // A leader may be well as soon as it has passed on its load, and must then keep its clients.
  const isRecovering = !isExcluded(suspect) && suspect.goodRounds > 0;
  if (ecc === undefined) return hasRival || isRecovering || silent.some(isOther) ? 'other-node' : 'excluded';

  const { map, observed } = ecc;
  const held = map.groups.filter(({ holders }) => holders.includes(suspect.nodeId));
  const spare = Math.max(1, Number(setting('min-replicas-to-write') ?? 0));
  if (held.some((group) => group.holders.filter(isOther).length < kOf(group) + spare)) return 'redundancy';
  if (map.reshape !== undefined || observed.draining.size + observed.removing.size > 0) return 'reconfiguration';
  const isDependable = (group: Group, nodeId: NodeId): boolean => {
    const member = inSyncMember(group, nodeId);
    return member !== undefined && remains(observed, member) && !requestsLeave(observed, member);
  };
  const isWhole = (group: Group): boolean => group.holders.filter(isOther).every((other) => isDependable(group, other));
  // The groups that have replaced an excluded node are resyncing, which is no reason to take it back.
  return !hasRival && (isExcluded(suspect) ? held : map.groups).every(isWhole) ? 'excluded' : 'other-node';
}
