/** Tests an entry that is applied over several event-loop iterations, on a leader with a fake control side. */
import { beforeEach, expect, test } from 'vitest';
import type { ControlRequests } from '../../../src/actors/control/control-options.js';
import type { ControlEvent } from '../../../src/actors/control/events.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { DataSide } from '../../../src/actors/raft-mode/data-side.js';
import { Router } from '../../../src/actors/raft-mode/raft-router.js';
import { StateMachine } from '../../../src/actors/raft-mode/state-machine.js';
import type { NodeId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import type { Entry } from '../../../src/core/raft/types.js';
import { NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { KeyEventBuffer } from '../../../src/core/store/watch/key-event-buffer.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';
import { scripted, replyOf } from '../../redis/scripts/empty-cache.js';
import { setAndDelete } from '../../support/last-deletes.js';
import { MemorySnapshotFiles } from '../../support/memory-snapshot-files.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { firstEntryOf } from './first-entry.js';
import { localContainment } from '../../support/containment.js';

const JOBS = 5_000;
const LAST_JOB = `job${JOBS}`;

const LEADING: ClusterView = {
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: CLUSTER,
  role: 'leader',
  term: 1,
  leader: 1,
  members: [member(1), member(2), member(3)],
  voters: [1, 2, 3],
  size: 3,
  needed: 2,
  up: 3,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [],
};

const get = (key: string): KvRequest => ({ type: 'get', key: Buffer.from(key) });
const set = (key: string): KvRequest => ({
  type: 'set',
  key: Buffer.from(key),
  value: Buffer.from('there'),
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
});

let scheduler: VirtualScheduler;
let stateMachine: StateMachine;
let router: Router;
let side: DataSide;
let submitted: ControlRequests[];
let log: Entry[];
let snapshotIndex: number | undefined;
/** The steps of the entry, which the test runs. */
let iterations: (() => void)[];

beforeEach(async () => {
  scheduler = new VirtualScheduler();
  [submitted, log, iterations, snapshotIndex] = [[], [], [], undefined];
  const watch = new KeyWatch();
  stateMachine = new StateMachine(new SegmentKvStore({ keyEvents: new KeyEventBuffer(watch) }));
  router = new Router({
    containment: localContainment(),
    stateMachine,
    forwarder: { forward: () => undefined },
    scheduler,
    workingMemory: new WorkingMemory({ scheduler }),
    wallMs: () => 1_000_000,
    memoryRules: NO_LIMIT,
    scripts: new NodeScripts(NULL_LOGGER, watch).engine,
    logger: NULL_LOGGER,
    submit(requests, onHandled) {
      submitted.push(requests);
      onHandled();
    },
  });
  router.nextIteration = (task) => void iterations.push(task);
  side = new DataSide({
    containment: localContainment(),
    wallMs: () => 0,
    scheduler,
    router,
    stateMachine,
    files: new MemorySnapshotFiles(),
    logger: NULL_LOGGER,
    onSnapshotWritten: (written) => (snapshotIndex = written?.index),
    onFailure: (error) => expect.unreachable(String(error)),
  });
  log.push(firstEntryOf(1, 1));
  side.onEvents([
    { type: 'view', view: LEADING },
    { type: 'committed', entries: [...log] },
  ]);
  for (let i = 1; i <= JOBS; i++) ask(set(`job${i}`));
  ask(set('other'));
  await commit();
});

/** The reply, or undefined while it is pending. */
function ask(request: KvRequest): () => KvReply | undefined {
  let answer: KvReply | undefined;
  router.ask(request, 5_000, false, { onReply: (reply) => (answer = reply), onFailure: () => undefined });
  return () => answer;
}

function valueIn(reply: KvReply | undefined): string | null | undefined {
  return reply?.type === 'get' ? reply.value && Buffer.from(reply.value).toString() : undefined;
}

/** Proposes the entry in which a leader of release 0.11.0 logged a script that deletes all jobs. */
function drain(): () => KvReply | undefined {
  const jobs = Array.from({ length: JOBS }, (_, i) => `job${i + 1}`);
  return ask(setAndDelete('state', 'drained', jobs, log.length + 1));
}

/** Commits all proposals, and answers the read-index requests. */
async function commit(): Promise<void> {
  await scheduler.settle();
  const events: ControlEvent[] = [];
  for (const { proposals, reads } of submitted.splice(0)) {
    for (const { ticket, data } of proposals) {
      const entry = { term: 1, index: log.length + 1, type: 'normal', data } as const;
      log.push(entry);
      events.push({ type: 'proposed', ticket, index: entry.index, term: 1 }, { type: 'committed', entries: [entry] });
    }
    for (const ticket of reads) events.push({ type: 'read-ready', ticket, index: log.length });
  }
  side.onEvents(events);
}

const runIteration = (): void => iterations.shift()?.();

function runAllIterations(): void {
  while (iterations.length > 0) runIteration();
}

test('its deletes take several iterations, and it is answered after the last', async () => {
  const script = drain();
  await commit();
  runIteration();
  expect(stateMachine.store.stats().keys).toBeGreaterThan(2);
  expect(script()).toBeUndefined();
  runAllIterations();
  expect(script()).toMatchObject({ replies: [{ applied: true }] });
  expect(stateMachine.store.stats().keys).toBe(2);
});

test('other keys are read meanwhile, and no read sees a partial result', async () => {
  drain();
  await commit();
  const [other, state, last] = ['other', 'state', LAST_JOB].map((key) => ask(get(key)));
  const count = ask({ type: 'count' });
  await commit();
  runIteration();
  expect([other, state].map((read) => valueIn(read?.()))).toEqual(['there', 'drained']);
  expect([last?.(), count()]).toEqual([undefined, undefined]);
  runAllIterations();
  expect(valueIn(last?.())).toBeNull();
  expect(count()).toEqual({ type: 'count', keys: 2 });
});

test('a read-only script waits for the whole entry, because it may read keys that it does not declare', async () => {
  drain();
  await commit();
  const text = `return redis.call('EXISTS', '${LAST_JOB}')`;
  const script = ask(scripted(text, { keys: ['other'], scope: {}, readsOnly: true }));
  await commit();
  runIteration();
  expect(script()).toBeUndefined();
  runAllIterations();
  expect(replyOf(script())).toBe(':0\r\n');
});

test('a read that depends only on earlier entries sees no partial result either', async () => {
  const index = log.length;
  drain();
  await scheduler.settle();
  const last = ask(get(LAST_JOB));
  await scheduler.settle();
  const [ticket = 0] = submitted.pop()?.reads ?? [];
  await commit();
  side.onEvents([{ type: 'read-ready', ticket, index }]);
  runIteration();
  expect(last()).toBeUndefined();
  runAllIterations();
  expect(valueIn(last())).toBeNull();
});

test('writes are proposed after it, so that reads need not wait for them', async () => {
  drain();
  const before = log.length;
  await commit();
  const write = ask(set(LAST_JOB));
  await commit();
  expect(log).toHaveLength(before + 1);
  runAllIterations();
  await commit();
  expect(write()).toMatchObject({ applied: true });
  expect(valueIn(stateMachine.store.read({ type: 'get', key: Buffer.from(LAST_JOB) }, 0))).toBe('there');
});

test('a snapshot is taken after it', async () => {
  drain();
  await commit();
  side.onEvents([{ type: 'snapshot-due' }]);
  runAllIterations();
  await scheduler.advance(1_000);
  expect(snapshotIndex).toBe(log.length);
});

test('a replica that applies it in one step has the same state', async () => {
  drain();
  await commit();
  runAllIterations();
  const replica = new StateMachine(new SegmentKvStore());
  for (const entry of log) replica.apply(entry);
  expect(replica.store.stateHash()).toBe(stateMachine.store.stateHash());
});

test('nothing is deleted if another entry precedes it in the log', async () => {
  drain();
  await scheduler.settle();
  const between = { term: 1, index: log.length + 1, type: 'normal', data: new Uint8Array() } as const;
  log.push(between);
  side.onEvents([{ type: 'committed', entries: [between] }]);
  await commit();
  expect(stateMachine.appliedIndex).toBe(log.length);
  expect(stateMachine.store.stats().keys).toBe(JOBS + 1);
});
