/** Fails nodes while a plug is on its way to the members (docs/internals/holes.md, I156). */
import { assert } from '../../../src/base/assert.js';
import { bytesEqual, fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { visitEntry } from '../../../src/core/replication/codecs/entry-codec.js';
import { EntryRecorder } from '../../../src/core/replication/recorded-store.js';
import { hashOfPartition } from '../../../src/core/store/snapshot/state-hash.js';
import { runOn } from '../queues/queue-node.js';
import { faultFreeEcc, withJournals } from './calm-parameters.js';
import { A, B, type Director, type Scenario, type Steps } from './director.js';
import {
  crash,
  delay,
  delayCommit,
  expectLoaded,
  expectSurvival,
  keysIn,
  keysOf,
  load,
  logPlug,
  type PendingPlug,
  primaryAt,
  storeAt,
  tryPlug,
  untilApplied,
  versionsOf,
  withholdEntries,
} from './plug-steps.js';
import { expectRejoin } from './replay-scenarios.js';
import {
  BEYOND_M,
  decide,
  groupOf,
  intercept,
  P,
  pauseUntilRemoved,
  Q,
  replicaAt,
  restartEmpty,
} from './retained-steps.js';

const DAY_MS = 86_400_000;

/** Keeps the holder of A from committing anything in the present epoch. */
function withholdReplies(sim: Director): void {
  const { epoch } = groupOf(sim);
  intercept(sim, 0, (message) => message.type !== 'append-reply' || message.epoch > epoch);
}

/** Leaves the shards of P and Q with different versions of a segment, until the returned function is called. */
async function disagree(sim: Director): Promise<{ readonly plug: PendingPlug; readonly resume: () => void }> {
  await load(sim);
  const plug = logPlug(sim);
  const resume = delayCommit(sim, Q, plug.index);
  await untilApplied(sim, plug, [P]);
  sim.expect('the shards disagree', versionsOf(sim, plug), ['successor', 'predecessor']);
  return { plug, resume };
}

/** Tries to rebuild the segment of B in the plug's stripe, as the search for lost segments does. */
function probe(sim: Director, { number }: PendingPlug, crashed: readonly number[]): Promise<string | undefined> {
  const plane = sim.plane(sim.primary(B));
  const reads = plane['side']['groups']?.groups.get(0)?.recovery['reads'];
  assert(reads !== undefined, 'the acting primary has the group');
  return runOn(plane.proc.thread, () => reads.checkRecoverable(1, number, (position) => !crashed.includes(position)));
}

function crashWhileShardsDisagree(...crashed: readonly number[]): Steps {
  return async (sim) => {
    const { plug, resume } = await disagree(sim);
    await crash(sim, ...crashed);
    const reads = expectLoaded(sim, 'I156: a stripe is decodable once the committed entries are applied');
    const verdict = await probe(sim, plug, crashed);
    sim.expect('I156: no segment counts as undecodable while the shards disagree', verdict, 'unclear');
    resume();
    await reads;
  };
}

/** Reads keys of a partition whose holder has failed, and fails if that takes a whole segment. */
async function expectRangeReads(sim: Director, claim: string, keys: string[]): Promise<void> {
  const { shards } = sim.ecc;
  const { replies, rangeReplies } = shards;
  await expectLoaded(sim, claim, keys);
  sim.expect(claim, [shards.rangeReplies > rangeReplies, shards.replies], [true, replies]);
}

/**
 * The holder of A is removed before it can commit a plug. Only Q and the holder of C then survive with it.
 * @param releases Whether its next entry, which reaches no member, releases the successor.
 */
function salvageWith(version: 'predecessor' | 'successor', comparesSegments: boolean, releases = false): Scenario {
  return [
    faultFreeEcc({ loss: 'person', comparesSegments }),
    async (sim) => {
      await load(sim);
      const plug = logPlug(sim);
      if (version === 'predecessor') withholdEntries(sim, [P, Q]);
      else withholdReplies(sim);
      await sim.pass();
      if (releases) {
        const primary = primaryAt(sim, 0);
        withholdEntries(sim, [P, Q]);
        sim.expect('the successor is emptied', primary.change(() => primary.store.cleaner.empty(plug.number)).result);
      }
      const resume = await pauseUntilRemoved(sim, 0);
      sim.expect('the survivor has that version', versionsOf(sim, plug, [Q]), [version]);
      for (const position of [1, P]) restartEmpty(sim, position);
      await sim.pass(1_000);
      resume();
      await sim.until('I156 e: the salvage finds either version', () => groupOf(sim).inSync.length === 5);
      // Other groups have lost three members.
      await decide(sim, 'accept');
      await expectLoaded(sim, 'I61: a salvage loses nothing');
    },
  ];
}

/** Removes the holder of A while it has not heard that its replicas have a plug, which they then commit. */
async function deposeWithReplicatedPlug(sim: Director): Promise<{ plug: PendingPlug; resume: () => void }> {
  await load(sim);
  const plug = logPlug(sim);
  withholdReplies(sim);
  await sim.pass();
  const resume = await pauseUntilRemoved(sim, 0);
  sim.expect('I156 f: an acting primary applies an inherited plug', versionsOf(sim, plug), ['successor', 'successor']);
  return { plug, resume };
}

function cutPowerWith(persist: 'always' | 'everysec'): Scenario {
  return [
    withJournals(persist),
    async (sim) => {
      await load(sim);
      await sim.until('the keys are durable', () =>
        [0, 1, 2].every((position) => primaryAt(sim, position).durableIndex === primaryAt(sim, position).lastIndex),
      );
      // One plug is durable and applied only by P, and another is only logged.
      const durable = logPlug(sim);
      delayCommit(sim, Q, durable.index);
      await untilApplied(sim, durable, [P]);
      logPlug(sim, 1);
      await sim.pass(0.3);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
      sim.startAll();
      await sim.untilHealthy();
      await expectSurvival(sim, 'I32: the journals agree on each plug');
    },
  ];
}

export const PLUG_FAULT_SCENARIOS: Record<string, Scenario> = {
  'one parity holder has applied a plug when the two other data holders fail': crashWhileShardsDisagree(1, 2),
  'one parity holder has applied a plug when its primary and another data holder fail': crashWhileShardsDisagree(0, 1),

  'a plug cannot commit after a data holder and a parity holder have failed': async (sim) => {
    await load(sim);
    const resume = delay(sim, 0, ({ type }) => type === 'append-reply');
    const plug = logPlug(sim);
    await crash(sim, 1, Q);
    sim.expect('the shard has the predecessor', versionsOf(sim, plug, [P]), ['predecessor']);
    await expectRangeReads(sim, 'I156 a: range reads get the predecessor', keysOf(B));
    sim.expect('I156 a: rebuilds get the predecessor', await probe(sim, plug, [1]), 'here');
    resume();
  },

  'a primary fails between two plugs of one step': async (sim) => {
    await load(sim);
    const primary = primaryAt(sim, 0);
    const recorder = primary.store.commands;
    if (!(recorder instanceof EntryRecorder)) throw new TypeError('a primary records its commands');
    // Entries end like this when they are full.
    const execute = recorder.plug.bind(recorder);
    recorder.plug = (plug) => {
      execute(plug);
      recorder.cut();
    };
    const plug = logPlug(sim);
    const { log } = replicaAt(sim, 0).state(0)!;
    const hasPlug = (index: number): boolean => {
      let isFound = false;
      visitEntry(log.get(index).bytes, { plug: () => (isFound = true) });
      return isFound;
    };
    const first = Array.from(
      { length: log.lastIndex - primary.commitIndex },
      (_, i) => primary.commitIndex + 1 + i,
    ).filter(hasPlug);
    sim.expect('the step has two plugs', first.length, 2);
    const { epoch } = groupOf(sim);
    for (const position of [P, Q]) {
      const replica = replicaAt(sim, position);
      const deliver = replica.onMessage.bind(replica);
      replica.onMessage = (from, message, nowMs) => {
        if (message.type !== 'append' || message.position > 0 || message.epoch > epoch)
          return deliver(from, message, nowMs);
        deliver(from, { ...message, entries: message.entries.filter(({ index }) => index <= first[0]!) }, nowMs);
      };
    }
    await sim.pass(1);
    const moved = keysIn(sim, plug.number);
    await crash(sim, 0);
    sim.expect('the first plug is committed', versionsOf(sim, plug), ['successor', 'successor']);
    sim.expect('its source stays open', storeAt(sim, P).table.inState('open').length > 0);
    await expectRangeReads(sim, 'I58: the line sums follow a plug', moved);
    await crash(sim, 1);
    await expectLoaded(sim, 'the other records are still in the source');
  },

  'the power fails while plugs are on their way, with everysec': cutPowerWith('everysec'),
  'the power fails while plugs are on their way, with always': cutPowerWith('always'),

  'a salvage needs the predecessor of an uncommitted plug': salvageWith('predecessor', true),
  'a salvage needs the successor of an uncommitted plug': salvageWith('successor', true),
  'a salvage needs a successor that its former primary has released': salvageWith('successor', true, true),
  'a salvage needs a plug that its former primary replays': salvageWith('successor', false),

  'a salvage needs the shard of a parity holder that has missed a plug': [
    BEYOND_M,
    async (sim) => {
      await load(sim);
      withholdEntries(sim, [P]);
      const plug = logPlug(sim);
      const resume = await pauseUntilRemoved(sim, P);
      sim.expect('it has missed the plug', versionsOf(sim, plug), ['predecessor', 'successor']);
      for (const position of [0, 1]) restartEmpty(sim, position);
      await sim.pass(1_000);
      resume();
      await sim.until('I61: the replayed plug makes the shards agree', () => groupOf(sim).inSync.length === 5);
      await decide(sim, 'accept');
      await expectLoaded(sim, 'I61: a salvage loses nothing');
    },
  ],

  'both parity holders are removed before they get a plug, and another primary crashes': [
    BEYOND_M,
    async (sim) => {
      await load(sim);
      withholdEntries(sim, [P, Q], 1);
      logPlug(sim, 1);
      const resume = await pauseUntilRemoved(sim, P, Q);
      sim.expect('the plug is committed without them', primaryAt(sim, 1).store.partition.predecessors.size, 0);
      restartEmpty(sim, 0);
      resume();
      await decide(sim, 'roll back');
      await sim.untilHealthy();
      await expectLoaded(sim, 'I64 d: the predecessor is unfolded from the retained shards');
    },
  ],

  'a parity holder replays a plug': async (sim) => {
    await load(sim);
    withholdEntries(sim, [P]);
    const plug = logPlug(sim);
    const resume = await pauseUntilRemoved(sim, P);
    sim.expect('it has missed the plug', versionsOf(sim, plug), ['predecessor', 'successor']);
    sim.expect('I156 c: no further plug outdates its shards', tryPlug(sim, 1) === undefined);
    await expectRejoin(sim, 'replays', resume);
    await expectSurvival(sim, 'I140: the replayed shard is right');
  },

  'a primary is removed before all members have applied its plug': async (sim) => {
    const { plug, resume: resumeCommit } = await disagree(sim);
    const store = storeAt(sim, 0);
    const resume = await pauseUntilRemoved(sim, 0);
    resumeCommit();
    await untilApplied(sim, plug);
    await expectRejoin(sim, 'replays', resume);
    sim.expect('I156 a: it has freed the deltas', store.predecessors.size + store.pool.lingeringBytes, 0);
  },

  'a data holder replays its own plug': async (sim) => {
    const { plug, resume } = await deposeWithReplicatedPlug(sim);
    await expectRejoin(sim, 'replays', resume);
    const { checksum, isRaw } = storeAt(sim, 0).table.get(plug.number);
    sim.expect('I140: it has the successor', [checksum, isRaw], [plug.successorChecksum, true]);
    await expectLoaded(sim, 'nothing is lost');
  },

  'a data holder replays a plug into a corrupt target': async (sim) => {
    const { plug, resume } = await deposeWithReplicatedPlug(sim);
    const { table } = storeAt(sim, 0);
    intercept(sim, 0, ({ type }) => {
      if (type !== 'transfer-resume') return true;
      table.get(plug.number).bytes[3_500]! ^= 1;
      // The rollback has made the segment due, so the expirer would rebuild it too.
      table.setSoonestExpiry(table.get(plug.number), Infinity);
      return true;
    });
    const isDropped = (): boolean => table.maybe(plug.number)?.isRaw === false;
    resume();
    await sim.when('the plug is rolled back', () => table.get(plug.number).checksum === plug.checksum);
    await sim.when('the plug is replayed', () => table.get(plug.number).checksum !== plug.checksum);
    sim.expect('I156 d: a successor with another checksum is dropped', isDropped());
    await sim.when('the holder is the primary', () => replicaAt(sim, 0).primary(0)?.serving === true);
    await sim.pass();
    sim.expect('I156 d: it repairs the segment at once', !isDropped());
    await sim.untilHealthy();
    await expectLoaded(sim, 'nothing is lost');
  },

  'a rollback revives a record and its override under a plugged one': async (sim) => {
    await load(sim);
    const keys = keysIn(sim, 1).slice(0, 8);
    for (const key of keys)
      await sim.ask(sim.primary(A), { type: 'expire', key: fromLatin1(key), lifetime: { type: 'ttl', ttlMs: DAY_MS } });
    const store = storeAt(sim, 0);
    sim.expect('the TTLs are overrides', store.table.get(1).overrides !== undefined);
    const [before, bytes] = [hashOfPartition(store), store.table.get(1).bytes.slice()];
    withholdEntries(sim, [P, Q]);
    logPlug(sim, 0, keys);
    const resume = await pauseUntilRemoved(sim, 0);
    const checkBytes = (): void =>
      sim.expect('I156 a: a rollback restores the bytes', bytesEqual(store.table.get(1).bytes, bytes));
    await Promise.all([
      sim.when('the holder resigns', () => replicaAt(sim, 0).primary(0) === undefined, checkBytes),
      expectRejoin(sim, 'replays', resume),
    ]);
    sim.expect('I156 a: a rollback restores the predecessor', hashOfPartition(storeAt(sim, 0)), before);
    sim.expect('it frees the deltas', store.predecessors.size + store.pool.lingeringBytes, 0);
    for (const key of keys) {
      const reply = await sim.ask(sim.primary(A), { type: 'inspect', key: fromLatin1(key) });
      const ttlMs = reply instanceof DcacheError || reply.type !== 'inspect' || !reply.found ? undefined : reply.ttlMs;
      sim.expect('I150: the revived record has its TTL', Math.round((ttlMs ?? 0) / DAY_MS), 1);
    }
    await expectLoaded(sim, 'the revived records are intact');
  },
};
