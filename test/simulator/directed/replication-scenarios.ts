/** Forces interleavings of ecc mode that random runs seldom reach (docs/internals/replication.md). */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { sameMember } from '../../../src/core/cluster/map/cluster-map.js';
import { Invalidation } from '../../../src/core/store/watch/invalidations.js';
import { trueWallMs } from '../clock.js';
import type { SimNode } from '../node.js';
import type { Parameters } from '../scenario/parameters.js';
import { Trace } from '../trace.js';
import { World } from '../world.js';
import { faultFreeEcc, ECC, withJournals } from './calm-parameters.js';
import { A, B, C, type Director, FILLER, fillerKeys, processOf, type Scenario, setOf } from './director.js';

const HOUR_MS = 3_600_000;

/** Gives a copy of A to a near cache that answers no recall and has the slowest allowed clock. Returns when it expires. */
function leaseCopy(sim: Director): number {
  const { time } = sim.world;
  const copy = sim.plane(sim.primary(A)).holdable(fromLatin1(A));
  assert(copy !== undefined, 'the primary can promise a copy');
  const recall = (_partition: number, _tag: unknown, untilMs: number): Invalidation => {
    const invalidation = new Invalidation();
    time.at(untilMs, () => invalidation.end());
    return invalidation;
  };
  return time.nowMs + copy.holds.issueHold({ recall }, copy.tag) * (1 + ECC.timings.driftPercent / 100);
}

/** It ends before a client's timeout. */
const SHORT_LINK_TIMEOUT_MS = 900;

function withShortLinkTimeout({ ecc, ...parameters }: Parameters): Parameters {
  assert(ecc !== undefined, 'the run is in ecc mode');
  return { ...parameters, ecc: { ...ecc, timings: { ...ecc.timings, linkTimeoutMs: SHORT_LINK_TIMEOUT_MS } } };
}

async function hangDuringWrites(sim: Director, node: SimNode): Promise<void> {
  sim.plane(node).disk.isHung = true;
  // The first write is in flight, and may survive.
  for (let i = 0; i < 2; i++) {
    void sim.transact([], [A]);
    await sim.pass();
  }
}

async function cutPowerDuringFlush(sim: Director, node: SimNode): Promise<void> {
  await sim.write(A);
  await hangDuringWrites(sim, node);
  sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
}

export const REPLICATION_SCENARIOS: Record<string, Scenario> = {
  'a deposed primary is asked to read': async (sim) => {
    sim.isolate(sim.primary(A));
    const former = await sim.depose(A);
    await sim.write(A);
    void sim.transact([A], [], former);
    await sim.pass();
  },

  'a primary is paused together with its clock': [
    faultFreeEcc({ clocksPause: true }),
    async (sim) => {
      const { machine, dataThread } = processOf(sim.primary(A));
      machine.stop();
      dataThread.pause();
      sim.isolate(sim.primary(A));
      const former = await sim.depose(A);
      await sim.write(A);
      void sim.transact([A], [], former);
      processOf(former).resume();
      await sim.pass();
    },
  ],

  'a learner restarts after two of three primaries have declared it': async (sim) => {
    const learner = sim.parityHolder(0);
    await sim.write(A, B, C);
    learner.crash();
    sim.stallReplication(C, [learner]);
    learner.start();
    await sim.pass(2_000);
    for (const key of [A, B]) processOf(sim.primary(key)).dataThread.pause();
    learner.crash();
    sim.ecc.net.heal();
    learner.start();
    await sim.pass(1_500);
  },

  'a declared learner stops receiving entries': async (sim) => {
    const learner = sim.parityHolder(0);
    await sim.write(A, B, C);
    learner.crash();
    // Without the third declaration it is not promoted.
    sim.stallReplication(C, [learner]);
    learner.start();
    await sim.pass(2_000);
    sim.stallReplication(A, [learner]);
    const write = sim.transact([], [A]);
    sim.expect('I6: a commit waits for a declared learner', (await Promise.race([write, sim.pass()])) === undefined);
    sim.ecc.net.heal();
    sim.expect('the write commits afterwards', await write);
  },

  'positions move to a new node': [
    { ...faultFreeEcc({ joiners: { count: 1, as: 'nodes' } }), nodes: 6 },
    async (sim) => {
      const held = (): number => sim.ecc.map.groups.filter(({ holders }) => holders.some((id) => id === 'n6')).length;
      await sim.until('the new node has its share', () => held() >= 4);
    },
  ],

  'no node outside its groups can replace a dead one': [
    faultFreeEcc({ replaceAfterMs: 400 }),
    async (sim) => {
      const holders = (): unknown => sim.ecc.map.groups.map((group) => group.holders);
      const before = holders();
      sim.follower.crash();
      await sim.pass(2_000);
      sim.expect('the dead node keeps its positions', holders(), before);
    },
  ],

  'a node returns before --replace-after': [
    { ...faultFreeEcc({ replaceAfterMs: 5_000 }), nodes: 6 },
    async (sim) => {
      const { follower } = sim;
      follower.crash();
      await sim.pass(1_500);
      follower.start();
    },
  ],

  'wall clocks that were ahead are corrected': async (sim) => {
    for (const { clock } of sim.world.nodes) clock.jump(HOUR_MS);
    await sim.exec(`set ${A}relative 1 px 1000`);
    for (const { clock } of sim.world.nodes) clock.correct();
    await sim.pass(1_500);
    sim.expect('log time keeps its pace', await sim.exec(`get ${A}relative`), [null]);
    await sim.exec(`set ${A}absolute 1 pxat ${trueWallMs(sim.world.time) + HOUR_MS / 2}`);
    sim.expect('I34: absolute times follow the corrected clock', await sim.exec(`get ${A}absolute`), ['1']);
  },

  'a record with a flipped bit is read': async (sim) => {
    const plane = sim.plane(sim.primary(A));
    await sim.fill(A);
    sim.world.faults.add('bit flipped in a segment');
    sim.expect('a bit flips', sim.ecc.segmentFlips.flipSome(plane.proc, sim.world.prng) !== undefined);
    for (const key of fillerKeys(A))
      sim.expect('a read returns what was written', await sim.exec(`get ${key}`), [FILLER]);
    plane.scrub();
  },

  'another cluster is founded at the address of a dead node': async (sim) => {
    const { world } = sim;
    const [node] = world.nodes;
    node?.crash();
    node?.move(world.machines.unused());
    const deps = { name: 'its neighbour', trace: new Trace(undefined), logger: undefined, sibling: world };
    const neighbour = new World(0, faultFreeEcc(), deps);
    for (const each of neighbour.nodes) each.start();
    await sim.until('the neighbour serves', () => neighbour.mode.divergence() === undefined);
    await sim.pass(1_500);
    for (const each of neighbour.nodes) each.crash();
  },

  'a write with an event is not committed': async (sim) => {
    let events = 0;
    processOf(sim.primary(A)).watch.listen('$', () => void events++);
    sim.stallReplication(A);
    const write = sim.ask(sim.primary(A), setOf(A, '1'));
    await sim.pass();
    sim.expect('I25: an event waits for its commit', events, 0);
    sim.ecc.net.heal();
    await write;
    sim.expect('I25: a committed event is published', events, 1);
  },

  'a key is written while a silent near cache holds it': async (sim) => {
    const expiresAtMs = leaseCopy(sim);
    await sim.write(A);
    sim.expect('I30: a write waits for the copy', sim.world.time.nowMs >= expiresAtMs);
  },

  'a primary hands over while a silent near cache holds its key': async (sim) => {
    // A new Raft leader moves no primary at first.
    await sim.pass(1_000);
    const former = sim.primary(A);
    const expiresAtMs = leaseCopy(sim);
    void sim.plane(former).leave();
    await sim.until('another node takes over', () => sim.primary(A) !== former);
    sim.expect('I30: a handover waits for the copy', sim.world.time.nowMs >= expiresAtMs);
    former.crash();
  },

  'power fails while a replica flushes': [
    withJournals('always'),
    (sim) => cutPowerDuringFlush(sim, sim.parityHolder(0)),
  ],
  'power fails while a primary flushes': [withJournals('always'), (sim) => cutPowerDuringFlush(sim, sim.primary(A))],

  'all processes are killed while a replica writes': [
    withJournals('everysec'),
    async (sim) => {
      await sim.exec(`set ${A}kept 1`);
      await hangDuringWrites(sim, sim.parityHolder(0));
      sim.ecc.powerCuts.kill(sim.world.nodes);
      sim.startAll();
      await sim.untilHealthy();
      sim.expect('I31 e: nothing is undone', sim.ecc.map.groups[0]?.loss, 'none');
      sim.expect('I31: the write survives', await sim.exec(`get ${A}kept`), ['1']);
    },
  ],

  'power fails before the flush of written entries': [
    withJournals('everysec', { flushIntervalMs: 60_000 }),
    async (sim) => {
      for (let i = 0; i < 10; i++) await sim.write(A);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
      sim.startAll();
      await sim.untilHealthy();
      sim.expect('I32: the rollback is reported', sim.ecc.map.groups[0]?.loss, 'undone');
    },
  ],

  'a disk is slower than the link timeout': [
    withShortLinkTimeout(withJournals('everysec')),
    async (sim) => {
      const { epoch } = sim.ecc.map.groups[0] ?? {};
      const { disk } = sim.plane(sim.parityHolder(0));
      disk.isHung = true;
      const written = sim.write(A);
      await sim.pass(1.25 * SHORT_LINK_TIMEOUT_MS);
      disk.isHung = false;
      await written;
      await sim.pass(SHORT_LINK_TIMEOUT_MS);
      sim.expect('I172: the node stays', sim.ecc.map.groups[0]?.epoch, epoch);
    },
  ],

  'a disk hangs under a write': [
    withShortLinkTimeout(withJournals('everysec')),
    async (sim) => {
      const { disk, checkpoints } = sim.plane(sim.parityHolder(0));
      await hangDuringWrites(sim, sim.parityHolder(0));
      await sim.until('I38: the node asks to leave', () => checkpoints.mustLeave);
      await sim.write(A);
      disk.isHung = false;
    },
  ],

  'nodes restart until their journals have forgotten earlier incarnations': [
    // A node starts with the map of its snapshot, which is several restarts old.
    { ...withJournals('everysec'), snapshots: { minLogBytes: 5_000, keptEntries: 0 } },
    async (sim) => {
      await sim.exec(`set ${A}kept 1`);
      for (let restarts = 0; restarts < 8; restarts++) {
        await sim.stopAll();
        sim.startAll();
        await sim.untilHealthy();
        await sim.pass(300);
      }
      sim.expect('I31: the journals are resumed', await sim.exec(`get ${A}kept`), ['1']);
    },
  ],

  'power fails when only the primary has flushed': [
    withJournals('everysec'),
    async (sim) => {
      for (const number of [0, 1] as const) sim.plane(sim.parityHolder(number)).disk.hangsFlushes = true;
      await sim.write(A);
      await sim.pass(300);
      const log = sim.plane(sim.primary(A)).proc.replicas.get(0)?.state(0)?.log;
      assert(log !== undefined, 'the primary has a log');
      sim.expect('the primary has flushed the write', log.journal?.flushedIndex, log.lastIndex);
      sim.expect('I32: an entry is durable once all members have flushed it', log.durableIndex < log.lastIndex);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
    },
  ],

  'a learner cannot write its first image': [
    withJournals('always'),
    async (sim) => {
      const learner = sim.parityHolder(0);
      const isInSync = (): boolean =>
        sim.ecc.map.groups[0]?.inSync.some(({ nodeId }) => nodeId === learner.host) === true;
      learner.crash();
      await sim.until('the group removes it', () => !isInSync());
      await sim.write(A);
      learner.start();
      const { hungImages } = sim.plane(learner).disk;
      hungImages.add(0);
      await sim.pass(1_500);
      sim.expect('I31: a learner is on its disk before it is in sync', !isInSync());
      hungImages.clear();
    },
  ],

  'power fails during a checkpoint': [
    withJournals('always', { fileBytes: 4_000 }),
    async (sim) => {
      const { disk } = sim.plane(sim.primary(A));
      disk.hungImages.add(0);
      await sim.until('a checkpoint begins', () => sim.fill(A).then(() => disk.isBusyWithImage(0)));
      await sim.pass(500);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
    },
  ],

  'a parity shard changes while its image is written': [
    withJournals('always', {
      settings: [
        { atMs: 0, persist: 'stop' },
        { atMs: 2_000, persist: 'always' },
      ],
    }),
    async (sim) => {
      const { disk } = sim.plane(sim.parityHolder(0));
      disk.hungImages.add(0);
      await sim.fill(A);
      await sim.until('the first image write has started', () => disk.isBusyWithImage(0));
      await sim.fill(B);
      // These overwrite records of sealed segments.
      await sim.fill(A);
      disk.hungImages.clear();
      await sim.until('the image is written', () => !disk.isBusyWithImage(0));
      await sim.pass(1_000);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
    },
  ],

  'power fails before the first image of a new journal': [
    withJournals('always', { enabledAfterStop: true }),
    async (sim) => {
      await sim.write(A);
      await sim.stopAll();
      sim.ecc.powerCuts.switchJournalsOn();
      sim.startAll();
      const planes = sim.world.nodes.map((node) => sim.plane(node));
      for (const { disk } of planes) disk.hungImages.add(0);
      await sim.until('the members resume', () =>
        planes.every(({ proc }) => proc.group(0)?.inSync.some((member) => sameMember(member, proc.self))),
      );
      await sim.pass(200);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
    },
  ],

  'a key is read between its expiry and its removal': async (sim) => {
    const primary = sim.primary(A);
    const read = async (): Promise<string> => {
      const reply = await sim.ask(sim.primary(A), { type: 'get', key: fromLatin1(A) });
      return reply instanceof DcacheError ? 'failed' : 'value' in reply && reply.value ? 'hit' : 'miss';
    };
    await sim.exec(`set ${A} 1`, `expire ${A} 5`);
    sim.stallReplication(A);
    primary.clock.jump(5_001);
    const first = await Promise.race([read(), sim.pass().then(() => 'waiting')]);
    // The successor has not received the removal, and by its clock the key has not expired.
    await sim.failOver(A);
    sim.expect('I2: no miss is answered for a key that can return', [first, await read()], ['waiting', 'hit']);
  },

  'the only member of a partition commits entries': async (sim) => {
    for (const node of [sim.parityHolder(0), sim.parityHolder(1)]) node.crash();
    await sim.until('the replicas are removed', () => sim.ecc.map.groups[0]?.inSync.length === ECC.code.k);
    await sim.write(A);
    await sim.pass();
    const appliedIndex = sim.plane(sim.primary(A)).proc.state(0, 0)?.appliedIndex;
    sim.expect('the checker sees what it commits', sim.ecc['logs'].lastCommittedOf('0.0'), appliedIndex);
    sim.startAll();
  },

  'the first heartbeat of an incarnation arrives after those of the next': async (sim) => {
    const node = sim.follower;
    node.crash();
    node.start();
    const earlier = sim.plane(node).proc.self;
    const deliver = sim.holdHeartbeats(node, (heartbeat) => sameMember(heartbeat, earlier));
    await sim.pass(1_000);
    node.crash();
    node.start();
    await sim.untilHealthy();
    const epochs = (): number[] => sim.ecc.map.groups.map(({ epoch }) => epoch);
    const before = epochs();
    deliver();
    await sim.pass(2 * ECC.timings.heartbeatTimeoutMs);
    sim.expect('a dead incarnation does not replace a running one', epochs(), before);
  },
};
