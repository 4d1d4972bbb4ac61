/**
 * Runs transactions and scripts across partitions (transaction-clients.ts). Directed scenarios share their history, so
 * the end of every run checks it.
 */
import { withoutEarlyStaging } from '../scenario/threshold-parameters.js';
import type { Workload } from './workload.js';

export const TRANSACTIONS: Workload = {
  name: 'transactions',
  cannotBear: ['the Map store'],
  covers: ['raft write stage', 'raft write step', 'raft write resolve'],
  prepare: withoutEarlyStaging,
  start({ world }) {
    world.transactions.start();
    return undefined;
  },
};
