/** Forces the cases in which a primary chooses sources and targets for plugs (docs/internals/holes.md, I156). */
import { assert } from '../../../src/base/assert.js';
import type { Segment } from '../../../src/core/store/segments/segment.js';
import { atLeader } from '../administrator.js';
import { backUp } from './backup-scenarios.js';
import { faultFreeEcc, withJournals } from './calm-parameters.js';
import { A, B, type Director, FILLER, type Scenario, setOf } from './director.js';
import {
  ALL_KEYS,
  crash,
  delay,
  delayCommit,
  expectLoaded,
  expectSurvival,
  keysIn,
  keysOf,
  load,
  logPlug,
  owedCount,
  primaryAt,
  rewrite,
  scattered,
  setReuse,
  storeAt,
  TAGS,
  tryPlug,
  untilApplied,
  valueOf,
} from './plug-steps.js';
import { groupOf, holder, P, Q, replicaAt, restartEmpty, set } from './retained-steps.js';

/** Flips a bit in the value of a key's newest record in the segment. */
function flipIn({ bytes, length }: Segment, key: string): void {
  const at = Buffer.from(bytes.subarray(0, length)).lastIndexOf(valueOf(key));
  assert(at >= 0, 'the segment has the record');
  bytes[at + 100]! ^= 1;
}

function openSegmentAt(sim: Director, position: number): Segment {
  return storeAt(sim, position).table.get(primaryAt(sim, 0).store.placement.headOf('write'));
}

function randomKeys(sim: Director, count: number, position = 0): string[] {
  return Array.from({ length: count }, () => sim.world.prng.pick(keysOf(TAGS[position]!)));
}

async function expectNoPlug(sim: Director, claim: string): Promise<void> {
  for (const keys of [scattered(A), randomKeys(sim, 40)]) {
    sim.expect(claim, tryPlug(sim, 0, keys) === undefined);
    await sim.pass();
  }
}

async function untilPlugged(sim: Director, position = 0): Promise<void> {
  const [key = A] = keysOf(TAGS[position]!);
  const hasPlugged = async (): Promise<boolean> => {
    // A primary adopts a new cluster version with a request.
    await set(sim, key, valueOf(key));
    return tryPlug(sim, position, randomKeys(sim, 20, position)) !== undefined;
  };
  await sim.until('plugs resume', hasPlugged, 50);
  await sim.pass();
}

export const PLUG_SCENARIOS: Record<string, Scenario> = {
  'holders drop the shards of flushed segments while their primary overwrites': async (sim) => {
    await load(sim);
    const resume = delay(sim, 0, ({ type }) => type === 'discard-reply');
    for (const position of TAGS.keys()) {
      primaryAt(sim, position).removeAllKeys();
      replicaAt(sim, position).flush(sim.world.time.nowMs);
    }
    await sim.until('the shards are dropped', () => [P, Q].every((each) => replicaAt(sim, each).parity?.count === 0));
    sim.expect('the primary has empty segments', storeAt(sim, 0).table.get(1).liveBytes, 0);
    sim.expect('I156 b: an empty segment is no target', tryPlug(sim, 0, keysOf(A)) === undefined);
    await sim.pass();
    resume();
    await expectSurvival(sim, 'I156 b: the new records have parity', keysOf(A));
  },

  'a bit flips in the best target': async (sim) => {
    await load(sim);
    const target = storeAt(sim, 0).table.get(1);
    flipIn(target, keysIn(sim, 1).at(-1)!);
    // The dead records are too few for the segment to be cleaned, which would find the bit too.
    tryPlug(sim, 0, keysIn(sim, 1).slice(0, 8));
    sim.expect(
      'I156 b: a corrupt target is dropped',
      [storeAt(sim, 0).table.get(1) === target, target.isRaw],
      [true, false],
    );
    await expectLoaded(sim, 'the segment is rebuilt');
  },

  'a bit flips in the source of a plug at its primary': async (sim) => {
    await load(sim);
    const [flipped = A, ...others] = scattered(A);
    rewrite(primaryAt(sim, 0), flipped);
    flipIn(openSegmentAt(sim, 0), flipped);
    const plug = logPlug(sim, 0, others);
    await untilApplied(sim, plug);
    sim.expect('I156 d: the stripe keeps its parity', owedCount(sim), 0);
    const intact = ALL_KEYS.filter((key) => key !== flipped);
    await expectSurvival(sim, 'I156 d: only the record is affected', intact);
  },

  'a bit flips in the source of a plug at a parity holder': async (sim) => {
    await load(sim);
    const [flipped = A, ...others] = scattered(A);
    await set(sim, flipped, valueOf(flipped));
    await sim.until('P has the record', () => openSegmentAt(sim, P).length === openSegmentAt(sim, 0).length);
    flipIn(openSegmentAt(sim, P), flipped);
    const plug = logPlug(sim, 0, others);
    await untilApplied(sim, plug);
    sim.expect('I156 d: a member uses only the delta', owedCount(sim), 0);
    await expectSurvival(sim, 'I156 d: the flipped bit is gone');
  },

  'the delta of a plug is damaged at a parity holder': async (sim) => {
    await load(sim);
    const folds = sim.plane(holder(sim, P)).proc.replicas.get(0)?.['roles']['folds'][0];
    assert(folds !== undefined, 'the node holds parity');
    const apply = folds.plug.bind(folds);
    folds.plug = (store, plug) => {
      folds.plug = apply;
      plug.words[5]! ^= 1;
      return apply(store, plug);
    };
    const { number, successorChecksum } = logPlug(sim);
    const isOwed = (): boolean => replicaAt(sim, P).parity?.isMissing(0, number, successorChecksum) === true;
    await sim.when('I156 d: the successor is owed', isOwed);
    await sim.until('I156 d: the shard is repaired without a request', () => owedCount(sim) === 0);
    await expectSurvival(sim, 'the repaired shard rebuilds the stripe');
  },

  'a parity holder owes the target of a plug, and another has it cached': async (sim) => {
    await load(sim);
    const bytes = storeAt(sim, 0).table.get(1).bytes.slice(0, storeAt(sim, 0).table.get(1).length);
    storeAt(sim, Q).restoreBytes(1, bytes);
    replicaAt(sim, Q).onStoreChanged();
    replicaAt(sim, P).resetShard(1);
    const resume = delay(sim, P, ({ type }) => type === 'shard-reply');
    const plug = logPlug(sim, 0, keysIn(sim, 1).slice(0, 8));
    await sim.until(
      'the successor is owed',
      () => replicaAt(sim, P).parity?.isMissing(0, 1, plug.successorChecksum) === true,
    );
    await untilApplied(sim, plug, [Q]);
    sim.expect('I156 f: a cached target is dropped', storeAt(sim, Q).table.get(1).isRaw, false);
    resume();
    await sim.until('the shard is repaired', () => owedCount(sim) === 0);
    await expectSurvival(sim, 'the repaired shard rebuilds the stripe');
  },

  'a primary keeps overwriting while a member applies nothing': async (sim) => {
    await load(sim);
    const keys = keysOf(A, 600);
    const primary = primaryAt(sim, 0);
    for (const key of keys) rewrite(primary, key);
    replicaAt(sim, 0).flush(sim.world.time.nowMs);
    await sim.pass();
    const resume = delayCommit(sim, Q, primary.lastIndex + 1);
    for (const rest of [0, 1, 0]) for (const [i, key] of keys.entries()) if (i % 3 === rest) rewrite(primary, key);
    const { predecessors, pool } = storeAt(sim, 0);
    sim.expect('I156 a: the predecessors reach their bound', predecessors.size, 32);
    replicaAt(sim, 0).flush(sim.world.time.nowMs);
    await sim.pass();
    resume();
    await sim.until('I156 a: the predecessors are freed', () => predecessors.size + pool.lingeringBytes === 0);
    await expectLoaded(sim, 'nothing is lost', keys.slice(0, 100));
  },

  'a primary overwrites one segment while a member applies nothing': async (sim) => {
    await load(sim);
    const { index, number } = logPlug(sim);
    const resume = delayCommit(sim, Q, index);
    for (let round = 0; round < 4; round++) tryPlug(sim, 0, keysIn(sim, number).slice(0, 8));
    await sim.pass();
    resume();
    await expectLoaded(sim, 'nothing is lost');
  },

  'an acting primary overwrites': async (sim) => {
    await load(sim);
    await crash(sim, 0);
    const replica = replicaAt(sim, sim.primary(A) === holder(sim, P) ? P : Q);
    await sim.until('it has rebuilt the segments', () => replica.state(0)?.store.table.droppedCount === 0);
    for (const key of scattered(A)) await set(sim, key, valueOf(key));
    sim.expect('I156 f: an acting primary issues no plug', sim.ecc.counts()['segments plugged'], 0);
  },

  'a primary overwrites while a position moves to a newcomer': [
    { ...faultFreeEcc({ joiners: { count: 1, as: 'nodes' } }), nodes: 6 },
    async (sim) => {
      // The sixth node first takes its share.
      await sim.pass(3_000);
      await sim.untilHealthy();
      await load(sim);
      const leaving = holder(sim, P);
      await sim.moveLeadershipFrom(leaving);
      let hasBegun = false;
      const resume = delay(sim, 0, ({ type }) => type === 'transfer-kept' && (hasBegun = true));
      leaving.hasBeenRemoved = true;
      const removed = atLeader(sim.world, (control) => control.removeNode(leaving.host));
      await sim.until('the transfer begins', () => hasBegun);
      sim.expect('all holders stay in sync', [groupOf(sim).inSync.length, groupOf(sim).joining.length], [5, 1]);
      await expectNoPlug(sim, 'I156 c: a newcomer that lacks segments gets no plug');
      resume();
      await removed;
      await untilPlugged(sim);
      await expectLoaded(sim, 'nothing is lost');
      await atLeader(sim.world, (control) => control.expectNode(leaving.host));
      leaving.crash();
      leaving.loseDisk();
      leaving.start();
    },
  ],

  'a primary overwrites while a learner awaits its segments': async (sim) => {
    await load(sim);
    // No segment is sent before this message.
    let hasBegun = false;
    const resume = delay(sim, 0, ({ type }) => type === 'transfer-kept' && (hasBegun = true));
    restartEmpty(sim, P);
    await sim.until('the transfer begins', () => hasBegun);
    const { joinIndex } = groupOf(sim).joining[0]!;
    await expectNoPlug(sim, 'I156 c: a learner that lacks segments gets no plug');
    resume();
    await sim.when('the learner is promoted', () => {
      const { joining, inSync } = groupOf(sim);
      sim.expect('the first attempt succeeds', joining[0]?.joinIndex ?? joinIndex, joinIndex);
      sim.expect('I156 c: there is no plug before the promotion', storeAt(sim, 0).predecessors.size, 0);
      if (
        inSync.length < 5 &&
        primaryAt(sim, 0).serving &&
        primaryAt(sim, 0).lastIndex === primaryAt(sim, 0).commitIndex
      )
        tryPlug(sim, 0, randomKeys(sim, 4));
      return inSync.length === 5;
    });
    await untilPlugged(sim);
    await sim.untilHealthy();
    await expectSurvival(sim, 'the new member has followed the plugs');
  },

  'a primary overwrites while a backup has yet to read its segments': async (sim) => {
    await load(sim);
    const plugs: unknown[] = [];
    const { values } = await backUp(sim, async ({ step }) => {
      if (step !== 'read' || plugs.length > 0) return;
      plugs.push(tryPlug(sim, 1, keysOf(B).slice(0, 8)));
      await sim.pass();
    });
    sim.expect('I156 c: a segment that a backup has yet to read is no target', plugs, [undefined]);
    sim.expect('I47: the backup is complete', values, Object.fromEntries(ALL_KEYS.map((key) => [key, valueOf(key)])));
    await untilPlugged(sim, 1);
  },

  'a primary overwrites while an image has yet to read its segments': [
    withJournals('always', { fileBytes: 8_000 }),
    async (sim) => {
      await load(sim);
      const { disk } = sim.plane(holder(sim, 0));
      disk.hungImages.add(0);
      await sim.until('an image is begun', () => set(sim, A, FILLER).then(() => disk.isBusyWithImage(0)), 0.1);
      sim.expect('I156 c: a lent segment is no target', tryPlug(sim, 0, keysIn(sim, 1).slice(0, 8)) === undefined);
      disk.hungImages.clear();
      await untilPlugged(sim);
    },
  ],

  'a record with a TTL is plugged into a segment without any': async (sim) => {
    await load(sim);
    const key = `${A}ttl`;
    // The newest records get the holes.
    const [early, late] = [scattered(A).slice(0, 4), scattered(A).slice(4)];
    for (const each of early) rewrite(primaryAt(sim, 0), each);
    await sim.ask(sim.primary(A), { ...setOf(key, valueOf(key).slice(6)), lifetime: { type: 'ttl', ttlMs: 300 } });
    logPlug(sim, 0, late);
    const targets = storeAt(sim, 0)
      .predecessors.all()
      .map(({ segment }) => segment.number);
    sim.expect(
      'the record is plugged',
      targets.some((number) => keysIn(sim, number, [key]).length > 0),
    );
    await sim.until('it expires without a request', () => storeAt(sim, 0).index.size === keysOf(A).length);
  },

  'the operator turns plugs off and on again': async (sim) => {
    await load(sim);
    await setReuse(sim, 0, 'no');
    await expectNoPlug(sim, 'the setting stops plugs');
    await setReuse(sim, 1, 'yes');
    await untilPlugged(sim);
  },
};
