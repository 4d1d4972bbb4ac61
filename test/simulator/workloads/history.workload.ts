/** Sends single store requests, in all their forms, whose history must be linearizable. cluster.ts checks that. */
import type { Workload } from './workload.js';

export const HISTORY: Workload = {
  name: 'history',
  weight: 2,
  cannotBear: [],
  covers: [
    'request get',
    'request inspect',
    'request set',
    'request delete',
    'request increment',
    'request add',
    'request append',
    'raft write piece',
    'raft write finish',
    'raft write drop',
    'ecc command open',
    'ecc command put',
    'ecc command remove',
    'ecc command seal',
    'ecc command lose',
  ],
  start(run) {
    for (const client of run.world.clients) run.loop(() => client.perform(client.drawOperation()));
    return undefined;
  },
};
