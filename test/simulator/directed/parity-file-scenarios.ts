/** Changes, reads and damages parity shards that are on disk (docs/internals/parity-on-disk.md, I210 to I212). */
import { assert } from '../../../src/base/assert.js';
import type { MemoryShardDisk } from '../../support/memory-shard-disk.js';
import { runOn } from '../queues/queue-node.js';
import type { Parameters } from '../scenario/parameters.js';
import { faultFreeEcc, withJournals } from './calm-parameters.js';
import { A, B, type Director, type Scenario } from './director.js';
import { crash, expectLoaded, expectSurvival, keysOf, load, logPlug, owedCount, untilApplied } from './plug-steps.js';
import { holder, P, Q, replicaAt } from './retained-steps.js';

/** The cache is smaller than a shard, so that each is written back at once. */
const PAGING = { cacheBytes: 2_048, minShardBytes: 4_096, slotsPerFile: 8 };
const ON_DISK = withJournals('always', { paging: PAGING });
/** The parity holders have images after `load`. */
const WITH_IMAGES = withJournals('always', { paging: PAGING, fileBytes: 4_000 });
const WITH_WORKERS: Parameters = faultFreeEcc({ ...ON_DISK.ecc, defersFolds: true });

const filesAt = (sim: Director, position: number): MemoryShardDisk => sim.plane(holder(sim, position)).disk.shards;

function untilStored(sim: Director, holders = [P, Q]): Promise<void> {
  return sim.until('the shards leave memory', () =>
    holders.every((each) => replicaAt(sim, each).parity?.heldBytes === 0),
  );
}

async function store(sim: Director): Promise<void> {
  await load(sim);
  await untilStored(sim);
}

/** Tries to rebuild the first segment of B, as the search for lost segments does. */
function probe(sim: Director): Promise<string | undefined> {
  const plane = sim.plane(sim.primary(B));
  const reads = plane['side']['groups']?.groups.get(0)?.recovery['reads'];
  assert(reads !== undefined, 'the acting primary has the group');
  return runOn(plane.proc.thread, () => reads.checkRecoverable(1, 1, (position) => position > 1));
}

/** The holders of A and B fail, and so does every read of the acting primary of B or of the other parity holder. */
function failReadsAt(node: 'own' | 'other', fault: 'unreadable' | Error): Scenario {
  return [
    ON_DISK,
    async (sim) => {
      await store(sim);
      await crash(sim, 0, 1);
      await untilStored(sim);
      const position = (holder(sim, P) === sim.primary(B)) === (node === 'own') ? P : Q;
      const files = filesAt(sim, position);
      const { disk } = sim.plane(holder(sim, position));
      // A volume that is gone completes no flush either.
      disk.hangsFlushes = true;
      files.faultOf = () => fault;
      for (let round = 0; round < 2; round++)
        sim.expect('I210 c: a failed read makes no segment undecodable', await probe(sim), 'unclear');
      sim.expect('I210 c: the shard is kept', owedCount(sim), 0);
      files.faultOf = () => undefined;
      disk.hangsFlushes = false;
      await expectLoaded(sim, 'the shards serve again');
    },
  ];
}

export const PARITY_FILE_SCENARIOS: Record<string, Scenario> = {
  'records are decoded from shards that are partly on disk': [
    ON_DISK,
    async (sim) => {
      await store(sim);
      for (const position of [P, Q]) filesAt(sim, position).faultOf = () => new Error('EMFILE');
      await untilApplied(sim, logPlug(sim));
      await crash(sim, 0, 1);
      // The change stays in a block of its own, since the write-back pauses after a failure.
      for (const position of [P, Q]) filesAt(sim, position).faultOf = () => undefined;
      const { replies } = sim.ecc.shards;
      await expectLoaded(sim, 'I210: the terms of both parts are added', keysOf(A).slice(0, 8));
      sim.expect('no segment is rebuilt for a record', sim.ecc.shards.replies, replies);
      await expectLoaded(sim, 'I210: all records are decoded');
    },
  ],

  'a shard changes while it is written back': [
    ON_DISK,
    async (sim) => {
      filesAt(sim, P).hangs = 'writes';
      await sim.fill(A);
      await sim.fill(B);
      filesAt(sim, P).hangs = undefined;
      await untilStored(sim);
      await sim.pass(300);
    },
  ],

  'a shard changes after it has been loaded': [
    ON_DISK,
    async (sim) => {
      await store(sim);
      // A write that hangs keeps the loaded shards in memory.
      filesAt(sim, P).hangs = 'writes';
      await sim.fill(B);
      const parity = replicaAt(sim, P).parity!;
      for (const stripe of [1, 2]) parity.whenWhole(stripe, () => undefined);
      await sim.until('the shards are loaded', () => parity.isWhole(1) && parity.isWhole(2));
      await untilApplied(sim, logPlug(sim));
      filesAt(sim, P).hangs = undefined;
      await untilStored(sim);
      await sim.pass(300);
    },
  ],

  'a shard is loaded while a worker changes it': [
    WITH_WORKERS,
    async (sim) => {
      await sim.fill(A);
      await untilStored(sim);
      const { foldWorker } = sim.plane(holder(sim, P));
      const { startedBatches } = foldWorker;
      filesAt(sim, P).hangs = 'reads';
      foldWorker.state = 'held';
      await sim.fill(B);
      sim.expect('a batch is with the worker', foldWorker.startedBatches > startedBatches);
      filesAt(sim, P).hangs = 'writes';
      await sim.pass();
      foldWorker.state = 'running';
      await sim.pass(300);
      filesAt(sim, P).hangs = undefined;
    },
  ],

  'a write-back fails': [
    ON_DISK,
    async (sim) => {
      await store(sim);
      filesAt(sim, P).failsWrites = true;
      await untilApplied(sim, logPlug(sim));
      await sim.pass(300);
      sim.expect('I212 e: the block stays in memory', replicaAt(sim, P).parity!.heldBytes > 0);
      filesAt(sim, P).failsWrites = false;
      await untilStored(sim);
      await expectSurvival(sim, 'the shard is written at last');
    },
  ],

  'power fails after the shards of an image have been written again': [
    WITH_IMAGES,
    async (sim) => {
      await store(sim);
      const planes = [P, Q].map((position) => sim.plane(holder(sim, position)));
      const hasImage = ({ proc }: (typeof planes)[number]): boolean => proc.memory!.shards.slots.bytesOfImage(0) > 0;
      await sim.until('the images refer to slots', () => sim.fill(A).then(() => planes.every(hasImage)));
      for (const { disk } of planes) disk.hungImages.add(0);
      for (let round = 0; round < 3; round++) await load(sim);
      await sim.pass(300);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
      sim.startAll();
      await sim.untilHealthy();
      await expectSurvival(sim, 'I211: the journal continues from the slots of the image');
    },
  ],

  'shards are written again while their image is': [
    WITH_IMAGES,
    async (sim) => {
      await store(sim);
      const { disk, checkpoints } = sim.plane(holder(sim, P));
      await sim.until('no image is in progress', () => checkpoints.of(0).next === undefined);
      disk.hungImages.add(0);
      await sim.until('an image is cut', () => sim.fill(A).then(() => disk.isBusyWithImage(0)));
      const { next } = checkpoints.of(0);
      for (let round = 0; round < 3; round++) await load(sim);
      disk.hungImages.clear();
      await sim.when(
        'the image is named',
        () => checkpoints.of(0).next !== next,
        () => sim.ecc.powerCuts.cutPowerOf(sim.world.nodes),
      );
    },
  ],

  'the acting primary cannot read its shards': failReadsAt('own', new Error('EMFILE')),
  'the other parity holder cannot read its shards': failReadsAt('other', new Error('EMFILE')),
  'the volume of a parity holder is detached': failReadsAt('other', 'unreadable'),

  'a scrub meets a bad sector of a parity file': [
    ON_DISK,
    async (sim) => {
      await store(sim);
      const { parity } = replicaAt(sim, P);
      const before = parity?.contentOf(1)?.shard;
      const files = filesAt(sim, P);
      files.faultOf = (slot) => (slot === before?.stored ? 'unreadable' : undefined);
      const isRepaired = (): boolean => {
        sim.plane(holder(sim, P)).scrub();
        return parity?.contentOf(1)?.shard !== before && owedCount(sim) === 0;
      };
      await sim.until('I210 b: the shard is repaired', isRepaired, 200);
      await expectSurvival(sim, 'the repaired shard rebuilds the stripe');
    },
  ],

  'a write-back reads wrong bytes': [
    ON_DISK,
    async (sim) => {
      await store(sim);
      const plug = logPlug(sim);
      const files = filesAt(sim, P);
      const { shard } = replicaAt(sim, P).parity!.contentOf(plug.number)!;
      const onRepaired = sim.ecc.oracle.markCorrupt(holder(sim, P));
      const [read, { stored }] = [files.read.bind(files), shard];
      files.read = async (slot, offset, target) => {
        const outcome = await read(slot, offset, target);
        if (slot === stored) target[7]! ^= 1;
        return outcome;
      };
      await sim.until('I210 b: the shard is reset and repaired', () => shard.isGone && owedCount(sim) === 0);
      onRepaired();
      await expectSurvival(sim, 'the repaired shard rebuilds the stripe');
    },
  ],

  'reads of parity hang': [
    ON_DISK,
    async (sim) => {
      await store(sim);
      const { checkpoints } = sim.plane(holder(sim, P));
      filesAt(sim, P).hangs = 'reads';
      await untilApplied(sim, logPlug(sim));
      await expectLoaded(sim, 'a healthy cluster reads no parity');
      for (let waitedMs = 0; waitedMs < 40_000 && !checkpoints.mustLeave; waitedMs += 1_000) await sim.pass(1_000);
      sim.expect('I212 e: the node asks to leave', checkpoints.mustLeave);
      filesAt(sim, P).hangs = undefined;
      await sim.until('the node returns', () => !checkpoints.mustLeave);
    },
  ],
};
