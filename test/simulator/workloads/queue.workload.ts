/** Runs clients that block for the elements of a list, and checks the order in which they are served (queues/). */
import { QueueClients } from '../queues/queue-clients.js';
import { withoutEarlyStaging } from '../scenario/threshold-parameters.js';
import type { Workload } from './workload.js';

export const QUEUE: Workload = {
  name: 'queue',
  // Most runs exclude it.
  weight: 4,
  // It listens to the nodes' events itself, and the Map store reports no changes.
  cannotBear: ['memory limits', 'declared losses', 'undone writes', 'flushes', 'keyspace events', 'the Map store'],
  covers: [],
  prepare: withoutEarlyStaging,
  start(run) {
    const clients = new QueueClients(run.world, run.prng);
    clients.start();
    return async () => {
      let isFinished = false;
      void clients.finish().then(() => (isFinished = true));
      await run.until('', () => {
        run.problem = clients.problem ?? run.problem;
        return isFinished;
      });
    };
  },
};
