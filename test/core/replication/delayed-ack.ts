/**
 * Plays an interleaving that random runs rarely reach. An acknowledgement is delayed until its receiver is primary of
 * the partition again, an epoch later, with different entries at the same indexes. By then its sender has dropped the
 * entries that it acknowledges.
 */
import { assert } from '../../../src/base/assert.js';
import type { Incarnation, NodeId } from '../../../src/base/ids.js';
import { EMPTY_HEADER } from '../../../src/core/replication/codecs/entry-codec.js';
import type { AppendReply } from '../../../src/core/replication/messages.js';
import { Notes } from '../../../src/core/replication/notes.js';
import { PartitionLog } from '../../../src/core/replication/partition-log.js';
import type { PartitionState } from '../../../src/core/replication/partition-state.js';
import { Primary } from '../../../src/core/replication/primary.js';
import { RecordedStore } from '../../../src/core/replication/recorded-store.js';
import { MemorySumsCache } from '../../../src/core/replication/resync/memory-sums-cache.js';
import { SegmentPasses } from '../../../src/core/replication/resync/segment-passes.js';
import { TransferPace } from '../../../src/core/replication/resync/transfer-pace.js';
import { SipKeyHash } from '../../../src/core/store/index/key-hash.js';
import { STANDARD_LAYOUT } from '../../../src/core/store/segments/layout.js';
import { PartitionStore } from '../../../src/core/store/segments/partition-store.js';
import { unlimitedMemory } from '../../support/unlimited-memory.js';
import { recordingPort } from './recording-port.js';
import { rethrow } from '../../support/containment.js';

const REPLICA = { nodeId: 'b' as NodeId, incarnation: 1 as Incarnation };
const KEY = new TextEncoder().encode('fruit');
const VALUE = new TextEncoder().encode('cherry');
const NOW_MS = 1_000;
const EPOCH = 3;

/**
 * Throws if the primary of epoch 3 counts an acknowledgement that its replica sent in epoch 1, when the same node was
 * primary.
 */
export function runDelayedAck(): void {
  const memory = unlimitedMemory();
  const store = new PartitionStore(memory.pool, STANDARD_LAYOUT, new SipKeyHash({ low: 1, high: 2 }));
  const state: PartitionState = {
    store,
    log: new PartitionLog(),
    appliedIndex: 0,
    header: EMPTY_HEADER,
    notes: new Notes(),
  };
  const primary = new Primary(
    {
      name: { group: 0, position: 0 },
      state,
      folds: undefined,
      isPrimaryOf: () => false,
      discardOwnShards: () => [],
      onError: rethrow,
      newStore: () => new RecordedStore(state),
      memory,
      sums: new MemorySumsCache(() => ({ heldBytes: 0, reservedBytes: 0 })),
      pace: new TransferPace(),
      passes: new SegmentPasses(),
      port: recordingPort([]),
    },
    { epoch: EPOCH, replicas: [REPLICA], learners: [], versionFloor: 1_000_000 },
  );
  const acknowledge = (epoch: number, index: number): void => {
    const reply: AppendReply = {
      type: 'append-reply',
      group: 0,
      position: 0,
      status: 'matched',
      epoch,
      joinIndex: 0,
      index,
      appliedIndex: 0,
      freeBytes: 0,
      pressure: 'none',
    };
    primary.onAppendReply(REPLICA, reply, NOW_MS);
  };
  acknowledge(EPOCH, 0); // the promise
  const { index } = primary.change(() => primary.store.set(KEY, VALUE, 1, NOW_MS));
  primary.flush(NOW_MS);
  acknowledge(1, index); // of the entry that was there in epoch 1, and that epoch 2 has replaced
  assert(primary.commitIndex < index, 'I5: an acknowledgement counts in its own epoch only');
  acknowledge(EPOCH, index);
  assert(primary.commitIndex === index, 'the acknowledgement of this epoch commits it');
}
