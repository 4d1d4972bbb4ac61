/**
 * Draws the internal thresholds that a run lowers, so that its little data takes the paths of large data. Each seed
 * lowers another subset, because a path that is always taken hides its alternative (BUGGIFY in FoundationDB).
 */
import type { LIMITS } from '../../../src/base/limits.js';
import type { THRESHOLDS } from '../../../src/base/thresholds.js';
import type { Draw } from './draw.js';
import type { Parameters } from './parameters.js';

type Choices = readonly number[];

const KIB = 1024;

/** Beyond these, a program answers that it is too large, and the Redis port sends it again as a staged batch. */
const OF_STAGING = {
  // Each request counts towards the size of a transaction, in the Map store with the whole string.
  joinedPatchBytes: [1, 2 * KIB],
  newPagesPerWrite: [1, 4],
  unstagedKeys: [2, 6],
  scriptWrittenKeys: [1, 3],
  scriptWrittenFields: [2, 8],
  unstagedMembers: [1, 8],
};

const OF_THRESHOLDS = {
  ...OF_STAGING,
  pagesPerExtension: [1, 2],
  remoteFullReadBytes: [KIB, 4 * KIB],
  fastReplyBytes: [100, 2 * KIB],
  splitRenewalBytes: [1, 100],
  eagerDeleteBuckets: [1, 2],
  batchedFields: [2, 4],
  sweepStepBytes: [128, KIB],
  cachedBuckets: [1, 4],
  encodedFieldBytes: [64, KIB],
  checkedBuckets: [1, 4],
  unsavedPages: [1, 4],
  releasedPageBytes: [256, 2 * KIB],
  treeReadBytes: [64, KIB],
  chunkFields: [4, 32],
  compressedChangeBytes: [200, 2 * KIB],
  waitingRecordBytes: [500, 8 * KIB],
  waitingRecords: [1, 8],
  rewriteBytes: [200, 4 * KIB],
  advanceTimeBytes: [KIB, 8 * KIB],
  maintenanceStepBytes: [KIB, 8 * KIB],
  upkeepStepBytes: [KIB, 8 * KIB],
  removalReadAheadBytes: [100, 4 * KIB],
  pluggedRecords: [2, 8],
  maxPredecessors: [1, 3],
  ripeShare: [1 / 8, 1 / 2],
  fullEntryBytes: [1, 2 * KIB],
  droppedLogSlots: [1, 16],
  backlogChunkBytes: [64, KIB],
  inlineCompletionBytes: [1, 16],
  compactedCompletionBytes: [16, 128],
  unreleasedReplyBytes: [16, 500],
  deletesPerSlice: [1, 3],
  logWindowBytes: [8 * KIB, 64 * KIB],
  backupBatchBytes: [500, 8 * KIB],
  partsPerDrop: [1, 3],
  deferredMigrationKeys: [1, 4],
  fetchWindowBytes: [500, 8 * KIB],
  readsPerRebuild: [1, 3],
  recordsPerRebuild: [1, 4],
  recordCacheBytes: [500, 8 * KIB],
  recountedRecords: [1, 8],
  lostSegmentsPerEntry: [1, 3],
  eagerFetchBytes: [16, 256],
  snapshotCollectionBytes: [16, 256],
  prefetchBytes: [1, KIB],
  optimisticBatchKeys: [1, 4],
  optimisticValueBytes: [1, 100],
  includedValueBytes: [1, 100],
  gatheredKeys: [1, 2],
  sharedAttemptKeys: [2, 8],
  readsPerMessage: [1, 3],
  itemsPerResponse: [1, 4],
  inPlaceBytes: [100, 4 * KIB],
  itemsPerFetch: [1, 4],
  fieldsPerPage: [4, 32],
  bulkRunSets: [2, 4],
  bulkSetBytes: [2 * KIB, 8 * KIB],
  batchCalls: [1, 3],
  oneStepKeys: [2, 6],
  oneStepElements: [4, 32],
  singleCommandElements: [1, 8],
  singleCommandChanges: [1, 8],
  swappedNames: [1, 4],
  flushedReplyBytes: [1, 500],
} satisfies Record<keyof typeof THRESHOLDS, Choices>;

/** These limits bound buffers and steps. No client is refused because of them. */
const OF_LIMITS = {
  borrowedValueBytes: [300, KIB],
  maxFlushStepKeys: [2, 16],
  minScanVisits: [1, 16],
  maxReadMarks: [2, 16],
  maxRequestsPerRedisConnection: [16, 64],
  maxDataFrameBytes: [200, 8 * KIB],
  maxPartitionAppendBytes: [500, 8 * KIB],
  maxPartitionInflightBytes: [4 * KIB, 32 * KIB],
  maxPartitionUncommittedBytes: [16 * KIB, 64 * KIB],
  maxLearnerLogBytes: [64 * KIB, 256 * KIB],
  maxUndecidedLogBytes: [2 * KIB, 16 * KIB],
  minBacklogBytes: [8 * KIB, 64 * KIB],
  maxTransferSegments: [1, 3],
} satisfies Partial<Record<keyof typeof LIMITS, Choices>>;

/** The sizes of pages, tails, compressed blocks and buckets follow from this field of the segment layout. */
const OF_LAYOUT = { fragmentAboveBytes: [KIB, 2 * KIB, 4 * KIB] };

const CHOICES = { ...OF_LAYOUT, ...OF_THRESHOLDS, ...OF_LIMITS };

export type Thresholds = Readonly<Partial<Record<keyof typeof CHOICES, number>>>;

/** The percentage of the thresholds that a run lowers. */
const DENSITIES = [0, 15, 40, 75];

export function drawThresholds(draw: Draw): Thresholds {
  const density = draw.one('share of the thresholds', ...DENSITIES);
  // The layout decides the form of every large value, so it is lowered more often.
  const percentOf = (name: string): number => (name in OF_LAYOUT && density > 0 ? 70 : density);
  return Object.fromEntries(
    Object.entries(CHOICES)
      .filter(([name]) => draw.percent(`lowers ${name}`, percentOf(name)))
      .map(([name, values]) => [name, draw.one(`threshold ${name}`, ...values)]),
  );
}

/** Prepares a run for programs that bypass the Redis port, or for a store that cannot stage them. */
export function withoutEarlyStaging(parameters: Parameters): Parameters {
  const kept = Object.entries(parameters.thresholds ?? {}).filter(([name]) => !(name in OF_STAGING));
  return { ...parameters, thresholds: Object.fromEntries(kept) };
}
