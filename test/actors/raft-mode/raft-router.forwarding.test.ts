import { beforeEach, expect, test } from 'vitest';
import type { ControlRequests } from '../../../src/actors/control/control-options.js';
import { pendingOf } from '../../../src/actors/data/pending-request.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { Router } from '../../../src/actors/raft-mode/raft-router.js';
import { StateMachine } from '../../../src/actors/raft-mode/state-machine.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { ClusterId, NodeId, RaftId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { MapStore } from '../../oracle/map-store.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { firstEntryOf } from './first-entry.js';
import { localContainment } from '../../support/containment.js';

const REPLY: KvReply = { type: 'set', applied: true, version: 1, old: null };
const SET: KvRequest = {
  type: 'set',
  key: new Uint8Array([1]),
  value: new Uint8Array([2]),
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
};

const members = [1, 2, 3].map((raftId) => ({
  raftId: raftId as RaftId,
  nodeId: `n${raftId}` as NodeId,
  controlAddress: `127.0.0.1:720${raftId}`,
  clientAddress: `127.0.0.1:710${raftId}`,
  httpAddress: '',
  dataAddress: '',
  admittedIncarnation: 0,
}));

/** Builds the view of node 1 of three. */
const ledBy = (leader: number): ClusterView => ({
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: '0123456789abcdef0123456789abcdef' as ClusterId,
  role: leader === 1 ? 'leader' : 'follower',
  term: leader,
  leader,
  members,
  voters: [1, 2, 3],
  size: 3,
  needed: 2,
  up: 3,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [],
});

class Fixture {
  readonly scheduler = new VirtualScheduler();
  /** The messages to the control side that the test has not consumed yet. */
  readonly submitted: { readonly requests: ControlRequests; readonly take: () => void }[] = [];
  readonly forwardedTo: string[] = [];
  readonly router = new Router({
    containment: localContainment(),
    stateMachine: new StateMachine(new MapStore()),
    forwarder: {
      forward: (clientAddress, _, __, caller) => {
        this.forwardedTo.push(clientAddress);
        caller.onReply(REPLY);
      },
    },
    scheduler: this.scheduler,
    workingMemory: new WorkingMemory({ scheduler: this.scheduler }),
    wallMs: () => 0,

    memoryRules: NO_LIMIT,
    logger: NULL_LOGGER,
    submit: (requests, onHandled) => this.submitted.push({ requests, take: onHandled }),
  });

  /** Sends a write in its own event-loop iteration, and tracks its outcome. */
  async set(timeoutMs = 1000): Promise<{ outcome: KvReply | DcacheError | undefined }> {
    const write: { outcome: KvReply | DcacheError | undefined } = { outcome: undefined };
    this.router.ask(SET, timeoutMs, false, {
      onReply: (reply) => (write.outcome = reply),
      onFailure: (error) => (write.outcome = error),
    });
    await this.scheduler.settle();
    return write;
  }

  get proposals(): number {
    return this.submitted.reduce((sum, { requests }) => sum + requests.proposals.length, 0);
  }
}

let node: Fixture;
beforeEach(() => {
  node = new Fixture();
});

test('a write that reached the leader too late goes to the new one, even if its view preceded the refusal', async () => {
  node.router.onEvent({ type: 'view', view: ledBy(1) });
  node.router.onEvent({ type: 'committed', entries: [firstEntryOf(1, 1)] });
  const write = await node.set();
  const ticket = node.submitted[0]?.requests.proposals[0]?.ticket ?? 0;
  node.router.onEvent({ type: 'view', view: ledBy(2) });
  node.router.onEvent({ type: 'not-proposed', ticket, reason: 'forwarding-disabled' });
  await node.scheduler.settle();
  expect(node.forwardedTo).toEqual(['127.0.0.1:7102']);
  expect(write.outcome).toEqual(REPLY);
});

test('a read that a follower forwards loses its order with those that it answers itself', async () => {
  node.router.onEvent({ type: 'view', view: ledBy(2) });
  const get: KvRequest = { type: 'get', key: new Uint8Array([1]), notesMiss: true };
  const read = pendingOf(get, { onReply: () => undefined, onFailure: (error) => expect.unreachable(error.message) });
  node.router.ask(get, 1000, false, read);
  await node.scheduler.settle();
  expect([node.forwardedTo, read.keptOrder]).toEqual([['127.0.0.1:7102'], false]);
});

test('while the control thread is busy, writes wait here, and time out without effect', async () => {
  node.router.onEvent({ type: 'view', view: ledBy(1) });
  node.router.onEvent({ type: 'committed', entries: [firstEntryOf(1, 1)] });
  const writes = [];
  for (let iteration = 0; iteration < 100; iteration++) writes.push(await node.set());
  expect(node.proposals).toBeLessThan(50);
  await node.scheduler.advance(2000);
  const last = writes.at(-1)?.outcome;
  expect(last instanceof DcacheError ? last.outcome : last).toBe('not-done');
});

test('waiting writes continue when the control thread has accepted a batch', async () => {
  node.router.onEvent({ type: 'view', view: ledBy(1) });
  node.router.onEvent({ type: 'committed', entries: [firstEntryOf(1, 1)] });
  for (let iteration = 0; iteration < 100; iteration++) await node.set();
  const before = node.submitted.length;
  node.submitted[0]?.take();
  await node.scheduler.settle();
  expect(node.submitted).toHaveLength(before + 1);
  const bytes = node.submitted.at(-1)?.requests.proposals[0]?.data.length ?? 0;
  expect(bytes).toBeGreaterThan(100);
});
