/** Forces the cases in which a returning node continues from its retained state (docs/internals/recovery.md, I140). */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import type { DataMessage } from '../../../src/core/replication/messages.js';
import type { PartitionState } from '../../../src/core/replication/partition-state.js';
import { MemoryChecker } from '../ecc/invariants/memory-checker.js';
import type { SimNode } from '../node.js';
import { faultFreeEcc } from './calm-parameters.js';
import { A, B, C, type Director, type Scenario } from './director.js';
import { KEY_USE_SCENARIOS } from './key-use-scenarios.js';
import { RANGE_SCENARIOS } from './range-scenarios.js';
import { RETAINED_SCENARIOS } from './retained-scenarios.js';
import { expectValues, fillAll, holder, intercept, P, pauseUntilRemoved, Q, replicaAt, set } from './retained-steps.js';

/** Returns the holder's state of the partition of A. */
function stateAt(sim: Director, position: number): PartitionState {
  const state = replicaAt(sim, position).state(0);
  assert(state !== undefined, 'the holder has a state');
  return state;
}

export async function expectRejoin(sim: Director, how: 'replays' | 'compares', resume: () => void): Promise<void> {
  let hasCompared = false;
  for (const position of [0, 1, 2, P, Q].filter((each) => holder(sim, each).proc !== undefined))
    intercept(sim, position, ({ type }) => {
      hasCompared ||= type === 'transfer-kept';
      return true;
    });
  resume();
  await sim.untilHealthy();
  sim.expect(`I140: the returning node ${how}`, hasCompared ? 'compares' : 'replays', how);
}

/** Seals and releases segments in all three partitions. */
async function overwriteAll(sim: Director): Promise<void> {
  for (let round = 0; round < 3; round++) await fillAll(sim);
  for (const key of [A, B, C]) await set(sim, key, 'new');
}

/** Removes the primary of A while it has logged a write that no replica has. */
async function deposeWithUncommitted(sim: Director): Promise<() => void> {
  await fillAll(sim);
  const state = stateAt(sim, 0);
  const { lastIndex, lastEpoch } = state.log;
  for (const position of [P, Q])
    intercept(
      sim,
      position,
      (message) => message.type !== 'append' || message.position > 0 || message.epoch > lastEpoch,
    );
  // The write has no client, because a router would send it again to the next primary.
  const [primary, key] = [replicaAt(sim, 0).primary(0), fromLatin1(A)];
  primary?.change(() => {
    const { store } = primary;
    store.set(key, fromLatin1('uncommitted'), primary.versions.nextVersion(store.partition.keyTag(key)), store.clockMs);
  });
  replicaAt(sim, 0).flush(sim.world.time.nowMs);
  await sim.pass();
  sim.expect(
    'the write is logged but not committed',
    state.appliedIndex <= lastIndex && state.log.lastIndex > lastIndex,
  );
  return pauseUntilRemoved(sim, 0);
}

/**
 * Lets the former primary of A return with an entry that has the index and the epoch of the committed one, and a value
 * of the same size. Restored volume snapshots cause that, because their Raft log reuses epochs.
 * @param mayPass Filters what the learner receives after the start of its first replay.
 */
async function returnWithForeignEntry(
  sim: Director,
  mayPass = (_message: DataMessage): boolean => true,
): Promise<void> {
  const resume = await deposeWithUncommitted(sim);
  const { log } = stateAt(sim, 0);
  const own = log.get(log.lastIndex);
  await set(sim, A, 'overwritten');
  await sim.pass();
  const committed = stateAt(sim, P).log;
  sim.expect('both entries have one index', committed.lastIndex, own.index);
  const epoch = committed.lastEpoch;
  let replays = 0;
  intercept(sim, 0, (message) => {
    if (message.type !== 'transfer-resume') return replays !== 1 || mayPass(message);
    if (replays++ > 0) return true;
    log.truncateFrom(own.index);
    log.push({ ...own, epoch });
    return true;
  });
  await expectRejoin(sim, 'replays', resume);
  await expectValues(sim, 'I140 c: the acknowledged write stays', ['overwritten', 'old', 'old']);
}

/** Repeats a scenario with returning nodes that compare their segments. */
function withoutBacklog(name: string, scenarios = RETAINED_SCENARIOS): Record<string, Scenario> {
  const scenario = scenarios[name];
  assert(scenario !== undefined, 'the scenario exists');
  const [base, steps] = typeof scenario === 'function' ? [faultFreeEcc(), scenario] : scenario;
  assert(base.ecc !== undefined, 'the scenario is in ecc mode');
  return { [`${name}, without a backlog`]: [{ ...base, ecc: { ...base.ecc, comparesSegments: true } }, steps] };
}

const ALL_NEW = ['new', 'new', 'new'];

export const REPLAY_SCENARIOS: Record<string, Scenario> = {
  ...withoutBacklog('a primary crashes during the resync'),
  ...withoutBacklog('an index survives with the parity of a removed node'),
  ...withoutBacklog('writes are in flight when their group loses its redundancy'),
  ...withoutBacklog('line sums survive a restart and a resync', RANGE_SCENARIOS),
  ...withoutBacklog('the primary of hot keys restarts', KEY_USE_SCENARIOS),

  'a dropped learner frees its state in several steps': [
    faultFreeEcc({ comparesSegments: true, segmentsPerStep: 1, recoveryRate: 8_000 }),
    async (sim) => {
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, 0);
      await overwriteAll(sim);
      const [replica, checker] = [replicaAt(sim, 0), new MemoryChecker(sim.ecc)];
      const recount = (): void => checker.check(sim.plane(holder(sim, 0)).proc);
      resume();
      const primary = sim.primary(A);
      const hasSegments = (): boolean => !replica.isInSync && (replica.state(0)?.store.table.count ?? 0) > 2;
      await sim.when('the learner has received segments', hasSegments, () => primary.crash());
      await sim.when(
        'I141: a pass frees the state',
        () => replica.state(0) === undefined && !replica.passes.isEmpty,
        recount,
      );
      primary.start();
      await sim.untilHealthy();
      recount();
      sim.expect('no dropped store remains', replica.droppedStores.size, 0);
    },
  ],

  'a data holder and a parity holder return one after the other': async (sim) => {
    await fillAll(sim);
    const resumeData = await pauseUntilRemoved(sim, 0);
    await overwriteAll(sim);
    const resumeParity = await pauseUntilRemoved(sim, sim.primary(A) === holder(sim, P) ? Q : P);
    await overwriteAll(sim);
    resumeData();
    await sim.until('the data holder serves again', () => sim.primary(A) === holder(sim, 0));
    await expectRejoin(sim, 'replays', resumeParity);
    await expectValues(sim, 'nothing is lost', ALL_NEW);
    sim.expect('I140: a backlog ends with the absence', stateAt(sim, 0).log.backlog.heldBytes, 0);
  },

  'the backlog of a recent absence outgrows the budget that an old one has filled': [
    { ...faultFreeEcc({ code: { k: 2, m: 1 } }), nodes: 7 },
    async (sim) => {
      // The node between two others shares different groups with each.
      const [first, observer, second] = [holder(sim, 0), holder(sim, 2), sim.node('n5')];
      const { proc } = sim.plane(observer);
      const backlogBytesFor = ({ host }: SimNode): number[] =>
        proc
          .states()
          .filter(({ group }) => sim.ecc.map.groups[group]?.holders.some((nodeId) => nodeId === host))
          .map(({ state }) => state.log.backlog.heldBytes);
      const writeEverywhere = async (): Promise<void> => {
        for (let i = 0; i < 100; i++) await set(sim, `key${i}`, 'x'.repeat(500));
        await sim.pass();
      };
      const remove = async (node: SimNode): Promise<void> => {
        node.crash();
        await sim.until('the node is removed', () =>
          sim.ecc.map.groups.every(({ inSync }) => inSync.every(({ nodeId }) => nodeId !== node.host)),
        );
        await sim.pass(300);
      };
      await remove(first);
      for (let round = 0; round < 6; round++) await writeEverywhere();
      await remove(second);
      const { memory } = proc;
      assert(memory !== undefined, 'the node has groups');
      const limitBytes = memory.backlogs.usage.bytes;
      memory.hasCacheSpace = (kind) => kind !== 'backlog' || memory.backlogs.usage.bytes <= limitBytes;
      const isOfSecond = (key: string): boolean =>
        sim.ecc.map.groups[partitionOfSlot(slotOf(fromLatin1(key)), 7, 2).group]?.holders.some(
          (nodeId) => nodeId === second.host,
        ) === true;
      for (let i = 0; i < 100; i++) if (isOfSecond(`key${i}`)) await set(sim, `key${i}`, 'y'.repeat(500));
      await sim.pass();
      sim.expect('I140: the recent absence keeps its backlog', Math.min(...backlogBytesFor(second)) > 0);
      sim.expect('I140: the oldest absence is given up', backlogBytesFor(first).includes(0));
      sim.startAll();
    },
  ],

  'the last replica is removed while a write waits for it': async (sim) => {
    await fillAll(sim);
    const resumeFirst = await pauseUntilRemoved(sim, P);
    for (const position of [0, 1, 2]) replicaAt(sim, position).state(position)?.log.backlog.giveUpOldest();
    const { epoch } = replicaAt(sim, Q);
    intercept(sim, Q, (message) => message.type !== 'append' || message.epoch > epoch);
    const { store } = stateAt(sim, Q);
    void set(sim, A, 'new');
    (await pauseUntilRemoved(sim, Q))();
    await sim.pass();
    await sim.until('the replica returns', () => replicaAt(sim, Q).epoch > epoch && replicaAt(sim, Q).isInSync);
    sim.expect('I140: the backlog begins before that write', stateAt(sim, Q).store === store);
    resumeFirst();
  },

  'nodes restart from their images after writes': async (sim) => {
    await fillAll(sim);
    for (const node of [holder(sim, 0), holder(sim, P)]) {
      await sim.plane(node).leave();
      // These writes end its time as a former member before it saves.
      await overwriteAll(sim);
      await new Promise<void>((resolve) => node.stop(resolve));
      await overwriteAll(sim);
      await expectRejoin(sim, 'replays', () => node.start());
    }
    await expectValues(sim, 'nothing is lost', ALL_NEW);
  },

  'a former primary returns with an uncommitted write': async (sim) => {
    const resume = await deposeWithUncommitted(sim);
    const { epoch } = replicaAt(sim, 0);
    const { log, appliedIndex } = stateAt(sim, 0);
    await expectRejoin(sim, 'replays', resume);
    sim.expect('I140 d: the uncommitted entry is gone', log.lastIndex === appliedIndex || log.lastEpoch > epoch);
    await expectValues(sim, 'I140 d: the uncommitted write is gone', ['old', 'old', 'old']);
  },

  'a former primary has another entry where the backlog begins': async (sim) => {
    const resume = await deposeWithUncommitted(sim);
    for (const position of [P, Q]) stateAt(sim, position).log.backlog.giveUpOldest();
    // A value of the same size gives the same digest.
    await set(sim, A, 'overwritten');
    await sim.pass();
    await expectRejoin(sim, 'compares', resume);
    await expectValues(sim, 'I140 b: the committed write stays', ['overwritten', 'old', 'old']);
  },

  'a replaying former primary misses the entry that replaces its own': async (sim) => {
    const resume = await deposeWithUncommitted(sim);
    let phase: 'opening' | 'dropping' | 'done' = 'opening';
    const { appliedIndex } = stateAt(sim, 0);
    let isWritten = false;
    intercept(sim, 0, (message) => {
      if (phase === 'opening' && message.type === 'transfer-resume') {
        phase = 'dropping';
        void set(sim, A, 'overwritten').then(() => (isWritten = true));
        return true;
      }
      if (isWritten && message.type === 'transfer-verify') phase = 'done';
      const hasEntries = message.type === 'append' && (message.entries.length > 0 || message.prevIndex > appliedIndex);
      return phase !== 'dropping' || !(hasEntries || message.type === 'transfer-verify');
    });
    await expectRejoin(sim, 'replays', resume);
    await expectValues(sim, 'I140 d: the committed write stays', ['overwritten', 'old', 'old']);
  },

  'a retained state is from another history with the same epochs': async (sim) => {
    await fillAll(sim);
    await sim.pass();
    const resume = await pauseUntilRemoved(sim, 0);
    const state = stateAt(sim, 0);
    state.header = { ...state.header, timeMs: state.header.timeMs - 60_000 };
    await expectRejoin(sim, 'compares', resume);
  },

  'a retained log ends with an entry of another history': (sim) => returnWithForeignEntry(sim),

  'a learner misses the entry that replaces one of another history': (sim) =>
    returnWithForeignEntry(sim, (message) => message.type !== 'append' || message.entries.length === 0),

  'a retained state has lost an index entry': async (sim) => {
    await fillAll(sim);
    await sim.pass();
    const resume = await pauseUntilRemoved(sim, P);
    const { store } = stateAt(sim, P);
    const [record] = store.recordsIn(new Set([1]));
    assert(record !== undefined, 'the first segment has a record');
    store.index.remove(record.tag, record.location);
    await expectRejoin(sim, 'compares', resume);
  },

  'a retained data holder lacks a segment': async (sim) => {
    await fillAll(sim);
    const resume = await pauseUntilRemoved(sim, 0);
    stateAt(sim, 0).store.dropBytes(1);
    await expectRejoin(sim, 'compares', resume);
  },

  'one backlog is given up during a replay': [
    faultFreeEcc({ recoveryRate: 20_000, segmentsPerStep: 2 }),
    async (sim) => {
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, P);
      await overwriteAll(sim);
      intercept(sim, P, (message) => {
        if (
          message.type === 'append' &&
          message.joinIndex > 0 &&
          message.position === 0 &&
          message.entries.length > 0
        ) {
          stateAt(sim, 0).log.backlog.giveUpOldest();
          replicaAt(sim, 0).onStoreChanged();
        }
        return true;
      });
      await expectRejoin(sim, 'compares', resume);
      await expectValues(sim, 'nothing is lost', ALL_NEW);
    },
  ],
};
