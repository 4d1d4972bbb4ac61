import { unlimitedMemory } from '../../support/unlimited-memory.js';
import { beforeEach, describe, expect, test } from 'vitest';
import type { Incarnation, NodeId } from '../../../src/base/ids.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import { EMPTY_HEADER } from '../../../src/core/replication/codecs/entry-codec.js';
import type { Append, AppendReply } from '../../../src/core/replication/messages.js';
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
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import { runDelayedAck } from './delayed-ack.js';
import { type Effect, recordingPort } from './recording-port.js';
import { rethrow } from '../../support/containment.js';

const member = (name: string, generation = 1): GroupMember => ({
  nodeId: name as NodeId,
  incarnation: generation as Incarnation,
});
const [b, c] = [member('b'), member('c')];
const KEY = new TextEncoder().encode('fruit');
const VALUE = new TextEncoder().encode('cherry');
const NOW = 1_000;

let effects: Effect[];
let primary: Primary;

beforeEach(() => {
  effects = [];
  const store = new PartitionStore(new SlabPool(), STANDARD_LAYOUT, new SipKeyHash({ low: 1, high: 2 }));
  const state: PartitionState = {
    store,
    log: new PartitionLog(),
    appliedIndex: 0,
    header: EMPTY_HEADER,
    notes: new Notes(),
  };
  primary = new Primary(
    {
      name: { group: 0, position: 0 },
      state,
      folds: undefined,
      isPrimaryOf: () => false,
      discardOwnShards: () => [],
      onError: rethrow,
      newStore: () => new RecordedStore(state),
      memory: unlimitedMemory(),
      sums: new MemorySumsCache(() => ({ heldBytes: 0, reservedBytes: 0 })),
      pace: new TransferPace(),
      passes: new SegmentPasses(),
      port: recordingPort(effects),
    },
    { epoch: 2, replicas: [b, c], learners: [], versionFloor: 1_000_000 },
  );
});

function reply(from: GroupMember, index: number, changed: Partial<AppendReply> = {}): void {
  const message: AppendReply = {
    type: 'append-reply',
    group: 0,
    position: 0,
    status: 'matched',
    epoch: 2,
    joinIndex: 0,
    index,
    appliedIndex: 0,
    freeBytes: Number.MAX_SAFE_INTEGER,
    pressure: 'none',
    ...changed,
  };
  primary.onAppendReply(from, message, NOW);
}

function set(): number {
  const { index } = primary.change(() => primary.store.set(KEY, VALUE, primary.lastIndex + 1, NOW));
  primary.flush(NOW);
  return index;
}

function appendsTo(peer: GroupMember): Append[] {
  return effects.flatMap((effect) =>
    effect.type === 'send' && effect.to === peer.nodeId && effect.message.type === 'append' ? [effect.message] : [],
  );
}

describe('a new primary', () => {
  test('opens its epoch with an empty Append to every replica', () => {
    primary.flush(NOW);
    expect(appendsTo(b)).toMatchObject([{ epoch: 2, prevIndex: 0, entries: [] }]);
    expect(appendsTo(c)).toHaveLength(1);
  });

  test('serves when all members have promised, not before', () => {
    reply(b, 0);
    expect(primary.serving).toBe(false);
    reply(c, 0);
    expect(primary.serving).toBe(true);
    expect(effects).toContainEqual({ type: 'roles-changed' });
  });

  test('ignores the promise of an earlier incarnation of a member', () => {
    reply(b, 0);
    reply(member('c', 7), 0);
    expect(primary.serving).toBe(false);
  });
});

describe('a change', () => {
  beforeEach(() => {
    reply(b, 0);
    reply(c, 0);
  });

  test('is committed when all members have it', () => {
    const index = set();
    reply(b, index);
    expect(primary.commitIndex).toBe(0);
    reply(c, index);
    expect(primary.commitIndex).toBe(index);
    expect(effects).toContainEqual({ type: 'committed', position: 0, index });
  });

  test('keeps the primary active until its commit is announced', () => {
    const index = set();
    for (const member of [b, c]) reply(member, index);
    expect(primary.isIdle).toBe(false);
    primary.flush(NOW + 10);
    expect(primary.isIdle).toBe(true);
    const before = effects.length;
    primary.flush(NOW + 60_000);
    expect(effects).toHaveLength(before);
  });

  test('is not committed by an acknowledgement of another epoch (I5)', () => {
    const index = set();
    reply(b, index);
    reply(c, index, { epoch: 1 });
    expect(primary.commitIndex).toBe(0);
  });

  test('is not committed by an acknowledgement beyond the log', () => {
    const index = set();
    reply(b, index);
    reply(c, index + 1);
    expect(primary.commitIndex).toBe(0);
  });

  test('delays replies about its key until it is committed (I7)', () => {
    const tag = primary.store.partition.hash.keyTag(KEY, 0, KEY.length);
    const index = set();
    expect(primary.versions.uncommittedIndexOf(tag)).toBe(index);
    reply(b, index);
    reply(c, index);
    expect(primary.versions.uncommittedIndexOf(tag)).toBe(0);
  });

  test('is committed by the remaining members when one leaves', () => {
    const index = set();
    reply(b, index);
    primary.onConfiguration({ epoch: 3, replicas: [b], learners: [], versionFloor: 1_000_000 });
    expect(primary.commitIndex).toBe(0);
    reply(b, index, { epoch: 3 });
    expect(primary.commitIndex).toBe(index);
  });

  test('is rolled back when the primary steps down before it is committed', () => {
    set();
    const { store } = primary;
    primary.resign();
    expect(store.partition.index.size).toBe(0);
    expect(primary.serving).toBe(false);
  });
});

test('an acknowledgement that was delayed for two epochs does not count for entries that have been replaced (I5)', () => {
  expect(runDelayedAck).not.toThrow();
});

test('a primary that has stepped down serves again only in a newer epoch', () => {
  reply(b, 0);
  reply(c, 0);
  primary.letGo(2);
  expect(primary.serving).toBe(false);
  primary.onConfiguration({ epoch: 3, replicas: [b, c], learners: [], versionFloor: 1_000_000 });
  expect(primary.serving).toBe(true);
});

test('a primary near the end of its index range refuses writes', () => {
  reply(b, 0);
  reply(c, 0);
  expect(primary.isFull).toBe(false);
  primary.onConfiguration({ epoch: 2, replicas: [b, c], learners: [], versionFloor: 10 });
  expect(primary.isFull).toBe(true);
});

describe('a replica that does not respond', () => {
  const LARGE = new Uint8Array(LIMITS.maxPartitionAppendBytes);

  beforeEach(() => {
    reply(b, 0);
    reply(c, 0);
  });

  function setLarge(): void {
    primary.change(() => primary.store.set(KEY, LARGE, primary.lastIndex + 1, NOW));
    primary.flush(NOW);
  }

  test('is sent no more than its window', () => {
    for (let i = 0; i < 12; i++) setLarge();
    const sent = appendsTo(b).flatMap(({ entries }) => entries);
    const bytes = sent.reduce((sum, entry) => sum + entry.bytes.length, 0);
    expect(bytes).toBeGreaterThanOrEqual(LIMITS.maxPartitionInflightBytes);
    expect(bytes).toBeLessThanOrEqual(
      LIMITS.maxPartitionInflightBytes + LIMITS.maxPartitionAppendBytes + LIMITS.maxEntryBytes,
    );
  });

  test('applies backpressure to its primary until it has caught up', () => {
    let writes = 0;
    while (!primary.isFull && writes < 1_000) {
      setLarge();
      writes++;
    }
    expect(writes).toBeGreaterThan(1);
    expect(writes * LARGE.length).toBeLessThanOrEqual(LIMITS.maxPartitionUncommittedBytes + LARGE.length);
    reply(b, primary.lastIndex);
    reply(c, primary.lastIndex);
    expect(primary.isFull).toBe(false);
  });

  test('is probed after a while, without a full retransmission', () => {
    set();
    primary.flush(NOW);
    const before = appendsTo(b).length;
    primary.flush(NOW + 1_000);
    const again = appendsTo(b).slice(before);
    expect(again).toMatchObject([{ prevIndex: primary.lastIndex, entries: [] }]);
  });
});
