/** Provides the containment of a node that has no cluster around it. */
import { NULL_LOGGER } from '../../src/base/log.js';
import { eventLoopScheduler, type Scheduler } from '../../src/base/scheduling/scheduler.js';
import { Containment } from '../../src/service/containment/containment.js';
import { InternalErrors } from '../../src/service/containment/internal-errors.js';
import type { PrimaryPartition } from '../../src/core/replication/replica.js';
import type { PartitionServiceDeps } from '../../src/actors/ecc/partition/partition-deps.js';
import { ErrorBoundary } from '../../src/actors/ecc/partition/error-boundary.js';
import { Quarantines } from '../../src/core/cluster/containment/quarantines.js';

export const rethrow = (error: unknown): never => {
  throw error;
};

/** Returns the dependencies of a partition's service that throws its internal errors to the test. */
export function uncontained(
  primary: PrimaryPartition,
): Pick<PartitionServiceDeps, 'boundary' | 'quarantines' | 'isPaused'> {
  const boundary = new ErrorBoundary({ primary, contain: rethrow, record: rethrow });
  return { boundary, quarantines: () => new Quarantines(), isPaused: () => false };
}

/** Its changes take effect locally, and are never committed. */
export function localContainment(scheduler: Scheduler = eventLoopScheduler, nodeId = 'n1'): Containment {
  return new Containment({
    nodeId,
    errors: new InternalErrors(),
    scheduler,
    logger: NULL_LOGGER,
    wallMs: () => 0,
    commit: () => new Promise(() => undefined),
  });
}
