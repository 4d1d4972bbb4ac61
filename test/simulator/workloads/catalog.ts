/** Lists the workloads. catalog.test.ts fails if a file is missing here. */
import { assert } from '../../../src/base/assert.js';
import { APPLY_ERRORS } from './apply-errors.workload.js';
import { BACKUPS } from './backups.workload.js';
import { BLOCKING_POPS } from './blocking-pops.workload.js';
import { BUGS } from './bugs.workload.js';
import { COLD_STRIPES } from './cold-stripes.workload.js';
import { COMMANDS } from './commands.workload.js';
import { COMPUTED_VALUES } from './computed-values.workload.js';
import { CONSUMER_GROUPS } from './consumer-groups.workload.js';
import { DATABASE_MOVES } from './databases.workload.js';
import { DYING_SEGMENTS } from './dying-segments.workload.js';
import { EVENTS } from './events.workload.js';
import { EXPIRING_KEYS } from './expiring-keys.workload.js';
import { FLUSHES } from './flushes.workload.js';
import { FULL_CACHE } from './full-cache.workload.js';
import { FULL_QUEUE } from './full-queue.workload.js';
import { GET_OR_SET } from './get-or-set.workload.js';
import { HASHES } from './hashes.workload.js';
import { HISTORY } from './history.workload.js';
import { HOT_KEYS } from './hot-keys.workload.js';
import { JOINS } from './joins.workload.js';
import { KEY_PAIRS } from './key-pairs.workload.js';
import { LARGE_ELEMENTS } from './large-elements.workload.js';
import { MANUAL_FAILOVERS } from './manual-failovers.workload.js';
import { MULTI_KEY } from './multi-key.workload.js';
import { NEAR_CACHES } from './near-caches.workload.js';
import { PERMISSIONS } from './permissions.workload.js';
import { PIPELINES } from './pipelines.workload.js';
import { QUEUE } from './queue.workload.js';
import { RACES } from './races.workload.js';
import { REDIS_HISTORY } from './redis-history.workload.js';
import { REMOVALS } from './removals.workload.js';
import { RESHAPES } from './reshapes.workload.js';
import { SCANS } from './scans.workload.js';
import { SETTINGS } from './settings.workload.js';
import { STATUS } from './status.workload.js';
import { TRACKING } from './tracking.workload.js';
import { TRANSACTIONS } from './transactions.workload.js';
import { TTLS } from './ttls.workload.js';
import { USERS } from './users.workload.js';
import { WATCHED_COUNTERS } from './watched-counters.workload.js';
import { WHOLE_KEYSPACE } from './whole-keyspace.workload.js';
import type { Workload } from './workload.js';

export const WORKLOADS: readonly Workload[] = [
  APPLY_ERRORS,
  BACKUPS,
  BLOCKING_POPS,
  BUGS,
  COMMANDS,
  COMPUTED_VALUES,
  CONSUMER_GROUPS,
  DATABASE_MOVES,
  DYING_SEGMENTS,
  COLD_STRIPES,
  EVENTS,
  EXPIRING_KEYS,
  FLUSHES,
  FULL_CACHE,
  FULL_QUEUE,
  GET_OR_SET,
  HASHES,
  HISTORY,
  HOT_KEYS,
  JOINS,
  KEY_PAIRS,
  LARGE_ELEMENTS,
  MANUAL_FAILOVERS,
  MULTI_KEY,
  NEAR_CACHES,
  PERMISSIONS,
  PIPELINES,
  QUEUE,
  RACES,
  REDIS_HISTORY,
  REMOVALS,
  RESHAPES,
  SCANS,
  SETTINGS,
  STATUS,
  TRACKING,
  TRANSACTIONS,
  TTLS,
  USERS,
  WHOLE_KEYSPACE,
  WATCHED_COUNTERS,
];

export function workloadNamed(name: string): Workload {
  const workload = WORKLOADS.find((each) => each.name === name);
  assert(workload !== undefined, `there is a workload "${name}"`);
  return workload;
}
