/** A fixture with the service of one partition. The test controls the primary's commits and all other dependencies. */
import type { PendingRequest } from '../../../../src/actors/data/pending-request.js';
import { WorkingMemory } from '../../../../src/service/working-memory.js';
import { Decisions } from '../../../../src/actors/ecc/partition/decisions.js';
import { PartitionService } from '../../../../src/actors/ecc/partition/partition-service.js';
import { CoordinatorState, type TransactionDeps } from '../../../../src/actors/ecc/transactions/transaction-deps.js';
import { TransactionGate } from '../../../../src/actors/snapshots/transaction-gate.js';
import type { DcacheError } from '../../../../src/base/errors.js';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import { evenSlotTable } from '../../../../src/core/cluster/map/slot-table.js';
import { NULL_METRICS } from '../../../../src/base/metrics.js';
import { NEWEST_CLUSTER_VERSION } from '../../../../src/core/cluster/cluster-version.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../../src/protocol/requests.js';
import { locationAt, segmentOf } from '../../../../src/core/store/segments/layout.js';
import { NO_STRIPE } from '../../../../src/core/store/segments/segment.js';
import { KeyWatch } from '../../../../src/core/store/watch/key-watch.js';
import { NodeScripts } from '../../../../src/redis/server/node-scripts.js';
import { NearHolds, nearRules } from '../../../../src/service/near/near-holds.js';
import { pendingRequest } from '../../../support/callers.js';
import { newCompressor, recompressionFor } from '../../../support/compression.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';
import { FakePartition } from './fake-partition.js';
import { uncontained } from '../../../support/containment.js';

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
/** The request is for the key `k` unless `changed` overrides it. */
export const set = (value: string, changed: object = {}): KvRequest => ({
  type: 'set',
  key: bytes('k'),
  value: bytes(value),
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
  ...changed,
});
export const GET: KvRequest = { type: 'get', key: bytes('k') };
/** Scans all keys in one page. */
export const SCAN = { type: 'scan', prefix: bytes(''), cursor: bytes(''), limit: 100, withValues: true } as const;

/** The pending segment fetches, which the test settles. */
interface Rebuild {
  readonly numbers: readonly number[];
  readonly resolve: () => void;
  readonly reject: (error: DcacheError) => void;
}

/** The reply or error of a request, or undefined while it is pending. */
export interface Tracked {
  outcome: KvReply | DcacheError | undefined;
  readonly pending: PendingRequest;
}

export const ONLY_PARTITION: TransactionDeps = {
  partition: 0,
  epoch: 1,
  memory: new WorkingMemory({ scheduler: new VirtualScheduler() }),
  gate: new TransactionGate(),
  shared: new CoordinatorState(() => 0),
  capacityBytes: () => Infinity,
  slackBytes: () => 0,
  routes: {
    numberOf: () => 0,
    slots: evenSlotTable(1),
    send: () => Promise.reject(new Error('there is only one partition')),
  },
  metrics: NULL_METRICS,
  wallMs: () => 0,
};

export class ServedPartition {
  clusterVersion = NEWEST_CLUSTER_VERSION;
  readonly compressor = newCompressor();
  readonly primary = new FakePartition(this.compressor);
  readonly decisions: Decisions;
  readonly scheduler = new VirtualScheduler();
  readonly lease = { isHeld: true };
  readonly watch = new KeyWatch();
  readonly service: PartitionService;
  /** Segments that are reported as missing for every request, besides the really missing ones. */
  needed: readonly number[] = [];
  wallMs = 1_000_000;
  /** Whether the other members support a flush as one entry. */
  /** The admission decision for every set. */
  takesSlowPath = false;
  /** The reason why waiting is futile. */
  shortage: DcacheError | undefined;
  readonly rebuilds: Rebuild[] = [];
  /** The requests that this service did not execute. */
  readonly returned: PendingRequest[] = [];
  private readonly dropped = new Map<number, Uint8Array>();
  /** The number of times that new entries were ready to send. */
  changes = 0;

  constructor() {
    const { primary, lease, scheduler } = this;
    this.decisions = new Decisions(primary, 1);
    const recordsNeeded = this.decisions.recordsNeeded.bind(this.decisions);
    this.decisions.recordsNeeded = (...args) => [
      ...this.needed.map((number) => locationAt(number, 0)),
      ...recordsNeeded(...args),
    ];
    const rebuild = (numbers: readonly number[]): Promise<void> =>
      new Promise((resolve, reject) => this.rebuilds.push({ numbers, resolve, reject }));
    this.service = new PartitionService({
      ...uncontained(primary),
      position: 0,
      primary,
      decisions: this.decisions,
      logger: NULL_LOGGER,
      transactions: ONLY_PARTITION,
      recompression: recompressionFor(this.compressor),
      compress: (write) => write,
      scripts: new NodeScripts(NULL_LOGGER, this.watch).engine,
      watch: this.watch,
      holds: new NearHolds({
        partition: 0,
        rules: nearRules(10, { maxBytes: Infinity }),
        scheduler,
        leaseRemainingMs: () => 1_000,
        tagOf: (key) => primary.store.partition.keyTag(key),
        onRecalled: () => this.service.onProgress(),
      }),
      rebuilder: {
        rebuild: (_position, numbers) => rebuild(numbers),
        hold: () => ({
          fetch: (locations) => rebuild([...new Set(locations.map(segmentOf))]),
          affordable: ({ length }) => length,
          count: () => 0,
          release: () => undefined,
        }),
      },
      lease,
      scheduler,
      clock: { timeMs: () => this.wallMs, maybeLogTime: () => false },
      largestWriteBytes: () => 10_000_000,
      onMemoryFreed: () => undefined,
      onRefused: () => undefined,
      sendEvictionNotices: () => undefined,
      isImpaired: () => this.takesSlowPath || this.shortage !== undefined || this.needed.length > 0,
      shortage: () => this.shortage,
      onChanged: () => this.changes++,
      release: (pending) => this.returned.push(pending),
    });
  }

  execute(request: KvRequest): Tracked {
    const pending = pendingRequest(request, (outcome) => (tracked.outcome = outcome));
    const tracked: Tracked = { outcome: undefined, pending };
    pending.writeId = request.writeId;
    this.service.execute(pending);
    return tracked;
  }

  /** Commits all entries up to `index`. */
  commit(index = this.primary.lastIndex): void {
    this.primary.commitIndex = index;
    this.service.onProgress();
  }

  committed(request: KvRequest): void {
    this.execute(request);
    this.commit();
  }

  /** Drops the segments' bytes, as an acting primary does after folding them. */
  dropAll(): void {
    const { table } = this.primary.store.partition;
    for (const { number, state } of [...table.all()]) {
      if (state === 'open') table.seal(number, NO_STRIPE);
      const { bytes, length } = table.get(number);
      this.dropped.set(number, bytes.slice(0, length));
      table.dropBytes(number);
    }
  }

  /** Restores those segments, as a rebuild does. */
  restoreAll(): void {
    for (const [number, bytes] of this.dropped) this.primary.store.partition.restoreBytes(number, bytes);
    this.dropped.clear();
  }
}
