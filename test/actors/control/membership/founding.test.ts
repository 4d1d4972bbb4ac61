import { beforeEach, expect, test } from 'vitest';
import type { Enrollment } from '../../../../src/actors/control/membership/cluster-identity.js';
import { Founding } from '../../../../src/actors/control/membership/founding.js';
import type { JoinAnswer, PeerTransport } from '../../../../src/actors/control/ports.js';
import { DcacheError, UnsafeAddress } from '../../../../src/base/errors.js';
import type { RaftId } from '../../../../src/base/ids.js';
import { Prng } from '../../../../src/base/prng.js';
import type { NodeIdentity } from '../../../../src/core/cluster/membership/node-identity.js';
import { CLUSTER, nodeIdentity, THREE } from '../../../core/cluster/some-members.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

const ADMITTED: JoinAnswer = { type: 'admitted', raftId: 4 as RaftId, clusterId: CLUSTER, founders: [1, 2, 3] };

/** The replies, by control address. */
class ScriptedPeers implements Pick<PeerTransport, 'hello' | 'join'> {
  readonly hellos = new Map<string, NodeIdentity | DcacheError>();
  readonly joins = new Map<string, JoinAnswer | DcacheError>();
  readonly contacted: string[] = [];

  hello(address: string): Promise<NodeIdentity> {
    return answer(this.hellos.get(address));
  }

  join(address: string): Promise<JoinAnswer> {
    this.contacted.push(address);
    return answer(this.joins.get(address));
  }
}

function answer<T>(scripted: T | DcacheError | undefined): Promise<T> {
  if (scripted instanceof DcacheError) return Promise.reject(scripted);
  if (scripted === undefined) return Promise.reject(new DcacheError('UNREACHABLE', 'nobody there'));
  return Promise.resolve(scripted);
}

const [N2, N3] = ['127.0.0.1:7202', '127.0.0.1:7203'];
const aMember = (nodeId: string): NodeIdentity => nodeIdentity(nodeId, { raftId: 2, clusterId: CLUSTER });

let scheduler: VirtualScheduler;
let peers: ScriptedPeers;
let founding: Founding;
let enrollments: Enrollment[];
let progress: (string | undefined)[];

beforeEach(() => {
  scheduler = new VirtualScheduler();
  peers = new ScriptedPeers();
  enrollments = [];
  progress = [];
  const self = nodeIdentity('n1');
  const unused = (): never => {
    throw new Error('a node that is not enrolled has no peers');
  };
  founding = new Founding({
    nodeIdentity: () => self,
    founders: THREE,
    replaces: true,
    transport: {
      hello: (address) => peers.hello(address),
      join: (address) => peers.join(address),
      send: unused,
      setPeers: unused,
      connected: unused,
      sendControl: unused,
      sendSnapshot: unused,
    },
    scheduler,
    prng: new Prng(1),
    onEnrollment: (enrollment) => enrollments.push(enrollment),
    onProgress: (obstacle) => progress.push(obstacle),
    onFailure: (error) => {
      throw error;
    },
  });
});

test('reports why a running peer rejects the connection, unless that is transient', async () => {
  const refused = new UnsafeAddress(N2, 'its certificate has expired');
  peers.hellos.set(N2, refused);
  founding.start();
  await scheduler.advance(2_000);
  expect(progress.slice(0, 3)).toEqual([undefined, refused.message, refused.message]);
  peers.hellos.delete(N2);
  await scheduler.advance(600);
  expect(progress.at(-1)).toBeUndefined();
});

test('retries until a majority is up, and then founds the cluster', async () => {
  founding.start();
  await scheduler.advance(1_000);
  expect(enrollments).toEqual([]);
  expect(founding.present).toEqual(['n1']);
  expect(progress.length).toBeGreaterThanOrEqual(2);
  expect(new Set(progress)).toEqual(new Set([undefined]));

  peers.hellos.set(N2, nodeIdentity('n2'));
  await scheduler.advance(600);
  expect(enrollments).toEqual([{ type: 'found', raftId: 1, founders: [1, 2, 3] }]);
  expect(founding.present).toEqual(['n1', 'n2']);
});

test('joins a cluster that one of the peers belongs to', async () => {
  peers.hellos.set(N3, aMember('n3'));
  peers.joins.set(N3, ADMITTED);
  founding.start();
  await scheduler.settle();
  expect(enrollments).toEqual([{ type: 'joined', raftId: 4, clusterId: CLUSTER, founders: [1, 2, 3] }]);
});

test('follows redirects to the leader without looping', async () => {
  peers.hellos.set(N2, aMember('n2'));
  peers.joins.set(N2, { type: 'ask-leader', controlAddress: 'leader:1' });
  peers.joins.set('leader:1', { type: 'ask-leader', controlAddress: N2 });
  founding.start();
  await scheduler.settle();
  expect(peers.contacted).toEqual([N2, 'leader:1']);
  expect(progress).toEqual([expect.stringContaining('start it with its old --data-dir')]);

  peers.joins.set('leader:1', ADMITTED);
  await scheduler.advance(600);
  expect(enrollments).toHaveLength(1);
});

test('reports why it is not admitted, and keeps retrying', async () => {
  peers.hellos.set(N2, aMember('n2'));
  peers.joins.set(N2, new DcacheError('NOT_A_MEMBER', 'nobody expects n1'));
  founding.start();
  await scheduler.settle();
  expect(progress).toEqual(['nobody expects n1']);
  expect(founding.joining).toBe(true);
  peers.joins.set(N2, ADMITTED);
  await scheduler.advance(600);
  expect(enrollments).toHaveLength(1);
});

test('reports why a peer rejects its handshake', async () => {
  peers.hellos.set(N2, new DcacheError('CONFIG_INVALID', 'another mode'));
  founding.start();
  await scheduler.settle();
  expect(progress).toEqual(['another mode']);
  expect(enrollments).toEqual([]);
});

test('rejects an admission with an invalid cluster id', async () => {
  peers.hellos.set(N2, aMember('n2'));
  peers.joins.set(N2, { ...ADMITTED, clusterId: 'x' });
  founding.start();
  await scheduler.settle();
  expect(progress).toEqual([`${N2} answered with a malformed cluster id`]);
});

test('sends no requests and accepts no enrollment once stopped', async () => {
  founding.start();
  founding.stop();
  peers.hellos.set(N2, nodeIdentity('n2'));
  await scheduler.advance(2_000);
  expect([enrollments, progress]).toEqual([[], []]);
});
