/** Tests segment rebuilds on an acting primary with RS(2,2). The other nodes of its group are fakes. */
import { RebuildScheduler } from '../../../src/actors/recovery/rebuild-scheduler.js';
import { Notes } from '../../../src/core/replication/notes.js';
import { ShardCache } from '../../../src/core/replication/paging/shard-cache.js';
import { withNewestFormats } from '../../support/newest-formats.js';
import { unlimitedMemory } from '../../support/unlimited-memory.js';
import { beforeEach, describe, expect, test } from 'vitest';
import { DegradedReads } from '../../../src/actors/recovery/degraded-reads.js';
import { SegmentSolver } from '../../../src/actors/recovery/segment-solver.js';
import { ShardBuffers } from '../../../src/actors/recovery/shard-buffers.js';
import { ShardFetcher } from '../../../src/actors/recovery/shard-fetcher.js';
import { DcacheError } from '../../../src/base/errors.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { erasureCode } from '../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../src/core/erasure/xor-kernel.js';
import { runRebuild } from '../../../src/core/recovery/rebuild-plan.js';
import { EMPTY_HEADER } from '../../../src/core/replication/codecs/entry-codec.js';
import type { DataMessage, ShardReply, ShardRequest } from '../../../src/core/replication/messages.js';
import { ParityShards } from '../../../src/core/replication/parity-shards.js';
import { PartitionLog } from '../../../src/core/replication/partition-log.js';
import { seedOfCluster, SipKeyHash } from '../../../src/core/store/index/key-hash.js';
import { STANDARD_LAYOUT } from '../../../src/core/store/segments/layout.js';
import { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import { incarnationOf } from '../../core/cluster/some-maps.js';
import { CLUSTER } from '../../core/cluster/some-members.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const SEGMENTS = 6;
const codec = new ErasureCodec(erasureCode(2, 2), loopKernel);
/** In group 0, n1 and n2 hold data, n3 is this node, and n4 holds the other parity shards. n1 is down. */
const DATA_HOLDER = incarnationOf(2);
const PARITY_HOLDER = incarnationOf(4);

type Shards = Pick<ShardReply, 'data' | 'parity'>;

let scheduler: VirtualScheduler;
let requests: { readonly to: string; readonly request: ShardRequest }[];
/** By data position. */
let stores: readonly SegmentStore[];
let parities: readonly ParityShards[];
/** Bytes of the segments of position 0, which is missing. */
let lost: Map<number, Uint8Array>;
let reads: DegradedReads;
let jobs: number;
/** This many jobs fail, as they do when their codec thread dies. */
let failingJobs: number;
let fetcher: ShardFetcher;
let suspects: (readonly string[])[];
let buffers: ShardBuffers;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  requests = [];
  jobs = 0;
  failingJobs = 0;
  suspects = [];
  buffers = new ShardBuffers();
  stores = [0, 1].map((position) => filled(position));
  const pool = new SlabPool();
  parities = [0, 1].map((index) => new ParityShards(codec, index, STANDARD_LAYOUT, new ShardCache(pool)));
  stores.forEach((store, position) => {
    for (const segment of store.partition.table.all()) {
      const bytes = segment.bytes.slice(0, segment.length);
      for (const parity of parities) parity.fold(position, segment.number, bytes, segment.checksum);
    }
  });
  const { table } = storeOf(0).partition;
  lost = new Map([...table.all()].map(({ number, bytes, length }) => [number, bytes.slice(0, length)]));
  for (const number of lost.keys()) table.dropBytes(number);
  reads = newReads();
});

function storeOf(position: number): SegmentStore {
  const store = stores[position];
  if (store === undefined) throw new Error('no such position');
  return store;
}

function filled(position: number): SegmentStore {
  const store = withNewestFormats(new SegmentStore({ hash: new SipKeyHash(seedOfCluster(CLUSTER)) }));
  const { table } = store.partition;
  for (let i = 0; table.limit <= SEGMENTS + 1; i++) {
    store.set(new TextEncoder().encode(`${position}-${i}`), new Uint8Array(500).fill(i + position), i + 1, 0);
  }
  for (const { number, state } of [...table.all()]) if (state === 'open') table.seal(number, number);
  return store;
}

function newReads(cacheBytes?: number): DegradedReads {
  const state = {
    store: storeOf(0).partition,
    log: new PartitionLog(0, 0),
    appliedIndex: 0,
    header: EMPTY_HEADER,
    notes: new Notes(),
  };
  const memory = unlimitedMemory();
  fetcher = new ShardFetcher({
    group: 0,
    memory,
    scheduler,
    send: (to, message: DataMessage) => {
      if (message.type === 'shard-request') requests.push({ to, request: message });
    },
  });
  fetcher.onMembers([DATA_HOLDER, PARITY_HOLDER], []);
  const solver = new SegmentSolver({
    group: 0,
    k: 2,
    code: codec,
    pool: {
      run: async (job) => {
        jobs++;
        await Promise.resolve();
        if (failingJobs-- > 0) throw new DcacheError('CODEC_WORKER_LOST', 'a codec thread crashed');
        return runRebuild(codec, job);
      },
    },
    logger: NULL_LOGGER,
    onMismatch: (_, sources) => suspects.push(sources),
  });
  return new DegradedReads({
    self: incarnationOf(3).nodeId,
    group: 0,
    k: 2,
    replica: {
      state: () => state,
      shardsOf: (stripe) => shardsOf(3, stripe),
      parity: parities[0],
      epoch: 1,
      onStoreChanged: () => undefined,
    },
    fetcher,
    solver,
    scheduler,
    memory,
    buffers,
    turns: new RebuildScheduler(memory, () => 4, scheduler),
    ...(cacheBytes === undefined ? {} : { cacheBytes: () => cacheBytes }),
  });
}

/** Returns the shard of a stripe at n2, n3 or n4. */
function shardsOf(node: number, stripe: number): Shards {
  if (node === 2) {
    const segment = storeOf(1).partition.table.maybe(stripe);
    if (segment === undefined) return { data: [], parity: null };
    const bytes = segment.bytes.slice(0, segment.length);
    return { data: [{ position: 1, checksum: segment.checksum, bytes }], parity: null };
  }
  const parity = parities[node - 3];
  const bytes = parity?.shard(stripe);
  if (parity === undefined || bytes === undefined) return { data: [], parity: null };
  return { data: [], parity: { index: node - 3, contributions: parity.contributions(stripe), bytes: bytes.slice() } };
}

/** Answers the pending requests to n2 or n4. `change` may corrupt the reply. */
async function answer(node: 2 | 4, change: (shards: Shards) => Shards = (shards) => shards): Promise<void> {
  for (const { to, request } of [...requests]) {
    if (to !== `n${node}`) continue;
    const { group, requestId, stripe } = request;
    fetcher.onReply(incarnationOf(node), {
      type: 'shard-reply',
      group,
      requestId,
      epoch: 1,
      ...change(shardsOf(node, stripe)),
    });
  }
  requests = requests.filter(({ to }) => to !== `n${node}`);
  await scheduler.settle();
}

function rebuild(...numbers: number[]): { outcome: 'done' | DcacheError | undefined } {
  const tracked: { outcome: 'done' | DcacheError | undefined } = { outcome: undefined };
  reads.rebuild(0, numbers).then(
    () => (tracked.outcome = 'done'),
    (error: unknown) => {
      if (!(error instanceof DcacheError)) throw error;
      tracked.outcome = error;
    },
  );
  return tracked;
}

const bytesNow = (number: number): Uint8Array => {
  const segment = storeOf(0).partition.table.get(number);
  return segment.bytes.slice(0, segment.length);
};
const isRaw = (number: number): boolean => storeOf(0).partition.table.get(number).isRaw;

describe('a rebuild', () => {
  test('asks as many members as it needs, data holders first, and takes the first sufficient set of answers', async () => {
    const tracked = rebuild(1);
    await scheduler.settle();
    expect(requests.map(({ to }) => to)).toEqual(['n2']);
    await answer(2);
    expect(tracked.outcome).toBe('done');
    expect(bytesNow(1)).toEqual(lost.get(1));
    await scheduler.advance(100);
    expect(requests).toEqual([]);
  });

  test('finishes although every reply takes longer than a first round', async () => {
    const tracked = rebuild(1);
    for (let round = 0; round < 5 && tracked.outcome === undefined; round++) {
      await scheduler.settle();
      const inFlight = requests.splice(0);
      await scheduler.advance(300);
      const later = requests.splice(0, Infinity, ...inFlight);
      await answer(2);
      requests.push(...later);
    }
    expect(tracked.outcome).toBe('done');
  });

  test('also asks the other members if the first are slow or lack their shards', async () => {
    for (const [number, wait] of [
      [1, () => scheduler.advance(60)],
      [2, () => answer(2, () => ({ data: [], parity: null }))],
    ] as const) {
      const tracked = rebuild(number);
      await scheduler.settle();
      expect(requests.map(({ to }) => to)).toEqual(['n2']);
      await wait();
      expect(requests.map(({ to }) => to)).toContain('n4');
      await answer(4);
      expect(tracked.outcome).toBe('done');
      requests = [];
    }
  });

  test('succeeds with parity shards alone', async () => {
    const tracked = rebuild(2);
    await scheduler.advance(60);
    await answer(4);
    expect(tracked.outcome).toBe('done');
    expect(bytesNow(2)).toEqual(lost.get(2));
  });

  test('is shared by requests for the same segment', async () => {
    const both = [rebuild(1), rebuild(1)];
    await scheduler.settle();
    expect(requests).toHaveLength(1);
    await answer(2);
    expect(both.map(({ outcome }) => outcome)).toEqual(['done', 'done']);
    expect(jobs).toBe(1);
  });

  test('tries another subset if the result is wrong, and suspects the members of the first', async () => {
    const tracked = rebuild(1);
    await scheduler.settle();
    await answer(2, ({ data, parity }) => ({
      parity,
      data: data.map((shard) => ({ ...shard, bytes: shard.bytes.fill(1) })),
    }));
    expect(tracked.outcome).toBeUndefined();
    await answer(4);
    expect(tracked.outcome).toBe('done');
    expect(bytesNow(1)).toEqual(lost.get(1));
    expect(suspects).toEqual([
      ['n2', 'n3'],
      ['n2', 'n4'],
    ]);
  });

  test('takes the raw segment from a member that has not folded it yet', async () => {
    const tracked = rebuild(1);
    await scheduler.advance(60);
    const checksum = storeOf(0).partition.table.get(1).checksum;
    await answer(4, () => ({
      data: [{ position: 0, checksum, bytes: lost.get(1)?.slice() ?? new Uint8Array(0) }],
      parity: null,
    }));
    expect(tracked.outcome).toBe('done');
    expect(jobs).toBe(0);
  });

  test('ignores nodes that have left the group', async () => {
    const tracked = rebuild(1);
    await scheduler.settle();
    fetcher.onMembers([PARITY_HOLDER], []);
    await answer(2);
    expect(tracked.outcome).toBeUndefined();
  });

  test('asks learners if no member has the shards, and uses their remaining shards', async () => {
    fetcher.onMembers([PARITY_HOLDER], [DATA_HOLDER]);
    const tracked = rebuild(1);
    await scheduler.settle();
    expect(requests.map(({ to }) => to)).toEqual(['n4']);
    await answer(4, () => ({ data: [], parity: null }));
    expect(requests.map(({ to }) => to)).toEqual(['n2']);
    await answer(2);
    expect(tracked.outcome).toBe('done');
    expect(bytesNow(1)).toEqual(lost.get(1));
  });

  test('retries while the replies cannot decode the segment, and eventually gives up', async () => {
    const tracked = rebuild(1);
    await scheduler.advance(250);
    expect(requests).toHaveLength(4);
    await scheduler.advance(6_000);
    expect(tracked.outcome).toMatchObject({ code: 'ECC_UNDECODABLE', outcome: 'not-done' });
  });

  test('that is no longer needed leaves the store unchanged', async () => {
    const tracked = rebuild(1);
    await scheduler.settle();
    storeOf(0).partition.clear();
    await answer(2);
    await scheduler.advance(300);
    expect(tracked.outcome).toBe('done');
    expect(storeOf(0).partition.table.maybe(1)).toBeUndefined();
  });
});

describe('when codec threads die with their jobs', () => {
  test('a rebuild is recomputed from the same replies and further ones', async () => {
    failingJobs = 3;
    const tracked = rebuild(1);
    await scheduler.settle();
    await answer(2);
    expect(tracked.outcome).toBeUndefined();
    await answer(4);
    expect(tracked.outcome).toBe('done');
    expect(bytesNow(1)).toEqual(lost.get(1));
    expect(suspects).toEqual([]);
  });

  test('sufficient shards are not mistaken for a loss', async () => {
    failingJobs = Infinity;
    const verdict = reads.checkRecoverable(0, 1, () => true);
    await scheduler.settle();
    await answer(2);
    await answer(4);
    await scheduler.advance(250);
    expect(await verdict).toBe('unclear');
  });

  test('insufficient shards are still reported as a loss', async () => {
    const verdict = reads.checkRecoverable(0, 1, () => false);
    await scheduler.settle();
    await answer(2, () => ({ data: [], parity: null }));
    await answer(4, () => ({ data: [], parity: null }));
    expect(await verdict).toBe('undecodable');
  });
});

test('few background rebuilds run at a time', async () => {
  let isDone = false;
  void reads.rebuild(0, [1, 2, 3, 4, 5, 6], 'background').then(() => (isDone = true));
  await scheduler.settle();
  expect(new Set(requests.map(({ request }) => request.stripe)).size).toBe(4);
  await answer(2);
  expect(new Set(requests.filter(({ to }) => to === 'n2').map(({ request }) => request.stripe)).size).toBe(2);
  await answer(2);
  expect(isDone).toBe(true);
});

test('a request does not wait for a prefetch rebuild, even of the same segment', async () => {
  void reads.rebuild(0, [1, 2, 3, 4, 5], 'background');
  await scheduler.settle();
  const stripes = (): number[] => [...new Set(requests.map(({ request }) => request.stripe))];
  expect(stripes()).toEqual([1, 2, 3, 4]);
  rebuild(6);
  await scheduler.settle();
  expect(stripes()).toEqual([1, 2, 3, 4, 6]);
  rebuild(5);
  await scheduler.settle();
  expect(stripes()).toEqual([1, 2, 3, 4, 6, 5]);
});

test('rebuilds reuse their buffers, whatever their outcome', async () => {
  rebuild(1, 2, 3, 4);
  await scheduler.settle();
  await answer(2, ({ data, parity }) => ({
    parity,
    data: data.map((shard) => ({ ...shard, bytes: shard.bytes.fill(1) })),
  }));
  await answer(4);
  const { idleBytes } = buffers;
  // Each rebuild uses the shards of this node and two others, and computes two wrong results and the right one.
  expect(idleBytes).toBe(4 * 6 * 4096);
  failingJobs = 1;
  const tracked = [rebuild(5), rebuild(6)];
  await scheduler.settle();
  expect(buffers.idleBytes).toBeLessThan(idleBytes);
  await answer(2);
  await answer(4);
  expect(tracked.map(({ outcome }) => outcome)).toEqual(['done', 'done']);
  expect([5, 6].map(bytesNow)).toEqual([lost.get(5), lost.get(6)]);
  expect(buffers.idleBytes).toBe(idleBytes);
});

describe('rebuilt segments', () => {
  test('are evicted to fit the budget, the oldest first', async () => {
    reads = newReads(2 * 4096);
    for (const number of [1, 2, 3]) {
      rebuild(number);
      await scheduler.settle();
      await answer(2);
    }
    expect([1, 2, 3].map(isRaw)).toEqual([false, true, true]);
  });

  test('and those that this node has sealed and folded itself share the budget', async () => {
    for (const number of [4, 5]) storeOf(0).partition.table.restoreBytes(number, lost.get(number) ?? new Uint8Array(0));
    reads = newReads(2 * 4096);
    reads.adoptFolded(0);
    reads.adoptFolded(0);
    rebuild(1);
    await scheduler.settle();
    await answer(2);
    expect([1, 4, 5].map(isRaw)).toEqual([true, false, true]);
  });

  test('stay while a request waits for more of them, whatever the budget', async () => {
    reads = newReads(4096);
    const raw: boolean[] = [];
    void reads.rebuild(0, [1, 2, 3]).then(() => raw.push(...[1, 2, 3].map(isRaw)));
    await scheduler.settle();
    await answer(2);
    expect(raw).toEqual([true, true, true]);
    expect([1, 2, 3].filter(isRaw)).toHaveLength(1);
  });
});
