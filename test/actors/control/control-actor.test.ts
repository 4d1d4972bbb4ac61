import { beforeEach, expect, test } from 'vitest';
import { ControlActor } from '../../../src/actors/control/control-actor.js';
import type { ControlEvent } from '../../../src/actors/control/events.js';
import type { PeerTransport } from '../../../src/actors/control/ports.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { ClusterId, NodeId, RaftId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { PEER_PROTOCOL, type NodeIdentity } from '../../../src/core/cluster/membership/node-identity.js';
import type { PeerMessage } from '../../../src/core/raft/messages.js';
import { EMPTY_CONF_STATE, type LogGap } from '../../../src/core/raft/types.js';
import { MemoryRaftLog } from '../../core/raft/memory-raft-log.js';
import { MemorySnapshotFiles } from '../../support/memory-snapshot-files.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const CLUSTER = '0123456789abcdef0123456789abcdef' as ClusterId;
const VOTERS = { ...EMPTY_CONF_STATE, voters: [1, 2, 3] };
const SELF: NodeIdentity = {
  nodeId: 'n1' as NodeId,
  raftId: 0,
  clusterId: '',
  mode: 'raft',
  incarnation: 77,
  founders: '',
  protocol: PEER_PROTOCOL,
  newestVersion: NEWEST_CLUSTER_VERSION,
  clusterVersion: NEWEST_CLUSTER_VERSION,
  redisClusterAddress: '',
  isPersistOff: false,
  machine: '',
  workers: 0,
  zone: '',
  controlAddress: '127.0.0.1:7201',
  clientAddress: '127.0.0.1:7101',
  httpAddress: '',
  dataAddress: '',
  k: 0,
  m: 0,
};

class CorruptibleLog extends MemoryRaftLog {
  corruption: DcacheError | undefined;

  override term(index: number): number | LogGap {
    if (this.corruption !== undefined) throw this.corruption;
    return super.term(index);
  }
}

/** Creates Raft node 1 of three. The test sends the messages of the other two. */
class Fixture {
  readonly scheduler = new VirtualScheduler();
  readonly log = new CorruptibleLog();
  readonly files = new MemorySnapshotFiles();
  readonly sent: PeerMessage[] = [];
  readonly events: ControlEvent[] = [];
  readonly failures: unknown[] = [];
  private pulse = 0;
  readonly control: ControlActor;

  constructor(incarnation = SELF.incarnation) {
    this.log.bootstrap(VOTERS);
    this.log.setIdentity({ nodeId: SELF.nodeId, mode: 'raft', raftId: 1 as RaftId, clusterId: CLUSTER });
    const unreachable = (): Promise<never> => Promise.reject(new DcacheError('UNREACHABLE', 'there is nobody'));
    const transport: PeerTransport = {
      send: (messages) => this.sent.push(...messages),
      sendControl: () => undefined,
      sendSnapshot: unreachable,
      setPeers: () => undefined,
      connected: () => new Map(),
      hello: unreachable,
      join: unreachable,
    };
    this.control = new ControlActor(
      {
        nodeIdentity: { ...SELF, incarnation },
        founders: [1, 2, 3].map((i) => ({ nodeId: `n${i}` as NodeId, controlAddress: `127.0.0.1:720${i}` })),
        timings: { tickMs: 50, heartbeatTicks: 2, electionTicks: 6, hangMs: 500 },
        seed: 1,
        snapshots: { minLogBytes: 1 << 20, keptEntries: 10 },
      },
      {
        log: this.log,
        transport,
        files: this.files,
        scheduler: this.scheduler,
        logger: NULL_LOGGER,
        newClusterId: () => CLUSTER,
        mainLiveness: () => Int32Array.of(++this.pulse, 0),
        publishLease: () => undefined,
        close: () => Promise.resolve(),
      },
      { emit: (event) => this.events.push(event), fail: (error) => this.failures.push(error) },
    );
    this.control.start();
  }

  async receive(...messages: PeerMessage[]): Promise<void> {
    this.control.onPeerMessages(messages);
    await this.scheduler.settle();
  }
}

let node: Fixture;
beforeEach(() => {
  node = new Fixture();
});

const heartbeat: PeerMessage = { type: 'heartbeat', to: 1, from: 2, term: 1, commit: 0, readCounter: 0 };

test('a read reply for an earlier incarnation does not answer a current read with the same ticket', async () => {
  await node.receive(heartbeat);
  node.control.submit({ proposals: [], reads: [1], applied: 0 });
  await node.scheduler.settle();
  const request = node.sent.findLast((message) => message.type === 'read-index');
  const context = request?.type === 'read-index' ? request.context : new Uint8Array();
  const answer = { type: 'read-index-response', to: 1, from: 2, term: 1 } as const;

  const other = new Fixture(SELF.incarnation + 1);
  await other.receive(heartbeat);
  other.control.submit({ proposals: [], reads: [1], applied: 0 });
  await other.receive({ ...answer, index: 5, context });
  expect(other.events.filter(({ type }) => type === 'read-ready')).toEqual([]);

  await node.receive({ ...answer, index: 7, context });
  expect(node.events).toContainEqual({ type: 'read-ready', ticket: 1, index: 7 });
});

test("a log read that fails during a peer's message fails the node, and not the peer's stream", async () => {
  const corruption = new DcacheError('DATA_CORRUPT', 'the record of entry 0 is damaged');
  node.log.corruption = corruption;
  await node.receive({ type: 'append', to: 1, from: 2, term: 1, prevIndex: 0, prevTerm: 0, entries: [], commit: 0 });
  expect(node.failures).toEqual([corruption]);
});

/** Node 2 elects this node, and acknowledges only the empty entry before the founding entry. */
async function becomeFirstLeader(): Promise<void> {
  let vote: PeerMessage | undefined;
  while ((vote = node.sent.find(({ type }) => type === 'pre-vote')) === undefined) await node.scheduler.advance(50);
  const from = { to: 1, from: 2, term: vote.term, rejected: false };
  await node.receive({ ...from, type: 'pre-vote-response' });
  await node.receive({ ...from, type: 'vote-response' });
  await node.receive({ ...from, type: 'append-response', index: 1, hintIndex: 0, hintTerm: 0 });
}

test('the first leader proposes no change before its founding entry is committed', async () => {
  await becomeFirstLeader();
  expect([node.control.status()?.hardState.commit, node.log.lastIndex()]).toEqual([1, 2]);

  // A later entry would bind this node to a cluster id that the next leader may replace.
  const refusal = node.control.expectNode('n4').catch((error: unknown) => error);
  await node.scheduler.settle();
  expect(node.log.lastIndex()).toBe(2);
  expect(await refusal).toMatchObject({ code: 'NO_LEADER' });
});

test.each([
  [NEWEST_CLUSTER_VERSION, true],
  [NEWEST_CLUSTER_VERSION - 1, false],
])('whether a late founder that supports version %i gets the founding entry: %s', async (newestVersion, isSent) => {
  await becomeFirstLeader();
  const late = {
    nodeId: 'n3' as NodeId,
    raftId: 3,
    controlAddress: '127.0.0.1:7203',
    newestVersion,
    clusterVersion: 1,
  };
  node.control.admitPeer({ ...SELF, ...late });
  node.sent.length = 0;
  await node.receive({ type: 'heartbeat-response', to: 1, from: 3, term: 1, readCounter: 0 });
  await node.scheduler.advance(50);
  const entries = node.sent.flatMap((message) =>
    message.type === 'append' && message.to === 3 ? message.entries : [],
  );
  expect(entries.some(({ index }) => index === 2)).toBe(isSent);
});
