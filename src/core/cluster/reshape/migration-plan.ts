/**
 * This module plans the next step of a reshape from the nodes' heartbeats (docs/internals/reshaping.md). It is pure. A
 * step concerns several groups, so it is proposed alone.
 */
import { backoffDelayMs } from '../../../base/backoff.js';
import type { NodeId } from '../../../base/ids.js';
import type { MigrationState } from '../leases/heartbeat.js';
import type { ClusterMap, GroupMember, Migration, Reshape } from '../map/cluster-map.js';
import { isIsolated } from '../map/link-failures.js';
import type { ReshapeCommand } from '../map/map-commands.js';
import {
  isMemberAlive,
  isPresumedDead,
  isRemoved,
  type Observations,
  remains,
  requestsLeave,
} from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';
import { assignPositions } from '../placement/position-assignment.js';
import { assignReplacements } from '../placement/replacement-plan.js';
import { mayTakeShards, shardCapacity } from '../placement/shard-counts.js';
import { zonesOf } from '../placement/zones.js';
import { allowsMigration, migratingGroups, missingHolders, nextGroupId, nextIndexOf } from './reshape.js';

/** The time limit of a migration's fence. It doubles with each further one. */
const FENCE_LIMITS = { initialDelayMs: 400, maxDelayMs: 3_200 };
/** Clients are served for at least this long between two fences of the same slots. */
const FENCE_GAP_MS = 1_000;
/** New staged batches wait at most this long for a running one. */
const MAX_SETTLING_MS = 60_000;
/** The pause after an aborted migration. It doubles with each further one in a row. */
const BACKOFF = { initialDelayMs: 250, maxDelayMs: 16_000 };

export function planReshapeStep(map: ClusterMap, observed: Observations): ReshapeCommand | undefined {
  const { reshape } = map;
  if (reshape === undefined) return undefined;
  const waitedMs = observed.nowMs - (observed.reshapeStepSinceMs ?? observed.nowMs);
  if (reshape.migration !== undefined) return planMigrationStep(map, reshape.migration, observed, waitedMs);
  const backoffMs = reshape.aborts === 0 ? 0 : backoffDelayMs(BACKOFF, reshape.aborts - 1);
  return waitedMs < backoffMs ? undefined : planMigration(map, reshape, observed);
}

function planMigration(map: ClusterMap, { to }: Reshape, observed: Observations): ReshapeCommand | undefined {
  const members = nextHolders(map, observed).flatMap((nodeId) => {
    const incarnation = observed.nodes.get(nodeId)?.incarnation;
    return incarnation === undefined ? [] : { nodeId, incarnation };
  });
  if (members.length !== to.k + to.m) return undefined;
  const absent = [...new Set(map.groups.flatMap(missingHolders))];
  if (!map.groups.every((group) => allowsMigration(group, absent))) return undefined;
  if (absent.length > 0 && !mayContinueWithout(absent, map, observed)) return undefined;
  const isReady = (member: GroupMember): boolean => {
    const { mapIndex = 0, damaged = [] } = observed.nodes.get(member.nodeId)?.heartbeat ?? {};
    // A node that has applied the last switch has freed the groups that it dropped.
    const isCurrent = isMemberAlive(observed, member) && mapIndex >= observed.mapIndex;
    return isCurrent && stays(observed, member) && damaged.length === 0;
  };
  if (!members.every(isReady) || !map.groups.every(({ inSync }) => inSync.every(isReady))) return undefined;
  if (members.some(({ nodeId }) => isIsolated(map, observed, nodeId))) return undefined;
  return {
    type: 'begin-migration',
    target: nextGroupId(map),
    layout: to.layout,
    members,
    ...(absent.length > 0 && { absent }),
  };
}

/** I73: if no node can replace those that are gone, only a migration can restore the redundancy. */
function mayContinueWithout(absent: readonly NodeId[], map: ClusterMap, observed: Observations): boolean {
  if (!absent.every((nodeId) => isPermanentlyGone(observed, nodeId))) return false;
  const isVacant = (_group: unknown, holder: NodeId): boolean => absent.includes(holder);
  return assignReplacements(map, observed, isVacant).every(({ by }) => by === undefined);
}

function isPermanentlyGone(observed: Observations, nodeId: NodeId): boolean {
  return isRemoved(observed, nodeId) || isPresumedDead(observed, nodeId);
}

/** Returns the capacity of each node that may take shard positions. */
function recipientsOf(observed: Observations): ReadonlyMap<NodeId, number> {
  const candidates = observed.members.filter((nodeId) => mayTakeShards(observed, nodeId));
  return new Map(candidates.map((nodeId) => [nodeId, shardCapacity(observed, nodeId)]));
}

function stays(observed: Observations, member: GroupMember): boolean {
  return remains(observed, member) && !requestsLeave(observed, member);
}

/** Returns the holders of the next group. Other nodes take the positions of those that are permanently gone (I15). */
function nextHolders(map: ClusterMap, observed: Observations): readonly NodeId[] {
  const shape = map.reshape?.to;
  let holders = shape?.holders[nextIndexOf(map, shape) ?? 0] ?? [];
  const isGone = (nodeId: NodeId): boolean => isPermanentlyGone(observed, nodeId);
  const recipients = recipientsOf(observed);
  while (holders.some(isGone)) {
    const next = { id: -1, holders };
    const [assignment] = assignPositions(
      [next, ...map.groups],
      (group, holder) => group === next && isGone(holder),
      () => recipients,
      zonesOf(observed),
      machinesOf(observed.workers),
    );
    if (assignment?.by === undefined) return [];
    holders = holders.with(holders.indexOf(assignment.holder), assignment.by);
  }
  return holders;
}

function planMigrationStep(
  map: ClusterMap,
  { target, phase, step, fences }: Migration,
  observed: Observations,
  waitedMs: number,
): ReshapeCommand | undefined {
  const stateOf = (nodeId: NodeId): MigrationState | undefined => {
    const report = observed.nodes.get(nodeId)?.heartbeat.migration;
    return report && report.target === target && report.step === step ? report.state : undefined;
  };
  const members = migratingGroups(map).flatMap(({ inSync }) => inSync);
  const states = members.map(({ nodeId }) => stateOf(nodeId));
  if (!members.every((member) => stays(observed, member)) || states.includes('failed'))
    return { type: 'abort-migration', target };
  const advance = (to: Migration['phase']): ReshapeCommand => ({ type: 'advance-migration', target, step, phase: to });
  if (phase === 'fenced') {
    if (states.every((state) => state === 'fenced')) return { type: 'switch-slots', target, step };
    return waitedMs >= backoffDelayMs(FENCE_LIMITS, fences - 1) ? advance('copying') : undefined;
  }
  const all = observed.members.filter((nodeId) => mayTakeShards(observed, nodeId)).map(stateOf);
  const isHeldUp = states.includes('memory') || states.includes('disk') || all.includes('capture');
  if (phase === 'settling' && (isHeldUp || waitedMs >= MAX_SETTLING_MS)) return advance('copying');
  const isCopied = states.every((state) => state === 'ready' || state === 'batch');
  if (!isCopied || isHeldUp || (phase === 'copying' && step > 1 && waitedMs < FENCE_GAP_MS)) return undefined;
  if (!all.includes('batch')) return advance('fenced');
  return phase === 'copying' ? advance('settling') : undefined;
}
