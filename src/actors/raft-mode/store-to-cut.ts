/** Offers the store of raft mode to a capture, as its only partition (actors/snapshots/capture.ts). */
import { LIMITS } from '../../base/limits.js';
import type { SegmentKvStore } from '../../core/store/segment-kv-store.js';
import { awaitReply } from '../../service/ask.js';
import { batchInProgress, type PartitionToCut } from '../snapshots/capture.js';
import type { DataSide } from './data-side.js';
import type { Router } from './raft-router.js';

export async function storeToCut(
  store: SegmentKvStore,
  router: Router,
  dataSide: DataSide,
): Promise<readonly PartitionToCut[]> {
  if (!store.batches.isEmpty) throw batchInProgress();
  // A read is answered here once this node has applied its ReadIndex.
  await awaitReply((caller) => router.ask({ type: 'count' }, LIMITS.defaultRequestTimeoutMs, false, caller));
  const settled: PartitionToCut['settled'] = () =>
    dataSide.isBetweenEntries && store.batches.isEmpty
      ? { store: store.segmentStore, timeMs: router.readTimeMs() }
      : undefined;
  return [{ number: 0, settled }];
}
