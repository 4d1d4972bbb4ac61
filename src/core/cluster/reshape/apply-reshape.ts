/**
 * This module applies the map commands of a reshape (docs/internals/reshaping.md). As in apply-map-command.ts, a command
 * that fails a guard returns the same map (I3).
 */
import { assert, assertNever } from '../../../base/assert.js';
import type { NodeId } from '../../../base/ids.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import { checkCode } from '../code-layout.js';
import {
  type ClusterMap,
  FLOOR_STEP,
  type Group,
  groupOf,
  moreSevere,
  type Reshape,
  type ReshapeHistory,
  UNDONE_VERSIONS,
} from '../map/cluster-map.js';
import type { ReshapeCommand } from '../map/map-commands.js';
import { shareOfSlots } from '../map/slot-table.js';
import {
  allowsMigration,
  GROUP_ID_MODULUS,
  migratingGroups,
  nextGroupId,
  nextIndexOf,
  owningGroups,
  shapeOf,
  targetOf,
} from './reshape.js';

type CommandOf<Type extends ReshapeCommand['type']> = Extract<ReshapeCommand, { readonly type: Type }>;
type ReshapingMap = ClusterMap & { readonly reshape: Reshape; readonly history: ReshapeHistory };

export function applyReshapeCommand(map: ClusterMap, command: ReshapeCommand): ClusterMap {
  if (command.type === 'begin-reshape') return beginReshape(map, command);
  if (!isReshaping(map)) return map;
  switch (command.type) {
    case 'cancel-reshape':
      return cancelReshape(map, command);
    case 'begin-migration':
      return beginMigration(map, command);
    case 'advance-migration':
      return advanceMigration(map, command);
    case 'abort-migration':
      return map.reshape.migration?.target === command.target ? abortMigration(map) : map;
    case 'switch-slots':
      return switchSlots(map, command);
    default:
      return assertNever(command, 'reshape command');
  }
}

/** I71 d: drops the target if another command has given it or one of its sources a new epoch. */
export function withoutDisturbedMigration(before: ClusterMap, after: ClusterMap): ClusterMap {
  if (after === before || !isReshaping(after)) return after;
  const isDisturbed = migratingGroups(before).some(({ id, epoch }) => groupOf(after, id)?.epoch !== epoch);
  return isDisturbed ? abortMigration(after) : after;
}

function isReshaping(map: ClusterMap): map is ReshapingMap {
  return map.reshape !== undefined && map.history !== undefined;
}

function beginReshape(map: ClusterMap, { k, m, holders, version }: CommandOf<'begin-reshape'>): ClusterMap {
  const { groups } = map;
  const history = map.history ?? {
    version: 0,
    nextGroupId: groups.length,
    partitionCounts: [groups.length * map.k],
    droppedLosses: [],
  };
  const isOtherMap = map.reshape !== undefined || history.version !== version || groups.length === 0;
  if (isOtherMap) return map;
  const hasTooMany = holders.length * k > SLOT_COUNT || groups.length + holders.length >= GROUP_ID_MODULUS;
  const isUnusable = holders.length === 0 || hasTooMany || checkCode(k, m, k + m) !== undefined;
  if (isUnusable || !holders.every((nodeIds) => areDistinct(nodeIds, k + m))) return map;
  const to = { layout: history.partitionCounts.length, k, m, holders };
  return {
    ...map,
    k,
    m,
    groups: groups.map((group, index) => ({
      ...group,
      share: group.share ?? { layout: 0, index, count: groups.length },
    })),
    reshape: { from: shapeOf(map), to, isCancelled: false, aborts: 0 },
    history: { ...history, version: version + 1, partitionCounts: [...history.partitionCounts, holders.length * k] },
  };
}

function areDistinct(nodeIds: readonly NodeId[], count: number): boolean {
  return nodeIds.length === count && new Set(nodeIds).size === count;
}

function cancelReshape(map: ReshapingMap, { layout }: CommandOf<'cancel-reshape'>): ClusterMap {
  const { from, to, isCancelled } = map.reshape;
  const isOtherReshape = to.layout !== layout;
  if (isOtherReshape) return map;
  const reshape = { from: to, to: from, isCancelled: !isCancelled, aborts: 0 };
  return maybeFinish({ k: from.k, m: from.m, groups: owningGroups(map), reshape, history: map.history });
}

function maybeFinish(map: ReshapingMap): ClusterMap {
  const { reshape, ...finished } = map;
  return nextIndexOf(map, reshape.to) === undefined ? finished : map;
}

function beginMigration(
  map: ReshapingMap,
  { target, layout, members, absent }: CommandOf<'begin-migration'>,
): ClusterMap {
  const { reshape, history } = map;
  const { k, m, holders } = reshape.to;
  const isOtherStep = reshape.migration !== undefined || reshape.to.layout !== layout || target !== nextGroupId(map);
  if (isOtherStep) return map;
  const nodeIds = members.map(({ nodeId }) => nodeId);
  const lacksRedundancy = !map.groups.every((group) => allowsMigration(group, absent));
  if (lacksRedundancy || !areDistinct(nodeIds, k + m)) return map;
  const index = nextIndexOf(map, reshape.to);
  assert(index !== undefined, 'a reshape ends with its last switch');
  const group: Group = {
    id: target,
    holders: nodeIds,
    epoch: 1,
    inSync: members,
    joining: [],
    acting: new Array<null>(k).fill(null),
    lossGeneration: 0,
    loss: 'none',
    logStarts: new Array<number>(k).fill(0),
    versionFloor: FLOOR_STEP,
    share: { layout, index, count: holders.length },
  };
  return {
    ...map,
    groups: [...map.groups, group],
    reshape: { ...reshape, migration: { target, phase: 'copying', step: 1, fences: 0 } },
    history: { ...history, nextGroupId: target + 1 },
  };
}

function advanceMigration(map: ReshapingMap, { target, step, phase }: CommandOf<'advance-migration'>): ClusterMap {
  const { migration } = map.reshape;
  const isOtherStep = migration?.target !== target || migration.step !== step;
  if (isOtherStep) return map;
  const fences = migration.fences + (phase === 'fenced' ? 1 : 0);
  return { ...map, reshape: { ...map.reshape, migration: { target, phase, step: step + 1, fences } } };
}

function abortMigration(map: ReshapingMap): ClusterMap {
  const { migration: _aborted, ...reshape } = map.reshape;
  return { ...map, groups: owningGroups(map), reshape: { ...reshape, aborts: reshape.aborts + 1 } };
}

function switchSlots(map: ReshapingMap, { target: id, step }: CommandOf<'switch-slots'>): ClusterMap {
  const { migration, ...reshape } = map.reshape;
  const target = targetOf(map);
  const isOtherFence = migration?.target !== id || migration.step !== step || migration.phase !== 'fenced';
  if (isOtherFence || target === undefined) return map;
  const sources = migratingGroups(map).filter((group) => group !== target);
  const movedBelow = shareOfSlots(map, target).last + 1;
  const emptied = sources.filter((group) => shareOfSlots(map, group).last < movedBelow);
  const groups = owningGroups(map).flatMap((group) => {
    if (!sources.includes(group)) return [group];
    const rest = emptied.includes(group) ? [] : [{ ...group, epoch: group.epoch + 1, movedBelow }];
    return group === sources[0] ? [asOwner(target, sources), ...rest] : rest;
  });
  const losses = emptied.flatMap(({ id: group, lossGeneration }) =>
    lossGeneration > 0 ? { group, lossGeneration } : [],
  );
  const { history } = map;
  return maybeFinish({
    ...map,
    groups,
    reshape: { ...reshape, aborts: 0 },
    history: { ...history, version: history.version + 1, droppedLosses: [...history.droppedLosses, ...losses] },
  });
}

/** The higher epoch keeps the IDs of transactions and the tokens of locks and misses unique for each slot (I72 d). */
function asOwner(target: Group, sources: readonly Group[]): Group {
  const stepsOf = ({ undone = 0, versionFloor }: Group): number => undone + Math.ceil(versionFloor / UNDONE_VERSIONS);
  return {
    ...target,
    epoch: Math.max(...[target, ...sources].map(({ epoch }) => epoch)) + 1,
    undone: Math.max(...sources.map(stepsOf)),
    loss: sources.map(({ loss }) => loss).reduce(moreSevere),
  };
}
