/** Presents the partitions of which this node is primary to a capture (snapshots/capture.ts). */
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { type ClusterMap, type Group, kOf } from '../../../core/cluster/map/cluster-map.js';
import { slotTableOf } from '../../../core/cluster/map/slot-table.js';
import { owningGroups } from '../../../core/cluster/reshape/reshape.js';
import { type CutNumbering, interrupted } from '../../../service/capture-messages.js';
import { batchInProgress, type PartitionToCut } from '../../snapshots/capture.js';
import type { LocalGroup } from '../local-group.js';
import type { PartitionRoutes } from '../transactions/transaction-deps.js';

export function numberingOf(map: ClusterMap): CutNumbering | undefined {
  return map.history && { version: map.history.version, partitions: dataPositionsIn(owningGroups(map)) };
}

function dataPositionsIn(groups: readonly Group[]): number {
  return groups.reduce((sum, group) => sum + kOf(group), 0);
}

export interface PartitionsToCutDeps {
  readonly map: ClusterMap;
  readonly routes: PartitionRoutes;
  /** Runs work that may execute requests. */
  readonly guarded: (work: () => void) => void;
}

export function partitionsToCut(group: LocalGroup, { map, routes, guarded }: PartitionsToCutDeps): PartitionToCut[] {
  if (group.isImporting) return [];
  // A partition without slots is cut too, so that the numbers are those of the data positions in the map's report.
  const first = dataPositionsIn(
    map.groups.slice(
      0,
      map.groups.findIndex(({ id }) => id === group.id),
    ),
  );
  const slots = slotTableOf(map);
  const { epoch } = group.replica;
  return group.services.flatMap((service, position): PartitionToCut | [] => {
    if (service === undefined) return [];
    const number = first + position;
    const owned = slots.ranges.find((range) => range.group === group.id && range.position === position);
    const checkRole = (): void => {
      if (service.hasEnded || !service.primary.serving || group.replica.epoch !== epoch)
        throw interrupted(`group ${group.id} has a failover or a handover`);
    };
    if (service.migrationStage !== 'open') throw new DcacheError('OVERLOADED', 'hash slots are changing their owner');
    checkRole();
    if (service.primary.notes.batchBytes > 0) throw batchInProgress();
    return {
      number,
      settled: () => {
        checkRole();
        return service.hasIntents ? undefined : { store: service.primary.store, timeMs: service.timeMs };
      },
      primary: {
        lastIndex: () => service.primary.lastIndex,
        setPaused: (isPaused) => guarded(() => service.setPaused(isPaused)),
        confirm: async () => {
          // A count depends on the whole log, so its reply needs that to be committed, and the lease (I7, I4 e, I13).
          if (owned !== undefined)
            await routes.send({ type: 'count', partition: slots.addressOf(owned) }, LIMITS.defaultRequestTimeoutMs);
          checkRole();
        },
        tryFlush: (index) => {
          checkRole();
          // The next tick sends the request.
          service.primary.requestFlush(index);
          return service.primary.durableIndex >= index;
        },
        rebuild: (segment) => group.recovery.rebuild(position, [segment], 'background'),
      },
    };
  });
}
