/** Forces interleavings of raft mode and of membership that random runs seldom reach. */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { asDcacheError, DcacheError } from '../../../src/base/errors.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { pinTo } from '../../../src/net/grpc/cluster-pin.js';
import type { SimNode } from '../node.js';
import { countByDictionary } from '../compressed-records.js';
import { RaftSimPlane } from '../raft-mode.js';
import { RequestSender } from '../requests.js';
import { FAULT_FREE_RAFT } from './calm-parameters.js';
import { A, type Director, processOf, type Scenario, setOf } from './director.js';

function restartEmpty(node: SimNode): void {
  node.crash();
  node.loseDisk();
  node.start();
}

function handOver(sim: Director): Promise<SimNode> {
  return sim.failOver(A, (node) =>
    processOf(node).controlThread.post(() => processOf(node).control.handOverLeadership()),
  );
}

async function sendForeignWrite(sim: Director, { clientAddress }: SimNode): Promise<void> {
  const client = { host: 'client', thread: processOf(sim.leader).dataThread };
  const sender = new RequestSender(
    sim.world,
    client,
    sim.world.prng,
    pinTo(() => 'another cluster'),
  );
  // A starting node queues requests only for a moment, between finding its peers and learning its cluster.
  for (let i = 0; i < 50; i++) {
    void sender.execute(clientAddress, setOf(A, '1'), 1_000, false).catch(asDcacheError);
    await sim.pass(0.2);
  }
  await sim.pass(1_000);
  sim.expect('a write for another cluster has no effect', await sim.exec(`get ${A}`), [null]);
}

export const RAFT_SCENARIOS: Record<string, Scenario> = {
  'each of two nodes with unequal speeds leads without the third': [
    { ...FAULT_FREE_RAFT, faults: { ...FAULT_FREE_RAFT.faults, driftPercent: 30 } },
    async (sim) => {
      sim.follower.crash();
      for (let round = 0; round < 2; round++) {
        // Each append tells the follower what is committed.
        for (let i = 0; i < 40; i++) {
          void sim.ask(sim.leader, setOf(A, '1'));
          await sim.pass(3);
        }
        await handOver(sim);
      }
    },
  ],

  'three nodes commit a write': [FAULT_FREE_RAFT, (sim) => sim.write(A)],

  'a leader returns with a conflicting tail after two elections': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const leader = sim.leader;
      const replies = [];
      sim.isolate(leader);
      for (let i = 0; i < 12; i++) {
        replies.push(
          processOf(leader)
            .execute(setOf(`lost${i}`, '1'), 5_000, false)
            .catch(asDcacheError),
        );
        await sim.pass(10);
      }
      await sim.until('another node becomes leader', () => (sim.world.leader() ?? leader) !== leader);
      for (let i = 0; i < 2; i++) await sim.ask(sim.leader, setOf(A, '1'));
      await handOver(sim);
      sim.world.network.heal();
      for (const [i, reply] of (await Promise.all(replies)).entries()) {
        if (reply instanceof DcacheError) continue;
        const found = await sim.ask(sim.leader, { type: 'inspect', key: fromLatin1(`lost${i}`) });
        sim.expect('an acknowledged write exists', 'found' in found && found.found);
      }
    },
  ],

  'a deposed leader is asked to read': [
    FAULT_FREE_RAFT,
    async (sim) => {
      sim.isolate(sim.leader);
      const former = await sim.depose(A);
      await sim.write(A);
      void sim.transact([A], [], former);
      processOf(former).resume();
      await sim.pass();
    },
  ],

  'a deposed leader receives old heartbeat responses during a read': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const { leader: former, world } = sim;
      const { tickMs, heartbeatTicks } = FAULT_FREE_RAFT.timings;
      for (const { host } of world.nodes) world.network.stall(host, former.host);
      await sim.pass(tickMs * (heartbeatTicks + 1));
      sim.isolate(former);
      await sim.depose(A);
      await sim.write(A);
      void sim.transact([A], [], former);
      processOf(former).resume();
      await sim.pass();
      for (const { host } of world.nodes) world.network.release(host, former.host);
      await sim.pass();
    },
  ],

  'a snapshot overtakes the removal of older ones': [
    { ...FAULT_FREE_RAFT, snapshots: { minLogBytes: 300, keptEntries: 0 } },
    async (sim) => {
      sim.leader.disk.folder.removalDelayMs = 100;
      for (let i = 0; i < 40; i++) await sim.ask(sim.leader, setOf(A, 'x'.repeat(300)));
      await sim.pass(200);
    },
  ],

  'a write for another cluster reaches the leader': [FAULT_FREE_RAFT, (sim) => sendForeignWrite(sim, sim.leader)],

  'a write for another cluster reaches a node without a cluster': [
    FAULT_FREE_RAFT,
    (sim) => {
      const node = sim.follower;
      restartEmpty(node);
      return sendForeignWrite(sim, node);
    },
  ],

  'a peer finds a moved node before it hears from it': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const node = sim.follower;
      node.crash();
      node.move(sim.world.machines.unused());
      await sim.pass();
      const peer = sim.world.nodes.find((other) => other !== node && other !== sim.leader);
      assert(peer !== undefined, 'there is a third node');
      // The handshake of the moved node is lost, and the peer learns the address from the log before it is repeated.
      sim.world.network.cut(node.host, peer.host);
      processOf(peer).controlThread.pause();
      node.start();
      await sim.pass(300);
      sim.world.network.heal();
      processOf(peer).resume();
      await sim.pass(200);
      await sim.failOver(A);
    },
  ],

  'one of eight founders loses its disk': [
    { ...FAULT_FREE_RAFT, nodes: 8 },
    async (sim) => {
      restartEmpty(sim.follower);
      await sim.untilHealthy();
    },
  ],

  'dictionaries change while writes are in flight': [
    { ...FAULT_FREE_RAFT, compresses: true, network: { ...FAULT_FREE_RAFT.network, minDelayMs: 30, maxDelayMs: 30 } },
    async (sim) => {
      const { plane } = processOf(sim.leader);
      const store = plane instanceof RaftSimPlane && plane.stateMachine.store;
      assert(store instanceof SegmentKvStore, 'the leader has a segment store');
      for (let i = 0; i < 300; i++) {
        const [open, before] = [store['compression']['open'], countByDictionary(store.segmentStore.partition)];
        void sim.ask(sim.leader, setOf(`user${i}`, `{"id":${i},"name":"somebody","roles":["reader"]}`.repeat(3)));
        await sim.pass(5);
        for (const [number, count] of countByDictionary(store.segmentStore.partition))
          sim.expect(
            'I22: a closed dictionary gets no new values',
            number >= open || count <= (before.get(number) ?? 0),
          );
      }
    },
  ],

  'the leader changes while clients are blocked': [
    { ...FAULT_FREE_RAFT, workload: { ...FAULT_FREE_RAFT.workload, names: ['queue'], queueWorkers: 8 } },
    async (sim) => void (await handOver(sim)),
  ],
};
