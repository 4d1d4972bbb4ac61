/** A fixture with a primary's store, its recorder, and receivers that apply the recorded entries. */
import { headerOf, type EntryHeader } from '../../../src/core/replication/codecs/entry-codec.js';
import { EntryApplier, type ApplyHooks } from '../../../src/core/replication/partition-state.js';
import { EntryRecorder } from '../../../src/core/replication/recorded-store.js';
import { type KeyHash, SipKeyHash } from '../../../src/core/store/index/key-hash.js';
import { PartitionStore } from '../../../src/core/store/segments/partition-store.js';
import { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import type { SegmentStoreOptions } from '../../../src/core/store/segments/store-options.js';
import { withNewestFormats } from '../../support/newest-formats.js';
import { SEED, SMALL_LAYOUT, SMALL_MAX_KEY_BYTES } from '../store/store-fixture.js';

export const HASH: KeyHash = new SipKeyHash(SEED);

export interface RecordedStore {
  readonly store: SegmentStore;
  readonly recorder: EntryRecorder;
}

/** @param options.maxEntryBytes A small value splits entries. */
export function recordedStore(
  options: Partial<SegmentStoreOptions> & { readonly maxEntryBytes?: number } = {},
): RecordedStore {
  const { maxEntryBytes, partition: given, ...rest } = options;
  const partition = given ?? emptyPartition(rest.hash);
  const holder: { store?: SegmentStore } = {};
  const headerNow = (): EntryHeader => {
    if (holder.store === undefined) throw new Error('nothing is recorded before there is a store');
    return headerOf(holder.store);
  };
  const recorder = new EntryRecorder(partition, headerNow, maxEntryBytes);
  holder.store = withNewestFormats(
    new SegmentStore({
      hash: partition.hash,
      maxKeyBytes: SMALL_MAX_KEY_BYTES,
      ...rest,
      partition,
      intercept: () => recorder,
    }),
  );
  return { store: holder.store, recorder };
}

export function emptyPartition(hash = HASH): PartitionStore {
  return new PartitionStore(new SlabPool(), SMALL_LAYOUT, hash);
}

const NONE: ReadonlySet<number> = new Set();

/** Applies an entry to a store whose segments are all resident. */
export function apply(store: PartitionStore, entry: Uint8Array, hooks: Partial<ApplyHooks> = {}): EntryHeader {
  const noop = (): void => undefined;
  const applier = new EntryApplier(store, {
    awaited: NONE,
    onSealed: noop,
    onSealedDamaged: (number) => {
      throw new Error(`segment ${number} is another one here`);
    },
    onReleased: noop,
    onAwaitedReleased: noop,
    onLost: noop,
    ...hooks,
  });
  return applier.apply(entry);
}
