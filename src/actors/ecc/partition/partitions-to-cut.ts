/** Presents the partitions of which this node is primary to a capture (data/capture.ts). */
import { LIMITS } from '../../../base/limits.js';
import { interrupted } from '../../../service/capture-messages.js';
import { batchInProgress, type PartitionToCut } from '../../data/capture.js';
import type { LocalGroup } from '../local-group.js';
import type { PartitionRoutes } from '../transactions/transaction-deps.js';

export interface PartitionsToCutDeps {
  readonly k: number;
  readonly routes: PartitionRoutes;
  /** Runs work that may execute requests. */
  readonly guarded: (work: () => void) => void;
}

export function partitionsToCut(group: LocalGroup, { k, routes, guarded }: PartitionsToCutDeps): PartitionToCut[] {
  const { epoch } = group.replica;
  return group.services.flatMap((service, position): PartitionToCut | [] => {
    if (service === undefined) return [];
    const number = group.id * k + position;
    const checkRole = (): void => {
      if (service.hasEnded || !service.primary.serving || group.replica.epoch !== epoch)
        throw interrupted(`group ${group.id} has a failover or a handover`);
    };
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
          await routes.send({ type: 'count', partition: number }, LIMITS.defaultRequestTimeoutMs);
          checkRole();
        },
        rebuild: (segment) => group.recovery.rebuild(position, [segment], 'background'),
      },
    };
  });
}
