/** Removes nodes for a pause, and crashes others before those have resynced (docs/internals/recovery.md, I60 to I64). */
import type { ControlEvent } from '../../../src/actors/control/events.js';
import { reportLoss } from '../../../src/core/cluster/loss/loss-report.js';
import { atLeader } from '../administrator.js';
import { faultFreeEcc } from './calm-parameters.js';
import { A, B, C, type Director, FILLER, fillerKeys, type Scenario } from './director.js';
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
  pauseUntilRemoved,
  Q,
  replicaAt,
  restartEmpty,
  set,
} from './retained-steps.js';

async function requireReplica(sim: Director): Promise<void> {
  const entries = [['config:min-replicas-to-write', '1']] as const;
  await atLeader(sim.world, async (control) => {
    sim.expect('a change commits', await control.changeRegistry({ revision: 0, changeId: '0', entries }));
  });
  await sim.pass(200);
}

/** Deletes most keys of the partition, so that its segments are released. */
async function churn(sim: Director, key: string): Promise<void> {
  await Promise.all([1, 2, 3].flatMap(() => fillerKeys(key).map((each) => set(sim, each, FILLER))));
}

/** The partition of A is orphaned, and the others are not. */
function rollBackAfter(
  paused: readonly number[],
  crashed: number,
  cutsPower = false,
): (sim: Director) => Promise<void> {
  return async (sim) => {
    await fillAll(sim);
    await sim.exec(`set ${A}brief old px 2000`);
    const resume = await pauseUntilRemoved(sim, ...paused);
    for (const key of [A, A, B, C]) await set(sim, key, 'new');
    const lostVersion = await set(sim, A, 'new');
    restartEmpty(sim, crashed);
    resume();
    await sim.pass(3_000);
    sim.expect('I62: nothing rolls back by itself', await get(sim, A), 'DATA_LOSS');
    await decide(sim, 'roll back');
    if (cutsPower) {
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
      sim.startAll();
    }
    await sim.untilHealthy();
    await expectValues(sim, 'I62: only the orphan rolls back', ['old', 'new', 'new']);
    sim.expect('I2: a key that has expired meanwhile stays expired', await get(sim, `${A}brief`), null);
    sim.expect('I63: no version is reused', Number(await set(sim, A, 'newer')) > Number(lostVersion));
  };
}

function salvageAfter(paused: readonly number[], ...crashed: readonly number[]): Scenario {
  return [
    BEYOND_M,
    async (sim) => {
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, ...paused);
      for (const key of [A, B, C]) await set(sim, key, 'new');
      for (const position of crashed) restartEmpty(sim, position);
      // Otherwise a node that lacks no segment may be in sync before the crash is noticed.
      await sim.pass(2_000);
      resume();
      await sim.until('I61: the group needs no operator intervention', () => groupOf(sim).inSync.length === 5);
      await decide(sim, 'accept');
      await expectValues(sim, 'I61: a salvage loses nothing', ['new', 'new', 'new']);
      sim.expect('I61: no loss is declared', groupOf(sim).lossGeneration, 0);
    },
  ];
}

/** The home of the transaction is B, and A is rolled back to when it was prepared. */
function preparedBy(how: 'exec' | 'stage'): Scenario {
  return [
    BEYOND_M,
    async (sim) => {
      await requireReplica(sim);
      await fillAll(sim);
      const outcome = sim.hold(['commit', 'query']);
      sim.expect('the transaction is acknowledged', (await sim[how](`set ${B} new`, `set ${A} new`)) !== undefined);
      const resume = await pauseUntilRemoved(sim, P, Q);
      await outcome.release();
      await sim.pass(2_000);
      await expectValues(sim, 'I64 b: a prepared transaction is finished', ['new', 'new', 'old']);
      restartEmpty(sim, 0);
      resume();
      await decide(sim, 'roll back');
      await sim.untilHealthy();
      await expectValues(sim, 'I64 b: it survives a rollback', ['new', 'new', 'old']);
    },
  ];
}

export const RETAINED_SCENARIOS: Record<string, Scenario> = {
  'an index survives with the segments of removed nodes': salvageAfter([0, 1], 2),
  'an index survives with the parity of a removed node': salvageAfter([Q], 0, 1),
  'only a removed data holder has a partition': [BEYOND_M, rollBackAfter([0, P], Q)],
  'only removed parity holders have a partition': [BEYOND_M, rollBackAfter([P, Q], 0)],
  'the power fails just after a rollback': [journaled('always'), rollBackAfter([P, Q], 0, true)],
  'a partition with lagging journals rolls back': [journaled('everysec'), rollBackAfter([0, P], Q)],
  'a rollback brings an intent back': preparedBy('exec'),
  'a rollback brings a staged batch back': preparedBy('stage'),

  'a write that cannot commit blocks the newest copy': [
    BEYOND_M,
    async (sim) => {
      await fillAll(sim);
      const resumeData = await pauseUntilRemoved(sim, 0);
      await set(sim, A, 'new');
      const resumeParity = await pauseUntilRemoved(sim, P);
      sim.stallReplication(B, [holder(sim, Q)]);
      void set(sim, B, 'new');
      await sim.pass();
      restartEmpty(sim, Q);
      sim.ecc.net.heal();
      resumeData();
      resumeParity();
      await decide(sim, 'roll back');
      await sim.untilHealthy();
      await expectValues(sim, 'I62 c: the data holder stands in', ['old', 'new', 'old']);
    },
  ],

  'the operator declines a rollback': [
    BEYOND_M,
    async (sim) => {
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, 0, P);
      restartEmpty(sim, Q);
      resume();
      await decide(sim, 'accept');
      await sim.untilHealthy();
      sim.expect('I62: no stale value returns', await get(sim, A), null);
    },
  ],

  'the holder of a stale copy learns late that its partition restarts empty': [
    BEYOND_M,
    async (sim) => {
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, 0);
      await set(sim, A, 'new');
      for (const position of [P, Q]) restartEmpty(sim, position);
      resume();
      const plane = sim.plane(holder(sim, 0));
      const deliver = plane.onEvents.bind(plane);
      const held: ControlEvent[] = [];
      plane.onEvents = (events) => (groupOf(sim).lossGeneration === 0 ? deliver(events) : void held.push(...events));
      await decide(sim, 'accept');
      const read = get(sim, A);
      await sim.pass(200);
      const appliedIndex = plane.proc.state(0, 0)?.appliedIndex ?? Infinity;
      sim.expect('the holder still has its stale copy', appliedIndex < sim.ecc['logs'].lastCommittedOf('0.0'));
      plane.onEvents = deliver;
      plane.proc.thread.post(() => deliver(held));
      sim.expect('I62: the copy is not served meanwhile', [null, 'DATA_LOSS'].includes(await read));
      await sim.untilHealthy();
      sim.expect('I62: no stale value returns', await get(sim, A), null);
    },
  ],

  'a salvage fails after an earlier loss': [
    BEYOND_M,
    async (sim) => {
      for (const position of [0, P, Q]) restartEmpty(sim, position);
      await decide(sim, 'accept');
      await sim.untilHealthy();
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, 0, 1);
      restartEmpty(sim, 2);
      await sim.pass(2_000);
      resume();
      await sim.until('the salvage begins', () => groupOf(sim).isSalvaging === true, 0.1);
      for (const position of [0, 1]) restartEmpty(sim, position);
      await sim.pass(7_000);
      sim.expect('I61 b: writes are refused', await set(sim, A, 'new'), 'NOT_ENOUGH_NODES');
      sim.expect('I61 c: no key is missing before a declaration', (await get(sim, `${A}filler0`)) !== null);
      await decide(sim, 'accept');
    },
  ],

  'the primary of an orphan returns': [
    BEYOND_M,
    async (sim) => {
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, P, Q);
      await set(sim, A, 'new');
      sim.isolate(holder(sim, 0));
      resume();
      await sim.until('I62 a: a rollback is prepared', () =>
        groupOf(sim).joining.some(({ orphans }) => orphans !== undefined),
      );
      await sim.pass(500);
      sim.world.network.heal();
      await sim.untilHealthy();
      await expectValues(sim, 'I62 a: nothing rolls back', ['new', 'old', 'old']);
    },
  ],

  'a primary crashes during the resync': [
    faultFreeEcc({ loss: 'person', recoveryRate: 4_000 }),
    async (sim) => {
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, 0);
      for (const key of [`${A}a`, `${A}b`]) await sim.fill(key);
      await set(sim, A, 'new');
      resume();
      const replica = sim.plane(holder(sim, 0)).proc.replicas.get(0);
      await sim.until('the stream begins', () => replica?.isInSync === false && replica.state(0) !== undefined);
      await sim.pass();
      for (const position of [P, Q]) restartEmpty(sim, position);
      await decide(sim, 'roll back');
      await sim.pass(200);
      await expectValues(sim, 'I60: the state outlasts the start of a resync', ['old', 'old', 'old']);
    },
  ],

  'a survivor has released segments that retained parity contains': [
    BEYOND_M,
    async (sim) => {
      await set(sim, `${A}large`, FILLER.repeat(60));
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, P, Q);
      await churn(sim, B);
      await sim.pass(500);
      restartEmpty(sim, 0);
      resume();
      await sim.pass(3_000);
      await atLeader(sim.world, (control) => {
        const [loss] = control.previewLosses().map(reportLoss);
        sim.expect('I62 a: lost records are reported', (loss?.copies[0]?.lostRecords ?? 0) > 0);
        return Promise.resolve();
      });
      await decide(sim, 'roll back');
      await sim.untilHealthy();
      await expectValues(sim, 'I62 a: the rest is kept', ['old', 'old', 'old'], [B, C]);
      sim.expect('I62 a: a partly undecodable value is missing', await get(sim, `${A}large`), null);
    },
  ],

  'a survivor has dead records while the operator decides': [
    BEYOND_M,
    async (sim) => {
      await fillAll(sim);
      const resume = await pauseUntilRemoved(sim, P, Q);
      // Cleaning would also wait for a backlog (I151 b).
      const { backlog } = replicaAt(sim, 1).state(1)!.log;
      while (backlog.start !== undefined) backlog.giveUpOldest();
      // These are too few for the writes themselves to clean.
      for (const key of fillerKeys(B).slice(0, 2)) await set(sim, key, FILLER);
      restartEmpty(sim, 0);
      await sim.pass(7_000);
      resume();
      await decide(sim, 'roll back');
      await sim.untilHealthy();
      await expectValues(sim, 'I60: idle cleaning spares retained parity', ['old', 'old', 'old']);
    },
  ],

  'writes are in flight when their group loses its redundancy': [
    BEYOND_M,
    async (sim) => {
      await requireReplica(sim);
      await fillAll(sim);
      for (const key of [A, B]) sim.stallReplication(key);
      const inFlight = set(sim, A, 'new');
      const [resume] = await Promise.all([pauseUntilRemoved(sim, P, Q), churn(sim, B)]);
      sim.expect('I64 a: a logged write is not acknowledged', await inFlight, 'OUTCOME_UNKNOWN');
      sim.expect('I64 a: a later write is refused', await set(sim, C, 'new'), 'NO_REPLICAS');
      for (const how of ['exec', 'stage'] as const) {
        sim.expect('I64 a: a transaction is refused', (await sim[how](`set ${C} new`, `set ${B} new`)) === undefined);
        for (const keys of [[C], [B, C]])
          sim.expect(
            'I64 a: reads continue',
            await sim[how](...keys.map((key) => `exists ${key}`)),
            keys.map(() => 1),
          );
      }
      await sim.pass(1_000);
      restartEmpty(sim, 0);
      resume();
      await sim.until('the nodes are resyncing', () => groupOf(sim).joining.length === 2);
      sim.ecc.net.heal();
      await decide(sim, 'roll back');
      await sim.untilHealthy();
      await expectValues(sim, 'I64: no acknowledged write is lost', ['old', 'old', 'old']);
    },
  ],
};
