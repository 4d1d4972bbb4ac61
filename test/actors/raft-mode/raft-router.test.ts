/** Tests the Raft mode router with a fake control side and a fake peer. */
import { beforeEach, describe, expect, test } from 'vitest';
import { CompressedWrites } from '../../../src/actors/compression/compressed-writes.js';
import { LoggedRecompression } from '../../../src/actors/compression/logged-recompression.js';
import type { ControlRequests } from '../../../src/actors/control/control-options.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { Router } from '../../../src/actors/raft-mode/raft-router.js';
import { StateMachine } from '../../../src/actors/raft-mode/state-machine.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { NodeId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { NO_DICTIONARIES } from '../../../src/core/cluster/dictionaries/dictionaries.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import type { ValueCompressor } from '../../../src/core/compression/value-compressor.js';
import { formatRulesOf } from '../../../src/core/store/formats.js';
import { decodeWriteBatch } from '../../../src/core/store/log/write-batch.js';
import { NO_LIMIT, type MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';
import { MapStore } from '../../oracle/map-store.js';
import { headerAt } from '../../support/batch-header.js';
import { newCompressor, recompressionFor } from '../../support/compression.js';
import { NEWEST_RULES } from '../../support/newest-formats.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { firstEntryOf } from './first-entry.js';
import { localContainment } from '../../support/containment.js';
import { NEWEST_FORMATS } from '../../support/newest-formats.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const set = (value: string, changed: object = {}): KvRequest => {
  const request = {
    type: 'set',
    key: bytes('k'),
    value: bytes(value),
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
  } as const;
  return { ...request, returnOld: false, ...changed };
};
const GET: KvRequest = { type: 'get', key: bytes('k') };

const view = (changed: Partial<ClusterView> = {}): ClusterView => ({
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: CLUSTER,
  role: 'follower',
  term: 1,
  leader: 0,
  members: [member(1), member(2), member(3)],
  voters: [1, 2, 3],
  size: 3,
  needed: 2,
  up: 3,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [],
  ...changed,
});
const LEADING = view({ role: 'leader', leader: 1 });
const FOLLOWING = view({ leader: 2 });

interface Forwarded {
  readonly address: string;
  readonly request: KvRequest;
  readonly timeoutMs: number;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: DcacheError) => void;
}

let scheduler: VirtualScheduler;
let store: MapStore;
let router: Router;
let submitted: ControlRequests[];
let forwarded: Forwarded[];
let wallMs: number;
let applied: number;
let memoryRules: MemoryRules;
/** It has no dictionary unless a test adds one. */
let compressor: ValueCompressor;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  submitted = [];
  forwarded = [];
  wallMs = 1_000_000;
  applied = 0;
  memoryRules = NO_LIMIT;
  compressor = newCompressor();
  const rules = { isOn: true, exceptPrefixes: [] };
  const writes = new CompressedWrites({
    compressor,
    rules,
    maxBytes: 1_000,
    metrics: NULL_METRICS,
  });
  const recompression = new LoggedRecompression({
    scheduler,
    dictionaries: () => NO_DICTIONARIES,
    propose: () => undefined,
    newRecompression: () => recompressionFor(newCompressor()),
    store: () => new SegmentKvStore().segmentStore,
  });
  store = Object.assign(new MapStore(), { memoryRules: NEWEST_RULES });
  router = new Router({
    containment: localContainment(),
    compression: { writes, recompression, onApplied: () => undefined },
    stateMachine: new StateMachine(store),
    forwarder: {
      forward: (address, request, timeoutMs, caller) =>
        forwarded.push({
          address,
          request,
          timeoutMs,
          resolve: (reply) => caller.onReply(reply),
          reject: (error) => caller.onFailure(error),
        }),
    },
    scheduler,
    workingMemory: new WorkingMemory({ scheduler }),
    wallMs: () => wallMs,
    get memoryRules() {
      return memoryRules;
    },
    logger: NULL_LOGGER,
    submit: (requests) => submitted.push(requests),
  });
});

/** The reply or error of a request, or undefined while it is pending. */
interface Tracked {
  outcome: KvReply | DcacheError | undefined;
}

function execute(request: KvRequest, { timeoutMs = 5_000, forwardedHere = false } = {}): Tracked {
  const tracked: Tracked = { outcome: undefined };
  router.ask(request, timeoutMs, forwardedHere, {
    onReply: (reply) => (tracked.outcome = reply),
    onFailure: (error) => (tracked.outcome = error),
  });
  return tracked;
}

const messageOf = ({ outcome }: Tracked): string => (outcome instanceof DcacheError ? outcome.message : '');

/** Ends the event-loop iteration, and returns the messages to the control side. */
async function iteration(): Promise<Pick<ControlRequests, 'proposals' | 'reads'>> {
  await scheduler.settle();
  const all = submitted.splice(0);
  return { proposals: all.flatMap(({ proposals }) => proposals), reads: all.flatMap(({ reads }) => reads) };
}

/** Appends a proposal in `term`, and then applies an entry of `appliedTerm` at its index. */
async function commit(
  { ticket, data }: ControlRequests['proposals'][number],
  term = 1,
  appliedTerm = term,
): Promise<void> {
  const index = ++applied;
  router.onEvent({ type: 'proposed', ticket, index, term });
  router.onEvent({ type: 'committed', entries: [{ term: appliedTerm, index, type: 'normal', data }] });
  await scheduler.settle();
}

/** Makes this node the leader, and applies the first entry of its term. */
function lead(term = 1): void {
  router.onEvent({ type: 'view', view: { ...LEADING, term } });
  router.onEvent({ type: 'committed', entries: [firstEntryOf(term, ++applied)] });
}

const valueNow = async (): Promise<unknown> => {
  const read = execute(GET);
  const [ticket = 0] = (await iteration()).reads;
  router.onEvent({ type: 'read-ready', ticket, index: applied });
  await scheduler.settle();
  return read.outcome;
};

describe('a leader', () => {
  beforeEach(() => lead());

  test('proposes and compresses only after applying the entries of earlier leaders (I22, I34)', async () => {
    compressor.take([{ number: 1, bytes: bytes('a-'.repeat(40)), isZstandard: true }], 1);
    router.onEvent({ type: 'view', view: { ...LEADING, term: 3 } });
    execute(set('a-'.repeat(60)));
    await scheduler.advance(200);
    expect((await iteration()).proposals).toEqual([]);
    router.onEvent({ type: 'committed', entries: [firstEntryOf(3, ++applied)] });
    const [proposal] = (await iteration()).proposals;
    expect(decodeWriteBatch(proposal?.data ?? new Uint8Array()).writes).toMatchObject([{ isCompressed: true }]);
  });

  test('logs a clock offset only if the cluster version supports it (I34)', async () => {
    const offsetOfNextBatch = async (): Promise<number | undefined> => {
      execute(set('1'));
      const [proposal] = (await iteration()).proposals;
      return decodeWriteBatch(proposal?.data ?? new Uint8Array()).clockOffsetMs;
    };
    expect(await offsetOfNextBatch()).toBeUndefined();
    wallMs -= 60_000;
    expect(await offsetOfNextBatch()).toBe(60_000);
  });

  test('proposes the writes of an iteration together, and answers them when they are applied', async () => {
    const writes = [execute(set('1')), execute(set('2'))];
    const { proposals } = await iteration();
    expect(proposals).toHaveLength(1);
    expect(writes.map(({ outcome }) => outcome)).toEqual([undefined, undefined]);
    for (const proposal of proposals) await commit(proposal);
    expect(writes.map(({ outcome }) => outcome)).toMatchObject([{ version: 1 }, { version: 2 }]);
  });

  test('requests one read index for all reads of an iteration, and answers from its store', async () => {
    const reads = [execute(GET), execute({ type: 'count' })];
    const { reads: tickets } = await iteration();
    expect(tickets).toHaveLength(1);
    router.onEvent({ type: 'read-ready', ticket: tickets[0] ?? 0, index: 0 });
    await scheduler.settle();
    expect(reads.map(({ outcome }) => outcome)).toEqual([
      { type: 'get', value: null, version: 0 },
      { type: 'count', keys: 0 },
    ]);
  });

  test('a write whose entry another leader has replaced is definitely not applied', async () => {
    const write = execute(set('1'));
    const [proposal] = (await iteration()).proposals;
    if (proposal !== undefined) await commit({ ...proposal, data: new Uint8Array(0) }, 1, 2);
    expect(write.outcome).toMatchObject({ code: 'NO_LEADER', outcome: 'not-done' });
  });

  test('a write without a reply by its deadline has an unknown outcome', async () => {
    const write = execute(set('1'), { timeoutMs: 400 });
    await iteration();
    await scheduler.advance(500);
    expect(write.outcome).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
    expect(messageOf(write)).toContain('may or may not have been applied: read the key');
  });

  test('a briefly refused write is proposed again without a view change', async () => {
    const write = execute(set('1'));
    const [refused] = (await iteration()).proposals;
    router.onEvent({ type: 'not-proposed', ticket: refused?.ticket ?? 0, reason: 'transfer-in-progress' });
    await scheduler.advance(100);
    const [again] = (await iteration()).proposals;
    expect(again).toBeDefined();
    if (again !== undefined) await commit(again);
    expect(write.outcome).toMatchObject({ type: 'set', applied: true });
  });

  test('an unanswered read index request is repeated', async () => {
    const read = execute(GET);
    const [lost] = (await iteration()).reads;
    await scheduler.advance(400);
    const [again] = (await iteration()).reads;
    expect(again).toBeDefined();
    expect(again).not.toBe(lost);
    router.onEvent({ type: 'read-ready', ticket: again ?? 0, index: 0 });
    await scheduler.settle();
    expect(read.outcome).toMatchObject({ type: 'get' });
  });

  test('an unanswered read index request is sent once to the next leader, as soon as it is known', async () => {
    const read = execute(GET);
    const [lost] = (await iteration()).reads;
    router.onEvent({ type: 'view', view: { ...LEADING, role: 'follower', leader: 0, term: LEADING.term + 1 } });
    expect((await iteration()).reads).toEqual([]);
    const next = { ...LEADING, role: 'follower' as const, leader: 2, term: LEADING.term + 1 };
    router.onEvent({ type: 'view', view: next });
    const [again, ...others] = (await iteration()).reads;
    expect(others).toEqual([]);
    router.onEvent({ type: 'view', view: { ...next, up: next.up - 1 } });
    expect((await iteration()).reads).toEqual([]);
    router.onEvent({ type: 'read-ready', ticket: lost ?? 0, index: 0 });
    await scheduler.settle();
    expect(read.outcome).toBeUndefined();
    router.onEvent({ type: 'read-ready', ticket: again ?? 0, index: 0 });
    await scheduler.settle();
    expect(read.outcome).toMatchObject({ type: 'get' });
  });

  test('removes expired keys with a separate proposal, once', async () => {
    execute(set('1', { lifetime: { type: 'ttl', ttlMs: 500 } }));
    for (const proposal of (await iteration()).proposals) await commit(proposal);
    await scheduler.advance(400);
    expect((await iteration()).proposals).toEqual([]);
    await scheduler.advance(200);
    const due = (await iteration()).proposals;
    const batches = due.map(({ data }) => decodeWriteBatch(data));
    expect(batches).toEqual([{ ...headerAt(expect.any(Number) as number), writes: [] }]);
    expect(batches[0]?.timeMs).toBeGreaterThanOrEqual(wallMs + 500);
    for (const proposal of due) await commit(proposal);
    expect(await valueNow()).toMatchObject({ value: null });
  });

  test('logs maintenance once, however far the log lags behind, and again when another leader was in between', async () => {
    execute(set('1', { lifetime: { type: 'ttl', ttlMs: 500 } }));
    for (const proposal of (await iteration()).proposals) await commit(proposal);
    execute(set('2', { key: bytes('other') }));
    const [write] = (await iteration()).proposals;
    await scheduler.advance(600);
    expect((await iteration()).proposals).toHaveLength(1);
    // The earlier log entries are applied, but this one is not.
    if (write !== undefined) await commit(write);
    await scheduler.advance(200);
    expect((await iteration()).proposals).toEqual([]);
    lead(3);
    wallMs += 1_000;
    await scheduler.advance(200);
    expect((await iteration()).proposals).toHaveLength(1);
  });

  test('protects large values that are in use', async () => {
    memoryRules = { maxBytes: 1_000_000, policy: 'lru' };
    await scheduler.advance(200);
    const [proposal] = (await iteration()).proposals;
    expect(decodeWriteBatch(proposal?.data ?? new Uint8Array()).memoryRules).toEqual({
      ...memoryRules,
      ...NEWEST_FORMATS,
      keepsLarge: true,
    });
    if (proposal !== undefined) await commit(proposal);
    await scheduler.advance(200);
    expect((await iteration()).proposals).toEqual([]);
  });

  test('logs its memory rules once if different ones are in effect', async () => {
    memoryRules = { maxBytes: 1_000_000, policy: 'lru' };
    await scheduler.advance(200);
    const proposals = (await iteration()).proposals;
    expect(proposals.map(({ data }) => decodeWriteBatch(data))).toEqual([
      // The log time keeps its pace until the first maintenance, although the wall clock of this test stands still.
      { ...headerAt(wallMs + 50), memoryRules: { ...NEWEST_RULES, ...memoryRules, keepsLarge: true }, writes: [] },
    ]);
    for (const proposal of proposals) await commit(proposal);
    execute(set('1'));
    const [write] = (await iteration()).proposals;
    expect(decodeWriteBatch(write?.data ?? new Uint8Array()).memoryRules).toBeUndefined();
    await scheduler.advance(200);
    expect((await iteration()).proposals).toEqual([]);
  });

  test('logs a new protection once, with the next write, and not before cluster version 17', async () => {
    const rulesOfNextWrite = async (): Promise<MemoryRules | undefined> => {
      execute(set('1'));
      const { proposals } = await iteration();
      for (const proposal of proposals) await commit(proposal);
      return decodeWriteBatch(proposals[0]?.data ?? new Uint8Array()).memoryRules;
    };
    store.wantedLifetimes = 5;
    store.memoryRules = { ...NO_LIMIT, ...formatRulesOf(11) };
    router.onEvent({ type: 'view', view: { ...LEADING, clusterVersion: 16 } });
    expect(await rulesOfNextWrite()).toBeUndefined();
    router.onEvent({ type: 'view', view: LEADING });
    expect(await rulesOfNextWrite()).toEqual({ ...NEWEST_RULES, protectedLifetimes: 5 });
    expect(await rulesOfNextWrite()).toBeUndefined();
    store.wantedLifetimes = 4;
    await scheduler.advance(200);
    expect((await iteration()).proposals).toEqual([]);
    expect(await rulesOfNextWrite()).toEqual({ ...NEWEST_RULES, protectedLifetimes: 4 });
  });

  test("never proposes a time behind the log's, however its clock jumps", async () => {
    execute(set('1'));
    for (const proposal of (await iteration()).proposals) await commit(proposal);
    wallMs -= 500_000;
    execute(set('2'));
    const [later] = (await iteration()).proposals;
    expect(decodeWriteBatch(later?.data ?? new Uint8Array()).timeMs).toBe(1_000_000);
  });

  test('the writes of an iteration in which leadership is lost go to the new leader', async () => {
    execute(set('1'));
    router.onEvent({ type: 'view', view: FOLLOWING });
    expect((await iteration()).proposals).toEqual([]);
    expect(forwarded.map(({ address }) => address)).toEqual([member(2).clientAddress]);
  });
});

describe('a follower', () => {
  beforeEach(() => router.onEvent({ type: 'view', view: FOLLOWING }));

  test('forwards writes to the leader, with the remaining time in whole milliseconds', async () => {
    const write = execute(set('1'), { timeoutMs: 1_000.7 });
    await iteration();
    expect(forwarded).toMatchObject([{ address: member(2).clientAddress, request: set('1'), timeoutMs: 1_000 }]);
    forwarded[0]?.resolve({ type: 'set', applied: true, version: 4, old: null });
    await iteration();
    expect(write.outcome).toMatchObject({ version: 4 });
  });

  test('answers reads from its own store, after requesting a read index', async () => {
    const read = execute(GET);
    const [ticket] = (await iteration()).reads;
    router.onEvent({ type: 'read-ready', ticket: ticket ?? 0, index: 1 });
    await scheduler.settle();
    expect(read.outcome).toBeUndefined();
    await commit({ ticket: 0, data: new Uint8Array(0) });
    expect(read.outcome).toMatchObject({ type: 'get' });
  });

  test('retries if the leader has been deposed', async () => {
    const write = execute(set('1'));
    await iteration();
    forwarded[0]?.reject(new DcacheError('NO_LEADER', 'not me'));
    router.onEvent({ type: 'view', view: view({ leader: 3 }) });
    await scheduler.advance(100);
    expect(forwarded.map(({ address }) => address)).toEqual([member(2).clientAddress, member(3).clientAddress]);
    expect(write.outcome).toBeUndefined();
  });

  test('does not retry a write that may have been applied', async () => {
    const write = execute(set('1'));
    await iteration();
    forwarded[0]?.reject(new DcacheError('OUTCOME_UNKNOWN', 'the connection broke'));
    await scheduler.advance(1_000);
    expect(forwarded).toHaveLength(1);
    expect(write.outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  test('does not forward a request that was forwarded to it', async () => {
    const write = execute(set('1'), { forwardedHere: true });
    await iteration();
    expect(forwarded).toEqual([]);
    expect(write.outcome).toMatchObject({ code: 'NO_LEADER', outcome: 'not-done' });
  });
});

describe('without a leader', () => {
  test('requests wait for the election when enough nodes are up', async () => {
    router.onEvent({ type: 'view', view: view() });
    const [write, read] = [execute(set('1')), execute(GET)];
    await iteration();
    expect([write.outcome, read.outcome]).toEqual([undefined, undefined]);
    lead();
    const { proposals, reads } = await iteration();
    expect([proposals.length, reads.length]).toEqual([1, 1]);
  });

  test('requests fail immediately if too few are up, with the missing nodes and the remedy', async () => {
    router.onEvent({ type: 'view', view: view({ up: 1, missing: ['n2', 'n3'] }) });
    const write = execute(set('1'));
    await iteration();
    expect(write.outcome).toMatchObject({ code: 'NOT_ENOUGH_NODES', outcome: 'not-done' });
    expect(messageOf(write)).toContain('1 of 3 nodes up, 2 needed; unreachable: n2, n3. See `dcache cluster recover`');
  });

  test('requests that wait fail when too few nodes are left', async () => {
    router.onEvent({ type: 'view', view: view() });
    const write = execute(set('1'));
    await iteration();
    router.onEvent({ type: 'view', view: view({ up: 1, missing: ['n2', 'n3'] }) });
    await iteration();
    expect(write.outcome).toMatchObject({ code: 'NOT_ENOUGH_NODES' });
  });

  test('an election timeout is not an unknown outcome, because nothing was sent', async () => {
    router.onEvent({ type: 'view', view: view() });
    const write = execute(set('1'), { timeoutMs: 300 });
    await scheduler.advance(400);
    expect(write.outcome).toMatchObject({ code: 'NO_LEADER', outcome: 'not-done' });
    expect(messageOf(write)).toContain('3 of 3 nodes up, no leader elected yet');
  });

  test('a blocking condition is reported instead', async () => {
    router.onEvent({ type: 'obstacle', message: 'n1 belongs to another cluster' });
    router.onEvent({ type: 'view', view: view({ up: 1 }) });
    const write = execute(set('1'));
    await iteration();
    expect(messageOf(write)).toContain('this node cannot participate: n1 belongs to another cluster');
    expect(router.notServing).toContain('n1 belongs to another cluster');
  });
});

describe('a node that stops', () => {
  test('rejects new requests, answers accepted ones, and is then drained', async () => {
    lead();
    const write = execute(set('1'));
    const { proposals } = await iteration();
    let drained = false;
    void router.drain().then(() => (drained = true));
    const late = execute(set('2'));
    await scheduler.settle();
    expect(late.outcome).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'not-done' });
    expect(drained).toBe(false);
    for (const proposal of proposals) await commit(proposal);
    expect(write.outcome).toMatchObject({ type: 'set' });
    expect(drained).toBe(true);
  });

  test('fails the requests that wait for a leader', async () => {
    router.onEvent({ type: 'view', view: view() });
    const write = execute(set('1'));
    await router.drain();
    await scheduler.settle();
    expect(write.outcome).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'not-done' });
  });

  test('distinguishes unknown outcomes from unapplied writes at the end', async () => {
    lead();
    const [write, read] = [execute(set('1')), execute(GET)];
    await iteration();
    router.stop();
    await scheduler.settle();
    expect(write.outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(read.outcome).toMatchObject({ code: 'SHUTTING_DOWN' });
  });
});

test('reports why it cannot serve, if there is a reason', () => {
  expect(router.notServing).toBe('the node is starting');
  router.onEvent({ type: 'view', view: view({ up: 1, missing: ['n2', 'n3'] }) });
  expect(router.notServing).toContain('1 of 3 nodes up');
  router.onEvent({ type: 'view', view: FOLLOWING });
  expect(router.notServing).toBeUndefined();
});
