/** Rolls back to copies that nodes have read from their disks (docs/internals/invariants.md, I60, I62 and I77). */
import { encodeDictionaryCommand } from '../../../src/core/cluster/dictionaries/dictionary-codec.js';
import { reportLoss } from '../../../src/core/cluster/loss/loss-report.js';
import { inSyncMember } from '../../../src/core/cluster/map/cluster-map.js';
import { atLeader } from '../administrator.js';
import type { Parameters } from '../scenario/parameters.js';
import { A, B, C, type Director, type Scenario, setOf } from './director.js';
import {
  BEYOND_M,
  decide,
  expectValues,
  fillAll,
  get,
  groupOf,
  holder,
  journaled,
  P,
  Q,
  restartEmpty,
  set,
} from './retained-steps.js';

/** A node that starts from a recent Raft snapshot does not see earlier losses happen. */
function withSnapshots(parameters: Parameters): Parameters {
  return { ...parameters, snapshots: { minLogBytes: 1, keptEntries: 0 } };
}

function withCompression(parameters: Parameters): Parameters {
  return { ...parameters, compresses: true };
}

async function crashUntilRemoved(sim: Director, position: number): Promise<void> {
  const node = holder(sim, position);
  node.crash();
  await sim.until('the node is removed', () => sim.ecc.map.groups.every((group) => !inSyncMember(group, node.host)));
  await sim.pass(300);
}

/** Restarts the cluster, and returns the function that puts the shutdown images of the holder back. */
async function backUp(sim: Director, position: number): Promise<() => void> {
  await sim.stopAll();
  const restore = sim.ecc.folders.backUp(holder(sim, position).disk);
  sim.startAll();
  // Each new dictionary causes rewrites, sooner than the replicas learn that the previous ones are committed.
  sim.world.isTrainingStopped = true;
  await sim.untilHealthy();
  sim.world.isTrainingStopped = false;
  await sim.pass(500);
  return restore;
}

/** Orphans the partition of A, of which only the disk of `source` has a copy. Returns the last version of A. */
async function orphan(sim: Director, source: number, restore?: () => void): Promise<number> {
  const [other, last] = source === P ? [Q, 0] : [P, Q];
  await crashUntilRemoved(sim, other);
  sim.ecc.folders.wipe(holder(sim, other).disk);
  await crashUntilRemoved(sim, source);
  restore?.();
  for (const key of [A, B, C]) await set(sim, key, 'new');
  const lostVersion = Number(await set(sim, A, 'new'));
  restartEmpty(sim, last);
  await sim.pass(2_000);
  sim.startAll();
  await sim.pass(3_000);
  sim.expect('I62: nothing rolls back by itself', await get(sim, A), 'DATA_LOSS');
  return lostVersion;
}

async function expectRollBack(sim: Director, lostVersion: number): Promise<void> {
  await decide(sim, 'roll back');
  await sim.untilHealthy();
  await expectValues(sim, 'I60: the copy on disk is rolled back to', ['old', 'new', 'new']);
  sim.expect('I63: no version is reused', Number(await set(sim, A, 'newer')) > lostVersion);
}

async function expectNoCopy(sim: Director): Promise<void> {
  await atLeader(sim.world, (control) => {
    const copies = control.previewLosses().flatMap((loss) => (loss.group === 0 ? reportLoss(loss).copies : []));
    sim.expect('I60: an outdated copy is not offered', copies, []);
    return Promise.resolve();
  });
  await decide(sim, 'roll back');
  await sim.untilHealthy();
  sim.expect('I62: no stale value returns', await get(sim, A), null);
}

/** Declares a loss that the holder of A survives, and in which no partition of group 0 restarts empty. */
async function losePartly(sim: Director): Promise<void> {
  const { logStarts, lossGeneration } = groupOf(sim);
  for (const position of [1, 2, Q]) restartEmpty(sim, position);
  await decide(sim, 'accept');
  await sim.untilHealthy();
  sim.expect(
    'the loss is partial',
    [groupOf(sim).logStarts, groupOf(sim).lossGeneration],
    [logStarts, lossGeneration + 1],
  );
}

async function outlastDictionaries(sim: Director): Promise<void> {
  const { dictionaries } = sim.ecc;
  const before = dictionaries.droppedCount;
  // The leader trains dictionaries on its own partitions.
  for (let i = 0; i < 40; i++) await sim.ask(sim.leader, setOf(`user${i}`, `{"id":${i},"roles":["reader"]}`.repeat(9)));
  await sim.until('dictionaries are dropped', () => dictionaries.droppedCount > before + 2);
}

function rollBackToJournal(
  source: number,
  before?: (sim: Director) => Promise<void>,
): (sim: Director) => Promise<void> {
  return async (sim) => {
    await fillAll(sim);
    await before?.(sim);
    await fillAll(sim);
    await expectRollBack(sim, await orphan(sim, source));
  };
}

function rollBackToImage(source: number, before?: (sim: Director) => Promise<void>): (sim: Director) => Promise<void> {
  return async (sim) => {
    await before?.(sim);
    await fillAll(sim);
    await expectRollBack(sim, await orphan(sim, source, await backUp(sim, source)));
  };
}

function refuseImageAfter(event: (sim: Director) => Promise<void>): (sim: Director) => Promise<void> {
  return async (sim) => {
    await fillAll(sim);
    await sim.pass(500);
    const restore = await backUp(sim, 0);
    await event(sim);
    await orphan(sim, 0, restore);
    await expectNoCopy(sim);
  };
}

/**
 * An older Raft log would violate the invariants of Raft, so this drops the dictionaries from the log instead, before the
 * nodes resume.
 */
function loseDictionaries(end: 'stop' | 'crash'): (sim: Director) => Promise<void> {
  return async (sim) => {
    const { world, ecc } = sim;
    await fillAll(sim);
    await outlastDictionaries(sim);
    world.isTrainingStopped = true;
    await sim.pass(3_000);
    if (end === 'stop') await sim.stopAll();
    else for (const node of world.nodes) node.crash();
    sim.startAll();
    await sim.when('a leader is elected', () => world.leader() !== undefined);
    const { numbers } = ecc.dictionaries;
    const proposals = numbers.flatMap((number) =>
      (['close-dictionary', 'drop-dictionary'] as const).map((type) => ({
        ticket: 0,
        data: encodeDictionaryCommand({ type, number }),
      })),
    );
    const dropped = sim.when('the log has no dictionary', () => ecc.dictionaries.numbers.length === 0);
    await atLeader(world, (control) => Promise.resolve(control.submit({ proposals, reads: [], applied: 0 })));
    await dropped;
    await sim.untilHealthy();
    sim.expect('I77: the log has taken the dictionaries back', ecc.dictionaries.numbers, numbers);
    await expectValues(sim, 'I77: saved values can be decoded', ['old', 'old', 'old']);
  };
}

export const SAVED_COPY_SCENARIOS: Record<string, Scenario> = {
  'only the image of a data holder has a partition': [BEYOND_M, rollBackToImage(0)],
  'only the image of a parity holder has a partition': [BEYOND_M, rollBackToImage(P)],
  'only the journal of a data holder has a partition': [journaled('always'), rollBackToJournal(0)],
  'only the journal of a parity holder has a partition': [journaled('everysec'), rollBackToJournal(P)],
  'an image was written after a partial loss': [withSnapshots(BEYOND_M), rollBackToImage(0, losePartly)],
  'a journal has outlasted a partial loss': [withSnapshots(journaled('always')), rollBackToJournal(0, losePartly)],
  'a journal has outlasted dictionaries': [
    // A checkpoint would record the history too.
    withCompression(journaled('always', { fileBytes: 2 ** 30 })),
    rollBackToJournal(0, outlastDictionaries),
  ],
  'the log lacks the dictionaries of images': [withCompression(BEYOND_M), loseDictionaries('stop')],
  'the log lacks the dictionaries of journals': [
    withCompression(journaled('always', { fileBytes: 2 ** 30 })),
    loseDictionaries('crash'),
  ],
  'an image predates a partial loss': [withSnapshots(BEYOND_M), refuseImageAfter(losePartly)],
  'an image predates the drop of a dictionary': [withCompression(BEYOND_M), refuseImageAfter(outlastDictionaries)],
};
