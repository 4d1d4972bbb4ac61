/** Tests that an exception outside the state machine fails only its request, on a leader with a fake control side. */
import { beforeEach, expect, test } from 'vitest';
import type { ControlRequests } from '../../../src/actors/control/control-options.js';
import { PIECE_SIZES } from '../../../src/actors/data/piece-sizes.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { Router } from '../../../src/actors/raft-mode/raft-router.js';
import { StateMachine } from '../../../src/actors/raft-mode/state-machine.js';
import { toLatin1 } from '../../../src/base/bytes.js';
import type { NodeId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import type { ScriptEngine } from '../../../src/core/store/scripts.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import type { Containment } from '../../../src/service/containment/containment.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';
import { scripted } from '../../redis/scripts/empty-cache.js';
import { localContainment } from '../../support/containment.js';
import { PlantedBug } from '../../support/planted-bug.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { firstEntryOf } from './first-entry.js';

const LEADING: ClusterView = {
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: CLUSTER,
  role: 'leader',
  term: 1,
  leader: 1,
  members: [member(1)],
  voters: [1],
  size: 1,
  needed: 1,
  up: 1,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [],
};
const FAILED = 'INTERNAL_NOT_APPLIED';

let scheduler: VirtualScheduler;
let containment: Containment;
let store: SegmentKvStore;
let engine: ScriptEngine;
let router: Router;
let submitted: ControlRequests[];

beforeEach(() => {
  scheduler = new VirtualScheduler();
  containment = localContainment(scheduler);
  store = new SegmentKvStore();
  engine = new NodeScripts(NULL_LOGGER, new KeyWatch()).engine;
  submitted = [];
  router = new Router({
    containment,
    stateMachine: new StateMachine(store),
    forwarder: { forward: () => undefined },
    scheduler,
    workingMemory: new WorkingMemory({ scheduler }),
    wallMs: () => 1_000_000,
    memoryRules: NO_LIMIT,
    pieceSizes: { ...PIECE_SIZES, largeValueBytes: 100, pieceBytes: 100 },
    scripts: engine,
    logger: NULL_LOGGER,
    submit(requests, onHandled) {
      submitted.push(requests);
      onHandled();
    },
  });
  router.onEvent({ type: 'view', view: LEADING });
  router.onEvent({ type: 'committed', entries: [firstEntryOf(1, 1)] });
});

function fail(): never {
  throw new PlantedBug();
}

const get = (key: string): KvRequest => ({ type: 'get', key: Buffer.from(key) });
const set = (key: string, value: Uint8Array = Buffer.from('there')): KvRequest => ({
  type: 'set',
  key: Buffer.from(key),
  value,
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
});
const increment = (): ReturnType<typeof scripted> => scripted("return redis.call('INCR', KEYS[1])", { keys: ['n'] });

/** Sends the requests in one iteration, and returns the type of each reply or the code of its error. */
async function outcomesOf(...requests: readonly KvRequest[]): Promise<readonly string[]> {
  const outcomes = requests.map(() => 'pending');
  for (const [i, request] of requests.entries()) {
    router.ask(request, 5_000, false, {
      onReply: ({ type }) => (outcomes[i] = type),
      onFailure: ({ code }) => (outcomes[i] = code),
    });
  }
  for (await scheduler.settle(); submitted.length > 0; await scheduler.settle()) {
    for (const { proposals, reads } of submitted.splice(0)) {
      for (const { ticket, data } of proposals) {
        const index = router.appliedIndex + 1;
        router.onEvent({ type: 'proposed', ticket, index, term: 1 });
        router.onEvent({ type: 'committed', entries: [{ term: 1, index, type: 'normal', data }] });
      }
      for (const ticket of reads) router.onEvent({ type: 'read-ready', ticket, index: router.appliedIndex });
    }
  }
  return outcomes;
}

const scopes = (): readonly string[] => [...new Set(containment.errors.reports.map(({ scope }) => scope))];

test('a read that throws fails alone', async () => {
  const read = store.read.bind(store);
  store.read = (request, nowMs) =>
    'key' in request && toLatin1(request.key) === 'bad' ? fail() : read(request, nowMs);
  expect(await outcomesOf(get('a'), get('bad'), get('b'))).toEqual(['get', FAILED, 'get']);
  expect(scopes()).toEqual(['request']);
});

test('a write that cannot be encoded fails alone', async () => {
  const bad = Object.defineProperty(set('bad'), 'lifetime', { get: fail, enumerable: true });
  expect(await outcomesOf(set('a'), bad, set('b'))).toEqual(['set', FAILED, 'set']);
  expect([store.stats().keys, scopes()]).toEqual([2, ['request']]);
});

test('an upload that cannot be encoded fails alone, and its pieces are dropped', async () => {
  const value = new Uint8Array(300);
  value.subarray = (from = 0, to) => (from > 0 ? fail() : new Uint8Array(300).subarray(from, to));
  expect(await outcomesOf(set('bad', value), set('a'))).toEqual([FAILED, 'set']);
  expect(await outcomesOf(set('large', new Uint8Array(300)))).toEqual(['set']);
  await outcomesOf(
    ...['a', 'large'].map((key): KvRequest => ({ type: 'delete', key: Buffer.from(key), condition: ALWAYS })),
  );
  expect(store.stats().bytesFor.live).toBe(0);
});

test('a script that throws fails alone, and the others of its key take effect once', async () => {
  const bad = increment();
  const run = engine.run.bind(engine);
  engine.run = (script, ...rest) => {
    const reply = run(script, ...rest);
    return script === bad.script ? fail() : reply;
  };
  expect(await outcomesOf(increment(), bad, increment())).toEqual(['transaction', FAILED, 'transaction']);
  expect(store.read({ type: 'get', key: Buffer.from('n') }, 0)).toMatchObject({
    value: Uint8Array.from(Buffer.from('2')),
  });
  expect(scopes()).toEqual(['request']);
});
