/** A store starts with the formats of the first release, as the replay of an old log requires. Tests raise them. */
import {
  FORMAT_RULES,
  formatRulesOf,
  type MemoryRules,
  NO_LIMIT,
} from '../../src/core/store/reclaim/memory-limiter.js';
import { SegmentKvStore, type SegmentKvStoreOptions } from '../../src/core/store/segment-kv-store.js';
import type { SegmentStore } from '../../src/core/store/segments/segment-store.js';

export const NEWEST_FORMATS = formatRulesOf(FORMAT_RULES.length);

/** The rules of a store without a memory limit at the newest cluster version. */
export const NEWEST_RULES: MemoryRules = { ...NO_LIMIT, ...NEWEST_FORMATS };

export function withNewestFormats(store: SegmentStore): SegmentStore {
  Object.assign(store.limiter, NEWEST_FORMATS);
  const { partition } = store;
  partition.logsRenewals = partition.logsSparseReleases = partition.logsOverrides = partition.logsPlugs = true;
  partition.logsDueTimes = true;
  store.evictor.adoptRules();
  return store;
}

export function newestStore(options?: SegmentKvStoreOptions): SegmentKvStore {
  const store = new SegmentKvStore(options);
  store.setMemoryRules(NEWEST_RULES);
  return store;
}
