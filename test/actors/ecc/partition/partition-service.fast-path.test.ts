/**
 * Tests that the fast path and the slow path of a set (partition-service.ts, slow-path.ts) write the same data, each on
 * a real primary.
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Decisions } from '../../../../src/actors/ecc/partition/decisions.js';
import { PartitionService } from '../../../../src/actors/ecc/partition/partition-service.js';
import type { Incarnation, NodeId } from '../../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import { ValueCompressor } from '../../../../src/core/compression/value-compressor.js';
import { EMPTY_HEADER } from '../../../../src/core/replication/codecs/entry-codec.js';
import { Notes } from '../../../../src/core/replication/notes.js';
import { PartitionLog } from '../../../../src/core/replication/partition-log.js';
import type { PartitionState } from '../../../../src/core/replication/partition-state.js';
import { Primary } from '../../../../src/core/replication/primary.js';
import { RecordedStore } from '../../../../src/core/replication/recorded-store.js';
import { MemorySumsCache } from '../../../../src/core/replication/resync/memory-sums-cache.js';
import { SegmentPasses } from '../../../../src/core/replication/resync/segment-passes.js';
import { TransferPace } from '../../../../src/core/replication/resync/transfer-pace.js';
import { bulkSetOf } from '../../../../src/protocol/bulk-sets.js';
import { SipKeyHash } from '../../../../src/core/store/index/key-hash.js';
import { ALWAYS, NO_EXPIRY, type KvRequest, type SetRequest } from '../../../../src/protocol/requests.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { type Effect, recordingPort } from '../../../core/replication/recording-port.js';
import { pendingRequest } from '../../../support/callers.js';
import { recompressionFor } from '../../../support/compression.js';
import { runs } from '../../../support/effort.js';
import { unlimitedMemory } from '../../../support/unlimited-memory.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';
import { ONLY_PARTITION, bytes, set } from './served-partition.js';
import { rethrow, uncontained } from '../../../support/containment.js';

const REPLICA = { nodeId: 'b' as NodeId, incarnation: 1 as Incarnation };

/** Creates a partition with one replica, which acknowledges at the end of each event-loop iteration. */
class Led {
  readonly effects: Effect[] = [];
  readonly outcomes: unknown[] = [];
  nowMs = 1_000_000;
  /** The number of sets that bypassed the slow path. */
  atOnce = 0;
  private readonly state: PartitionState;
  private readonly primary: Primary;
  private readonly service: PartitionService;
  private general = 0;

  constructor(takesSlowPath: boolean) {
    const store = new PartitionStore(new SlabPool(), STANDARD_LAYOUT, new SipKeyHash({ low: 1, high: 2 }));
    const state = (this.state = {
      store,
      log: new PartitionLog(),
      appliedIndex: 0,
      header: EMPTY_HEADER,
      notes: new Notes(),
    });
    const compressor = new ValueCompressor();
    const primary = (this.primary = new Primary(
      {
        name: { group: 0, position: 0 },
        state,
        folds: undefined,
        isPrimaryOf: () => false,
        discardOwnShards: () => [],
        onError: rethrow,
        memory: unlimitedMemory(),
        pace: new TransferPace(),
        passes: new SegmentPasses(),
        port: recordingPort(this.effects),
        newStore: () => new RecordedStore(state, { compressor }),
        sums: new MemorySumsCache(() => ({ heldBytes: 0, reservedBytes: 0 })),
      },
      { epoch: 1, replicas: [REPLICA], learners: [], versionFloor: 1_000_000 },
    ));
    const scheduler = new VirtualScheduler();
    const ignore = (): undefined => undefined;
    this.service = new PartitionService({
      ...uncontained(primary),
      position: 0,
      primary,
      decisions: new Decisions(primary, 1),
      transactions: ONLY_PARTITION,
      recompression: recompressionFor(compressor),
      scheduler,
      logger: NULL_LOGGER,
      lease: { isHeld: true },
      onMemoryFreed: ignore,
      onRefused: ignore,
      sendEvictionNotices: ignore,
      onChanged: ignore,
      release: ignore,
      largestWriteBytes: () => Infinity,
      compress: (write) => write,
      rebuilder: {
        hold: () => expect.unreachable('no record is missing'),
        rebuild: () => Promise.reject(new Error('nothing is elsewhere')),
      },
      clock: { timeMs: () => this.nowMs, maybeLogTime: () => false },
      isImpaired: () => takesSlowPath,
      shortage: () => void this.general++,
    });
    this.endIteration();
  }

  get segments(): unknown[] {
    return [...this.state.store.table.all()].map(({ number, bytes, length }) => [
      number,
      hexOf(bytes.subarray(0, length)),
    ]);
  }

  get log(): string[] {
    const appends = this.effects.flatMap((effect) =>
      effect.type === 'send' && effect.message.type === 'append' ? [effect.message] : [],
    );
    return appends.flatMap(({ entries }) => entries.map((entry) => hexOf(entry.bytes)));
  }

  execute(request: KvRequest): void {
    const before = this.general;
    this.service.execute(pendingRequest(request, (outcome) => this.outcomes.push(outcome)));
    if (request.type === 'set' && this.general === before) this.atOnce++;
  }

  endIteration(): void {
    const { primary, nowMs } = this;
    primary.flush(nowMs);
    const reported = {
      index: primary.lastIndex,
      appliedIndex: primary.commitIndex,
      freeBytes: Number.MAX_SAFE_INTEGER,
    };
    const named = { group: 0, position: 0, epoch: 1, joinIndex: 0 };
    primary.onAppendReply(
      REPLICA,
      { type: 'append-reply', status: 'matched', pressure: 'none', ...named, ...reported },
      nowMs,
    );
    this.service.onProgress();
  }
}

const hexOf = (some: Uint8Array): string => Buffer.from(some).toString('hex');
const key = fc.nat(11).map((number) => bytes(`key ${number}`));
const value = fc
  .oneof({ weight: 12, arbitrary: fc.nat(700) }, fc.integer({ min: 16_300, max: 16_500 }))
  .map((length) => 'v'.repeat(length));
const lifetime = fc.oneof(
  fc.constant(NO_EXPIRY),
  fc.integer({ min: 1, max: 300 }).map((ttlMs) => ({ type: 'ttl', ttlMs })),
);
const plainSet = fc.tuple(value, fc.record({ key, lifetime })).map(([text, changed]) => set(text, changed));
const other = key.chain((key) =>
  fc.constantFrom<KvRequest>(
    { type: 'delete', key, condition: ALWAYS },
    { type: 'get', key },
    { type: 'get', key, notesMiss: true },
    { type: 'change-hash', key, change: { type: 'set', fields: [{ name: bytes('f'), value: bytes('v') }] } },
    set('computed', { key, condition: { type: 'absent', miss: '1.1' } }),
    { type: 'flush' },
  ),
);
/** A number ends the event-loop iteration and advances the clock by that many milliseconds. */
const step = fc.oneof(
  { weight: 12, arbitrary: plainSet },
  { weight: 2, arbitrary: other },
  { weight: 4, arbitrary: fc.nat(40) },
);

test('a fast-path set voids a recorded miss (I14)', () => {
  const led = new Led(false);
  const key = bytes('k');
  led.execute(set('opens a segment', { key: bytes('other') }));
  led.execute({ type: 'get', key, notesMiss: true });
  led.execute(set('newer', { lifetime: { type: 'ttl', ttlMs: 5 } }));
  led.endIteration();
  led.nowMs += 10;
  led.execute(set('computed', { condition: { type: 'absent', miss: '1.1' } }));
  led.endIteration();
  expect(led.outcomes).toContainEqual(expect.objectContaining({ miss: '1.1' }));
  expect([led.atOnce, led.outcomes.at(-1)]).toEqual([1, expect.objectContaining({ applied: false })]);
});

test('the fast and the slow path give the same log, segments and replies', () => {
  let atOnce = 0;
  fc.assert(
    fc.property(fc.array(step, { minLength: 50, maxLength: 500, size: 'max' }), (steps) => {
      const [straight, general] = [new Led(false), new Led(true)];
      for (const led of [straight, general]) {
        for (const each of [...steps, 0]) {
          if (typeof each !== 'number') led.execute(each);
          else {
            led.endIteration();
            led.nowMs += each;
          }
        }
      }
      expect(straight.log).toEqual(general.log);
      expect(straight.segments).toEqual(general.segments);
      expect(straight.outcomes).toEqual(general.outcomes);
      expect(general.atOnce).toBe(0);
      atOnce += straight.atOnce;
    }),
    { numRuns: runs(120) },
  );
  expect(atOnce).toBeGreaterThan(1_000);
});

const bulkOf = (...sets: readonly KvRequest[]): KvRequest => bulkSetOf(sets as SetRequest[]);
const setOf = (name: string, changed?: object): KvRequest => set(name, { key: bytes(name), ...changed });

test('a bulk set has one reply, and shares the open entry unless that has one of its keys (I157)', () => {
  const led = new Led(false);
  for (const request of [setOf('a'), bulkOf(setOf('b'), setOf('c')), bulkOf(setOf('d'), setOf('a'))])
    led.execute(request);
  led.endIteration();
  const applied = (version: number): object => ({ type: 'set', applied: true, version, old: null });
  expect(led.outcomes).toEqual([applied(1), ...[1, 2].map((at) => ({ type: 'transaction', replies: [applied(at)] }))]);
  expect(led.log).toHaveLength(2);
});

test('a bulk set leaves what its sets leave one by one (I157)', () => {
  const until = fc.integer({ min: 999_900, max: 1_001_000 }).map((atMs) => ({ type: 'until', atMs }));
  const part = fc
    .tuple(fc.nat(3_000), fc.record({ key, lifetime: fc.oneof(lifetime, until) }))
    .map(([length, changed]) => set('w'.repeat(length), changed));
  const steps = fc.array(fc.oneof(step, fc.array(part, { minLength: 2, maxLength: 30 })), {
    minLength: 20,
    size: 'max',
    maxLength: 120,
  });
  const readAll = Array.from({ length: 12 }, (_, i) => bytes(`key ${i}`)).flatMap((each): KvRequest[] => [
    { type: 'get', key: each },
    { type: 'inspect', key: each },
  ]);
  fc.assert(
    fc.property(steps, (all) => {
      const [fast, slow, single] = [new Led(false), new Led(true), new Led(false)].map((led, kind) => {
        for (const each of [...all, 0]) {
          if (Array.isArray(each)) for (const request of kind === 2 ? each : [bulkOf(...each)]) led.execute(request);
          else if (typeof each !== 'number') led.execute(each);
          else {
            led.endIteration();
            led.nowMs += each;
          }
        }
        led.outcomes.length = 0;
        for (const read of readAll) {
          led.execute(read);
          led.endIteration();
        }
        return led.outcomes.map((outcome) => ({ ...(outcome as object), version: undefined }));
      });
      expect(fast).toHaveLength(readAll.length);
      expect([fast, slow]).toEqual([single, single]);
    }),
    { numRuns: runs(100) },
  );
});
