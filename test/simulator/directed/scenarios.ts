/** Lists the directed scenarios by name. */
import { BACKUP_SCENARIOS } from './backup-scenarios.js';
import { BLIND_SCENARIOS } from './blind-scenarios.js';
import { BUG_SCENARIOS } from './bug-scenarios.js';
import { churnScenario } from './churn-scenario.js';
import { CLIENT_ORDER_SCENARIOS } from './client-order-scenarios.js';
import { COMMIT_SCENARIOS } from './commit-scenarios.js';
import { COMPRESSION_SCENARIOS } from './compression-scenarios.js';
import { DAMAGE_SCENARIOS } from './damage-scenarios.js';
import { DEAD_BYTE_SCENARIOS } from './dead-byte-scenarios.js';
import type { Scenario } from './director.js';
import { EVICTION_SCENARIOS } from './eviction-scenarios.js';
import { EXACTLY_ONCE_SCENARIOS } from './exactly-once-scenarios.js';
import { DEAD_STRIPE_SCENARIOS } from './dead-stripe-scenarios.js';
import { FLUSH_SCENARIOS } from './flush-scenarios.js';
import { FOLD_SCENARIOS } from './fold-scenarios.js';
import { GRANT_SCENARIOS } from './grant-scenarios.js';
import { GRAY_SCENARIOS } from './gray-scenarios.js';
import { GROWTH_SCENARIOS } from './growth-scenarios.js';
import { HEALING_SCENARIOS } from './healing-scenarios.js';
import { KEY_USE_SCENARIOS } from './key-use-scenarios.js';
import { LEASE_SCENARIOS } from './lease-scenarios.js';
import { LINK_SCENARIOS } from './link-scenarios.js';
import { LOCK_SCENARIOS } from './lock-scenarios.js';
import { MAP_SCENARIOS } from './map-scenarios.js';
import { NOTICE_SCENARIOS } from './notice-scenarios.js';
import { MISS_SCENARIOS } from './miss-scenarios.js';
import { OPTIMISTIC_SCENARIOS } from './optimistic-scenarios.js';
import { OVERLOAD_SCENARIOS } from './overload-scenarios.js';
import { OVERRIDE_SCENARIOS } from './override-scenarios.js';
import { PARITY_FILE_SCENARIOS } from './parity-file-scenarios.js';
import { PLUG_FAULT_SCENARIOS } from './plug-fault-scenarios.js';
import { PLUG_SCENARIOS } from './plug-scenarios.js';
import { RAFT_SCENARIOS } from './raft-scenarios.js';
import { RANGE_SCENARIOS } from './range-scenarios.js';
import { REPLAY_SCENARIOS } from './replay-scenarios.js';
import { REPLICATION_SCENARIOS } from './replication-scenarios.js';
import { RESERVATION_SCENARIOS } from './reservation-scenarios.js';
import { RESHAPE_FAULT_SCENARIOS } from './reshape-fault-scenarios.js';
import { RESHAPE_MEMORY_SCENARIOS } from './reshape-memory-scenarios.js';
import { RESHAPE_SCENARIOS } from './reshape-scenarios.js';
import { RESTART_SCENARIOS } from './restart-scenarios.js';
import { RETAINED_SCENARIOS } from './retained-scenarios.js';
import { SAVED_COPY_SCENARIOS } from './saved-copy-scenarios.js';
import { SETTING_SCENARIOS } from './setting-scenarios.js';
import { SPLICE_SCENARIOS } from './splice-scenarios.js';
import { STAGED_SCENARIOS } from './staged-scenarios.js';
import { VOID_WRITE_SCENARIOS } from './void-write-scenarios.js';
import { VOTER_SCENARIOS } from './voter-scenarios.js';

export const SCENARIOS: ReadonlyMap<string, Scenario> = new Map(
  Object.entries({
    ...LOCK_SCENARIOS,
    ...MISS_SCENARIOS,
    ...OPTIMISTIC_SCENARIOS,
    ...BLIND_SCENARIOS,
    ...COMMIT_SCENARIOS,
    ...EXACTLY_ONCE_SCENARIOS,
    ...CLIENT_ORDER_SCENARIOS,
    ...STAGED_SCENARIOS,
    ...SPLICE_SCENARIOS,
    ...RESERVATION_SCENARIOS,
    ...LEASE_SCENARIOS,
    ...LINK_SCENARIOS,
    ...GRAY_SCENARIOS,
    ...OVERLOAD_SCENARIOS,
    ...OVERRIDE_SCENARIOS,
    ...PLUG_SCENARIOS,
    ...PLUG_FAULT_SCENARIOS,
    'drawn events follow plugs': churnScenario(1),
    ...RANGE_SCENARIOS,
    ...RAFT_SCENARIOS,
    ...REPLAY_SCENARIOS,
    ...REPLICATION_SCENARIOS,
    ...RETAINED_SCENARIOS,
    ...SAVED_COPY_SCENARIOS,
    ...BACKUP_SCENARIOS,
    ...EVICTION_SCENARIOS,
    ...FLUSH_SCENARIOS,
    ...DEAD_STRIPE_SCENARIOS,
    ...FOLD_SCENARIOS,
    ...PARITY_FILE_SCENARIOS,
    ...GRANT_SCENARIOS,
    ...NOTICE_SCENARIOS,
    ...KEY_USE_SCENARIOS,
    ...SETTING_SCENARIOS,
    ...COMPRESSION_SCENARIOS,
    ...BUG_SCENARIOS,
    ...DAMAGE_SCENARIOS,
    ...DEAD_BYTE_SCENARIOS,
    ...MAP_SCENARIOS,
    ...RESTART_SCENARIOS,
    ...GROWTH_SCENARIOS,
    ...HEALING_SCENARIOS,
    ...VOID_WRITE_SCENARIOS,
    ...VOTER_SCENARIOS,
    ...RESHAPE_SCENARIOS,
    ...RESHAPE_FAULT_SCENARIOS,
    ...RESHAPE_MEMORY_SCENARIOS,
  }),
);
