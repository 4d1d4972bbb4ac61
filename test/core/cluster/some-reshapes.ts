/** Test fixtures for the maps of a reshape. They begin with three groups of RS(2,1) on the first three of five nodes. */
import { assert } from '../../../src/base/assert.js';
import { defaultGroups } from '../../../src/core/cluster/default-layout.js';
import type { ClusterMap, Migration } from '../../../src/core/cluster/map/cluster-map.js';
import type { ReshapeCommand } from '../../../src/core/cluster/map/map-commands.js';
import { nextGroupId, nextIndexOf } from '../../../src/core/cluster/reshape/reshape.js';
import { applyAll, incarnationOf, newMap, nodes } from './some-maps.js';

type CommandOf<Type extends ReshapeCommand['type']> = Extract<ReshapeCommand, { readonly type: Type }>;

export const FIRST_MAP = newMap(2, 1);

export function reshapeTo(map: ClusterMap, k = 3, m = 2, groups = 5): CommandOf<'begin-reshape'> {
  const holders = defaultGroups(nodes(5), k, m, groups);
  return { type: 'begin-reshape', version: map.history?.version ?? 0, k, m, holders };
}

export function nextMigration(map: ClusterMap): CommandOf<'begin-migration'> {
  assert(map.reshape !== undefined, 'a reshape is in progress');
  const { to } = map.reshape;
  const members = (to.holders[nextIndexOf(map, to) ?? 0] ?? []).map((nodeId) => incarnationOf(Number(nodeId.slice(1))));
  return { type: 'begin-migration', target: nextGroupId(map), layout: to.layout, members };
}

export function stepOf({ reshape }: ClusterMap): Pick<Migration, 'target' | 'step'> {
  assert(reshape?.migration !== undefined, 'a migration is in progress');
  return { target: reshape.migration.target, step: reshape.migration.step };
}

export const begun = (map = FIRST_MAP, ...shape: readonly [k?: number, m?: number, groups?: number]): ClusterMap =>
  applyAll(map, [reshapeTo(map, ...shape)]);

export const copying = (map = begun()): ClusterMap => applyAll(map, [nextMigration(map)]);

export const inPhase = (map: ClusterMap, phase: Migration['phase']): ClusterMap =>
  applyAll(map, [{ type: 'advance-migration', ...stepOf(map), phase }]);

export const switched = (fenced: ClusterMap): ClusterMap =>
  applyAll(fenced, [{ type: 'switch-slots', ...stepOf(fenced) }]);

/** Returns the map after one more migration. */
export const migrated = (map = begun()): ClusterMap => switched(inPhase(copying(map), 'fenced'));

export const cancelled = (map: ClusterMap): ClusterMap =>
  applyAll(map, [{ type: 'cancel-reshape', layout: map.reshape?.to.layout ?? 0 }]);

export const finished = (map: ClusterMap): ClusterMap => (map.reshape === undefined ? map : finished(migrated(map)));
