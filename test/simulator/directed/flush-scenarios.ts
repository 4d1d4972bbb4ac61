/** Forces the cases in which segments are released with few or none of their bytes (docs/internals/replication.md, I146 and I147). */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { atLeader } from '../administrator.js';
import { backUp } from './backup-scenarios.js';
import { withJournals } from './calm-parameters.js';
import { A, B, C, type Director, FILLER, fillerKeys, type Scenario, type Steps } from './director.js';
import { countReceived, drop, expectSurvival, isOfType, KEYS, parityAt, primaryAt } from './discard-steps.js';
import { setReuse } from './plug-steps.js';
import { fillAll, get, groupOf, holder, intercept, P, pauseUntilRemoved, Q, replicaAt, set } from './retained-steps.js';
import { flushWithoutClear } from '../../support/header-flush.js';

/** Longer than a primary waits for discards. */
const PATIENCE_MS = 6_000;

/** Flushes single partitions, which no client can. */
async function clear(sim: Director, ...positions: readonly number[]): Promise<void> {
  for (const position of positions) {
    const primary = primaryAt(sim, position);
    primary.removeAllKeys();
    primary.flush(sim.world.time.nowMs);
  }
  await sim.pass();
}

/** Gives the partition of A more segments than the others have, so that their next segments share its stripes. */
async function fillUnevenly(sim: Director): Promise<void> {
  await fillAll(sim);
  for (let i = 0; i < 40; i++) await set(sim, `${A}more${i}`, FILLER);
}

function untilReleased(sim: Director, ...positions: readonly number[]): Promise<void> {
  const isDense = (position: number): boolean =>
    [...primaryAt(sim, position).store.partition.table.all()].every(({ liveBytes }) => liveBytes > 0);
  return sim.until('the flushed segments are released', () => positions.every(isDense));
}

/** Fails as soon as a member's parity lacks a segment, which the scrubber would otherwise repair unnoticed. */
async function withFullParity(sim: Director, steps: () => Promise<void>): Promise<void> {
  let isDone = false;
  const owes = (position: number): boolean => {
    const { host } = holder(sim, position);
    const replica = sim.ecc.plane(host)?.proc.replicas.get(0);
    return replica?.isInSync === true && replica.parity?.owed().length !== 0;
  };
  void sim.when('the steps end', () => {
    sim.expect('I147: no live segment loses its parity', !owes(P) && !owes(Q));
    return isDone;
  });
  await steps();
  isDone = true;
}

/** Releases the segments of A only after C has reused their stripes. */
const releaseLate: Steps = async (sim) => {
  await fillUnevenly(sim);
  const resume = drop(sim, 0, isOfType('discard-reply'));
  await clear(sim, 0, 1, 2);
  await untilReleased(sim, 1, 2);
  await sim.fill(C);
  for (let i = 0; i < 20; i++) await set(sim, `${C}more${i}`, FILLER);
  await sim.pass(300);
  resume();
  await untilReleased(sim, 0);
};

export const FLUSH_SCENARIOS: Record<string, Scenario> = {
  'a client flushes all keys': async (sim) => {
    await fillUnevenly(sim);
    const received = countReceived(sim, P);
    await sim.ask(sim.leader, { type: 'flush' });
    await untilReleased(sim, 0, 1, 2);
    await sim.pass();
    sim.expect('I147: a flush sends no values', received.bytes < FILLER.length);
    sim.expect('I147: the shards are gone', [parityAt(sim, P).count, parityAt(sim, Q).count], [0, 0]);
    sim.expect('I23: no record is left', primaryAt(sim, 0).store.partition.index.size, 0);
  },

  'two of three partitions are flushed': async (sim) => {
    await fillUnevenly(sim);
    await clear(sim, 2);
    await untilReleased(sim, 2);
    await sim.fill(C);
    await clear(sim, 0, 1);
    await sim.pass(PATIENCE_MS);
    await untilReleased(sim, 0, 1);
    await expectSurvival(sim, C);
  },

  'one partition of a group has never been flushed': async (sim) => {
    await fillAll(sim);
    await clear(sim, 0, 1);
    await sim.pass(500);
    await expectSurvival(sim, C);
  },

  'writes are sealed directly behind a flush': async (sim) => {
    await fillUnevenly(sim);
    const resumes = [P, Q].map((position) => drop(sim, position, isOfType('discard-request')));
    await clear(sim, 0, 1, 2);
    await sim.fill(C);
    for (const resume of resumes) resume();
    await untilReleased(sim, 0, 1, 2);
    await expectSurvival(sim, C);
  },

  'one parity holder does not hear of the discards': async (sim) => {
    await fillUnevenly(sim);
    drop(sim, Q, isOfType('discard-request'));
    await clear(sim, 0, 1, 2);
    await sim.pass(PATIENCE_MS);
    await untilReleased(sim, 0, 1, 2);
  },

  'a value is being written during a flush': async (sim) => {
    await fillAll(sim);
    const primary = primaryAt(sim, 0);
    const { store } = primary;
    const key = fromLatin1(A);
    const { result: run } = primary.change(() => store.beginRun(key, 20 * FILLER.length, store.clockMs));
    const addHalf = (): unknown => primary.change(() => store.addToRun(run, fromLatin1(FILLER.repeat(10))));
    addHalf();
    await clear(sim, 0, 1, 2);
    await sim.pass(500);
    addHalf();
    primary.change(() => store.setRun(run, primary.versions.nextVersion(run.tag), store.clockMs, 0));
    await sim.fill(A);
    await expectSurvival(sim, A);
    sim.expect('I23: a flush keeps the fragments of a later value', (await get(sim, A)) === FILLER.repeat(20));
  },

  'an acting primary is deposed before its flush commits': async (sim) => {
    await fillAll(sim);
    await sim.failOver(A);
    const [acting, other] = sim.primary(A) === holder(sim, P) ? [P, Q] : [Q, P];
    const { epoch } = replicaAt(sim, other);
    drop(sim, other, (message) => message.type === 'append' && message.position === 0 && message.epoch === epoch);
    await clear(sim, 0, 1, 2);
    await sim.pass(300);
    sim.expect('I147: no shard is dropped for an uncommitted flush', parityAt(sim, acting).discarded.isEmpty);
    (await pauseUntilRemoved(sim, acting))();
    await sim.until(
      'the former primary returns',
      () => replicaAt(sim, acting).epoch > epoch && replicaAt(sim, acting).isInSync,
    );
    sim.expect('I23: the flush is rolled back', await get(sim, A), 'old');
  },

  'a primary fails after the shards of its flush are dropped': async (sim) => {
    await fillUnevenly(sim);
    drop(sim, 0, isOfType('discard-reply'));
    await clear(sim, 0, 1, 2);
    await sim.until('the shards are dropped', () => parityAt(sim, P).count + parityAt(sim, Q).count === 0);
    const former = await sim.failOver(A);
    await untilReleased(sim, 0);
    former.start();
    await sim.untilHealthy();
  },

  'a primary fails after its flush, and too few members are left for writes': async (sim) => {
    await fillUnevenly(sim);
    const entries = [['config:min-replicas-to-write', '2']] as const;
    await atLeader(sim.world, async (control) => {
      sim.expect('a change commits', await control.changeRegistry({ revision: 0, changeId: '0', entries }));
    });
    drop(sim, 0, isOfType('discard-reply'));
    await clear(sim, 0, 1, 2);
    await sim.until('the shards are dropped', () => parityAt(sim, P).count + parityAt(sim, Q).count === 0);
    const former = await sim.failOver(A);
    await sim.pass(1_500);
    sim.expect('I147 f: discards go on while cleaning pauses', primaryAt(sim, 0).store.partition.table.count, 0);
    former.start();
    await sim.untilHealthy();
  },

  'two primaries fail after only one parity holder has dropped their shards': async (sim) => {
    await fillUnevenly(sim);
    for (let i = 0; i < 40; i++) await set(sim, `${B}more${i}`, FILLER);
    const resume = drop(sim, Q, isOfType('discard-request'));
    await clear(sim, 0, 1, 2);
    await sim.until('one holder drops its shards', () => parityAt(sim, P).count === 0);
    // These segments keep the other holder from dropping its shards, each of which then has two unknown segments.
    await sim.fill(C);
    const failed = [holder(sim, 0), holder(sim, 1)];
    for (const node of failed) node.crash();
    await sim.until('the group fails over', () => groupOf(sim).inSync.length === KEYS.length);
    resume();
    for (const node of failed) node.start();
    await sim.untilHealthy();
    sim.expect('I147 f: no loss is declared', groupOf(sim).lossGeneration, 0);
    await expectSurvival(sim, C);
  },

  'a backup is read after a flush': async (sim) => {
    await fillAll(sim);
    let isFlushed = false;
    await backUp(sim, async ({ step }) => {
      if (step !== 'read' || isFlushed) return;
      isFlushed = true;
      await clear(sim, 0, 1, 2);
      await sim.pass(PATIENCE_MS);
      sim.expect('I47 d: discards wait for the backup', primaryAt(sim, 1).store.partition.table.count > 0);
    });
    sim.expect('the scenario flushes', isFlushed);
    await untilReleased(sim, 0, 1, 2);
  },

  'keys are overwritten while a backup holds the segments of a flush': async (sim) => {
    // Merges would leave no dead records to clean.
    await setReuse(sim, 0, 'no');
    await fillAll(sim);
    let isFlushed = false;
    await backUp(sim, async ({ step }) => {
      if (step !== 'read' || isFlushed) return;
      isFlushed = true;
      const { table } = primaryAt(sim, 1).store.partition;
      const held = [...table.all()].filter(({ beforeDrop }) => beforeDrop !== undefined);
      const flushedBytes = table.writtenBytes;
      await clear(sim, 0, 1, 2);
      // Each segment keeps a live record, or its stripe would be discarded.
      for (let i = 0; i < 300; i++) {
        await set(sim, B, FILLER);
        await set(sim, `${B}kept${i}`, '');
      }
      const allowedBytes = flushedBytes + 10 * table.liveBytes;
      sim.expect('I147: cleaning goes on beside a backup', table.writtenBytes <= allowedBytes);
      sim.expect(
        'I47 d: cleaning skips the flushed segments that the backup needs',
        held.length > 0 && held.every((segment) => table.maybe(segment.number) === segment),
      );
    });
    sim.expect('the scenario flushes', isFlushed);
    await untilReleased(sim, 0, 1, 2);
  },

  'a parity holder misses a flush and the writes behind it': async (sim) => {
    await fillUnevenly(sim);
    const resume = await pauseUntilRemoved(sim, P);
    await releaseLate(sim);
    // The partitions replay one after the other, so that the segments of C are folded and verified before A begins.
    const verified = new Set<number>();
    for (const [position, after] of [[1], [2, 1], [0, 2]] as const)
      intercept(sim, position, (message) => {
        if (message.type === 'transfer-taken' && message.number === 0) verified.add(position);
        return message.type !== 'transfer-offer' || after === undefined || verified.has(after);
      });
    const received = countReceived(sim, P);
    await withFullParity(sim, async () => {
      resume();
      await sim.untilHealthy();
    });
    sim.expect('the learner replays the discards', received.discards > 0);
    await expectSurvival(sim, C);
  },

  'a learner is complete when its group is flushed': async (sim) => {
    await fillUnevenly(sim);
    const resume = await pauseUntilRemoved(sim, P);
    // The learner is not promoted while the partition of B lacks its verification.
    const finish = drop(sim, 1, isOfType('transfer-offer'));
    resume();
    await sim.until('the learner is declared', () => primaryAt(sim, 0).peers.learners.declared().length > 0);
    const received = countReceived(sim, Q);
    const resumeOthers = [1, 2].map((position) => drop(sim, position, isOfType('discard-reply')));
    await clear(sim, 0, 1, 2);
    await sim.pass(500);
    sim.expect('I147: nothing is discarded past a complete learner', received.discards, 0);
    for (const each of [finish, ...resumeOthers]) each();
    await sim.untilHealthy();
  },

  'power fails after new segments have taken flushed stripes': [
    withJournals('always', { fileBytes: 4e6 }),
    async (sim) => {
      await releaseLate(sim);
      await sim.write(A);
      await sim.pass(300);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
      await withFullParity(sim, async () => {
        await sim.pass(100);
        for (const node of sim.world.nodes) if (node.proc === undefined) node.start();
        await sim.untilHealthy();
      });
      await expectSurvival(sim, C);
    },
  ],

  'a flush is committed but not durable': [
    withJournals('everysec'),
    async (sim) => {
      await fillAll(sim);
      await sim.pass(300);
      sim.plane(holder(sim, 2)).disk.hangsFlushes = true;
      await clear(sim, 0, 1, 2);
      await sim.pass(500);
      sim.expect('I147: no shard is dropped for a flush that power loss can undo', parityAt(sim, P).discarded.isEmpty);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
    },
  ],

  'a parity holder cannot journal its dropped shards': [
    withJournals('everysec'),
    async (sim) => {
      await fillAll(sim);
      const resume = drop(sim, Q, isOfType('discard-request'));
      const received = countReceived(sim, P);
      await clear(sim, 0, 1, 2);
      await sim.until('the flush is durable', () => parityAt(sim, P).count === 0);
      await sim.pass(300);
      sim.plane(holder(sim, Q)).disk.hangsFlushes = true;
      resume();
      await sim.until('the other holder drops its shards', () => parityAt(sim, Q).count === 0);
      await sim.pass(300);
      sim.expect('I147: a segment is discarded only once no journal has it folded', received.discards, 0);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
    },
  ],

  'an acting primary flushes without a clear': async (sim) => {
    await fillUnevenly(sim);
    await sim.failOver(A);
    const primary = primaryAt(sim, 0);
    flushWithoutClear(primary);
    primary.flush(sim.world.time.nowMs);
    await sim.until('the flush ends', () => primary.store.partition.liveFrom === 0);
    for (const key of fillerKeys(A)) sim.expect('I23 b: folded records stay flushed', await get(sim, key), null);
  },

  'cleaning moves records before a failover': async (sim) => {
    await setReuse(sim, 0, 'no');
    for (let i = 0; i < 60; i++) await set(sim, `${A}more${i}`, FILLER);
    await sim.fill(A);
    const received = countReceived(sim, P);
    // Each segment keeps most of its records.
    const writes = 20;
    for (let i = 0; i < writes; i++) await set(sim, `${A}more${3 * i}`, FILLER);
    await sim.pass(2_000);
    const { bytes, moved, released } = received;
    sim.expect('the scenario moves records', moved > writes * FILLER.length);
    sim.expect('I146: a moved record is sent once', bytes < writes * FILLER.length + released + moved / 2);
    await expectSurvival(sim, A);
  },
};
