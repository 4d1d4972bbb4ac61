/** Lists the classes in whose methods the simulator plants exceptions (planted-bugs.ts). */
import { Admission } from '../../../src/actors/ecc/partition/admission.js';
import { BulkPath } from '../../../src/actors/ecc/partition/bulk-path.js';
import { Decisions } from '../../../src/actors/ecc/partition/decisions.js';
import { LargeWrites } from '../../../src/actors/ecc/partition/large-writes.js';
import { PartitionFlush } from '../../../src/actors/ecc/partition/partition-flush.js';
import { PartitionScripts } from '../../../src/actors/ecc/partition/partition-scripts.js';
import { RequestRecords } from '../../../src/actors/ecc/partition/request-records.js';
import { SlowPath } from '../../../src/actors/ecc/partition/slow-path.js';
import { BatchWrites } from '../../../src/actors/ecc/transactions/batch-writes.js';
import { LockTable } from '../../../src/actors/ecc/transactions/lock-table.js';
import { Participant } from '../../../src/actors/ecc/transactions/participant.js';
import { PartitionLocks } from '../../../src/actors/ecc/transactions/partition-locks.js';
import { EntryWriter } from '../../../src/core/replication/codecs/entry-codec.js';
import { Discards } from '../../../src/core/replication/discard/discards.js';
import { KeyVersions } from '../../../src/core/replication/key-versions.js';
import { ReleaseQueue } from '../../../src/core/replication/memory/release-queue.js';
import { Notes } from '../../../src/core/replication/notes.js';
import { ParityFolds } from '../../../src/core/replication/parity-folds.js';
import { ParityShards } from '../../../src/core/replication/parity-shards.js';
import { PartitionLog } from '../../../src/core/replication/partition-log.js';
import { EntryApplier } from '../../../src/core/replication/partition-state.js';
import { AppendSender } from '../../../src/core/replication/peers.js';
import { Receiver } from '../../../src/core/replication/receiver.js';
import { EntryRecorder } from '../../../src/core/replication/recorded-store.js';
import { IncomingStream } from '../../../src/core/replication/resync/incoming-stream.js';
import { Learners } from '../../../src/core/replication/resync/learners.js';
import { TransferStream } from '../../../src/core/replication/resync/transfer-stream.js';
import { CollectionDraft } from '../../../src/core/store/collections/collection-draft.js';
import { CollectionStore } from '../../../src/core/store/collections/collection-store.js';
import { LazyFree } from '../../../src/core/store/collections/lazy-free.js';
import { CompletionTable } from '../../../src/core/store/completions/completion-table.js';
import { RecordContents } from '../../../src/core/store/compression/record-contents.js';
import { Plugger } from '../../../src/core/store/holes/plugger.js';
import { HashIndex } from '../../../src/core/store/index/hash-index.js';
import { KvDecisions } from '../../../src/core/store/kv-decisions.js';
import { TransactionOverlay } from '../../../src/core/store/overlay/transaction-overlay.js';
import { Cleaner } from '../../../src/core/store/reclaim/cleaner.js';
import { Evictor } from '../../../src/core/store/reclaim/evictor.js';
import { Expirer } from '../../../src/core/store/reclaim/expirer.js';
import { MemoryLimiter } from '../../../src/core/store/reclaim/memory-limiter.js';
import { Reclaim } from '../../../src/core/store/reclaim/reclaim.js';
import { SpaceAllocator } from '../../../src/core/store/reclaim/space-allocator.js';
import { PartitionStore } from '../../../src/core/store/segments/partition-store.js';
import { Placement } from '../../../src/core/store/segments/placement.js';
import { RecordLookup } from '../../../src/core/store/segments/record-lookup.js';
import { Maintenance } from '../../../src/core/store/reclaim/maintenance.js';
import { ExpiryChanges } from '../../../src/core/store/segments/expiry-changes.js';
import { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { SegmentTable } from '../../../src/core/store/segments/segment-table.js';
import { Values } from '../../../src/core/store/segments/values.js';
import { StagedBatch } from '../../../src/core/store/staged/staged-batch.js';
import { KeyEventBuffer } from '../../../src/core/store/watch/key-event-buffer.js';

export const BUG_SITES: readonly { readonly name: string; readonly prototype: object }[] = [
  Admission,
  AppendSender,
  BatchWrites,
  BulkPath,
  Cleaner,
  CollectionDraft,
  CollectionStore,
  CompletionTable,
  Decisions,
  Discards,
  EntryApplier,
  EntryRecorder,
  EntryWriter,
  Evictor,
  Expirer,
  HashIndex,
  IncomingStream,
  KeyEventBuffer,
  KeyVersions,
  KvDecisions,
  LargeWrites,
  LazyFree,
  Learners,
  LockTable,
  MemoryLimiter,
  Notes,
  ParityFolds,
  ParityShards,
  Participant,
  PartitionFlush,
  PartitionLocks,
  PartitionLog,
  PartitionScripts,
  PartitionStore,
  Placement,
  Plugger,
  Receiver,
  Reclaim,
  RecordContents,
  RecordLookup,
  ReleaseQueue,
  RequestRecords,
  SegmentStore,
  ExpiryChanges,
  Maintenance,
  SegmentTable,
  SlowPath,
  SpaceAllocator,
  StagedBatch,
  TransactionOverlay,
  TransferStream,
  Values,
];
