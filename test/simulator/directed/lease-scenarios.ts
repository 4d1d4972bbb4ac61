/** Forces the situations in which a lease must end (docs/internals/replication.md, I4). */
import { FAULT_FREE_RAFT, faultFreeEcc, ECC } from './calm-parameters.js';
import { A, processOf, type Scenario } from './director.js';

const { heartbeatMs, leaseMs, minElectionTimeoutMs } = ECC.timings;

export const LEASE_SCENARIOS: Record<string, Scenario> = {
  'a grant arrives late': async (sim) => {
    const { network } = sim.world;
    const { leader, follower } = sim;
    const { proc } = sim.plane(follower);
    network.stall(leader.host, follower.host);
    await sim.pass(heartbeatMs);
    network.cut(follower.host, leader.host);
    await sim.pass(leaseMs / 2);
    network.release(leader.host, follower.host);
    await sim.pass(leaseMs / 2);
    sim.expect('I4: a lease counts from its heartbeat', proc.leaseHeldFor(0), false);
  },

  'a primary is suspended': async (sim) => {
    const { machine, dataThread } = processOf(sim.primary(A));
    machine.suspend();
    dataThread.pause();
    sim.isolate(sim.primary(A));
    const former = await sim.depose(A);
    await sim.write(A);
    void sim.transact([A], [], former);
    processOf(former).resume();
    await sim.pass();
  },

  'the leader is suspended': async (sim) => {
    const { leader } = sim;
    const proc = processOf(leader);
    proc.machine.suspend();
    proc.dataThread.pause();
    proc.controlThread.pause();
    sim.isolate(leader);
    await sim.pass(4 * (minElectionTimeoutMs + leaseMs));
    proc.resume();
    await sim.pass(minElectionTimeoutMs);
    sim.expect('I170: a quorum from before a suspend grants no lease', sim.plane(leader).proc.leaseHeldFor(0), false);
  },

  'wall clocks jump in both directions': async (sim) => {
    const epochs = (): number[] => sim.ecc.map.groups.map(({ epoch }) => epoch);
    const before = epochs();
    for (const byMs of [3_600_000, -7_200_000]) {
      for (const node of sim.world.nodes) processOf(node).machine.steppedMs += byMs;
      await sim.pass(leaseMs);
      const holdsLease = sim.world.nodes.every((node) => sim.plane(node).proc.leaseHeldFor(0));
      sim.expect('I170: a step costs only a renewal', [holdsLease, epochs()], [true, before]);
    }
  },

  'the leader gets heartbeats but reaches no quorum': [
    // Raft itself is slow to notice, so that only the rule for leases applies.
    { ...faultFreeEcc(), timings: { ...FAULT_FREE_RAFT.timings, electionTicks: 24 } },
    async (sim) => {
      const { leader, world } = sim;
      for (const { host } of world.nodes) world.network.cutControl(leader.host, host);
      await sim.pass(minElectionTimeoutMs + leaseMs + heartbeatMs);
      sim.expect('I4: no lease is granted without a quorum', sim.plane(leader).proc.leaseHeldFor(0), false);
    },
  ],

  'a primary with broken data links does not release its group': [
    faultFreeEcc({ timings: { ...ECC.timings, linkTimeoutMs: 600 } }),
    async (sim) => {
      const plane = sim.plane(sim.primary(A));
      const deliver = plane.onEvents.bind(plane);
      plane.onEvents = (events) => deliver(events.filter(({ type }) => type !== 'let-go'));
      sim.stallReplication(A);
      await sim.failOver(A, () => void sim.transact([], [A]));
      plane.onEvents = deliver;
    },
  ],

  'a leader does not learn that it has transferred the leadership': async (sim) => {
    const { leader: former, world } = sim;
    // It keeps renewing its own lease until its last contact with a quorum is an election timeout old.
    for (const { host } of world.nodes) if (host !== former.host) world.network.cutControl(host, former.host);
    await sim.moveLeadershipFrom(former);
    await sim.until('the new leader removes it', () =>
      sim.ecc.map.groups.every(({ inSync }) => inSync.every(({ nodeId }) => nodeId !== former.host)),
    );
  },
};
