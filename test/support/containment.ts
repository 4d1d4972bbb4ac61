/** Provides the containment of a node that has no cluster around it. */
import { NULL_LOGGER } from '../../src/base/log.js';
import { eventLoopScheduler, type Scheduler } from '../../src/base/scheduling/scheduler.js';
import { Containment } from '../../src/service/containment/containment.js';
import { InternalErrors } from '../../src/service/containment/internal-errors.js';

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
