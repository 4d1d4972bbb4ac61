/** A store starts with the formats of the first release, as the replay of an old log requires. Tests raise them. */
import { NEWEST_FORMATS } from '../../src/core/store/formats.js';
import { type MemoryRules, NO_LIMIT } from '../../src/core/store/reclaim/memory-limiter.js';
import { SegmentKvStore, type SegmentKvStoreOptions } from '../../src/core/store/segment-kv-store.js';
import type { SegmentStore } from '../../src/core/store/segments/segment-store.js';

export { NEWEST_FORMATS };

/** The rules of a store without a memory limit at the newest cluster version. */
export const NEWEST_RULES: MemoryRules = { ...NO_LIMIT, ...NEWEST_FORMATS };

export function withNewestFormats(store: SegmentStore): SegmentStore {
  Object.assign(store.partition.formats, NEWEST_FORMATS);
  store.partition.formats.adoptPrimaryFormats();
  store.evictor.adoptRules();
  return store;
}

export function newestStore(options?: SegmentKvStoreOptions): SegmentKvStore {
  const store = new SegmentKvStore(options);
  store.setMemoryRules(NEWEST_RULES);
  return store;
}
