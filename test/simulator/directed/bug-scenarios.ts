/** Checks what an internal error costs in ecc mode (docs/internals/containment.md, I164, I165 and I167). */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { liftEntry } from '../../../src/core/cluster/containment/strikes.js';
import { PlantedBug } from '../../support/planted-bug.js';
import { type Bug, PlantedBugs } from '../ecc/planted-bugs.js';
import { A, B, C, type Director, processOf, type Scenario } from './director.js';
import {
  BEYOND_M,
  expectValues,
  fillAll,
  get,
  groupOf,
  holder,
  journaled,
  P,
  Q,
  replicaAt,
  set,
} from './retained-steps.js';

const MARK = 'marked value';
/** The primary has changed its store, between two commands. */
const AFTER_A_COMMAND = 'EntryRecorder.put ends';
/** It is in the middle of a command, as is a replica that applies the entry. */
const IN_A_COMMAND = 'PartitionStore.put ends';
const AT_REPLICAS = 'EntryApplier.put ends';

const at =
  (point: string): Bug =>
  ({ name }) =>
    name === point;

function markedAt(point: string): Bug {
  const isMarked = (arg: unknown): boolean => arg instanceof Uint8Array && Buffer.from(arg).includes(MARK);
  return ({ name, args }) => name === point && args.some(isMarked);
}

async function prepare(sim: Director): Promise<PlantedBugs> {
  await fillAll(sim);
  // The replicas have then applied everything.
  await sim.pass(2_000);
  const bugs = new PlantedBugs(sim.world);
  bugs.ignoresTolerance = true;
  return bugs;
}

async function crash(sim: Director, ...positions: readonly number[]): Promise<void> {
  for (const node of positions.map((position) => holder(sim, position))) {
    node.crash();
    await sim.until('the node is out', () =>
      sim.ecc.map.groups.every(({ inSync }) => inSync.every(({ nodeId }) => nodeId !== node.host)),
    );
  }
  await sim.pass(500);
}

const inSync = (sim: Director): number => groupOf(sim).inSync.length;

export const BUG_SCENARIOS: Record<string, Scenario> = {
  'a change is interrupted while m nodes are down': async (sim) => {
    const bugs = await prepare(sim);
    await crash(sim, P, Q);
    bugs.plantOnce(at(AFTER_A_COMMAND));
    sim.expect('I163: the request fails', await set(sim, A, 'lost'), 'INTERNAL_NOT_APPLIED');
    await expectValues(sim, 'I164 a: the change is rolled back', ['old', 'old', 'old']);
    await set(sim, A, 'new');
    sim.expect('I164 b: the primary serves again', [await get(sim, A), inSync(sim)], ['new', 3]);
  },

  'a request fails before it gets its turn': async (sim) => {
    await fillAll(sim);
    // `PlantedBugs` throws only within a boundary, and so would not show that one is missing.
    const slowPath = sim.plane(sim.primary(A))['side']['groups']!.groups.get(0)!.services[0]!['slowPath'];
    slowPath.maybeDefer = () => {
      Reflect.deleteProperty(slowPath, 'maybeDefer');
      throw new PlantedBug();
    };
    sim.expect('I163: the request fails', await set(sim, A, 'lost'), 'INTERNAL_NOT_APPLIED');
    await expectValues(sim, 'I163: the node continues', ['old', 'old', 'old']);
  },

  'writes share an entry with an interrupted change': async (sim) => {
    const bugs = await prepare(sim);
    bugs.planted.add(markedAt('EntryWriter.put ends'));
    const [before, , after] = await Promise.all([
      set(sim, A, 'new'),
      set(sim, `${A}bad`, MARK),
      set(sim, `${A}2`, 'new'),
    ]);
    sim.expect('I163: the other writes succeed', [typeof before, typeof after], ['number', 'number']);
    const values = await Promise.all([A, `${A}bad`, `${A}2`].map((key) => get(sim, key)));
    sim.expect('I164 a: only the interrupted one is lost', [values, inSync(sim)], [['new', null, 'new'], 5]);
  },

  'a key interrupts every change': async (sim) => {
    const bugs = await prepare(sim);
    const bug = markedAt('EntryWriter.put ends');
    bugs.planted.add(bug);
    for (let i = 0; i < 2; i++) await set(sim, A, MARK);
    await sim.pass(200);
    const reply = await sim.ask(sim.primary(B), { type: 'get', key: fromLatin1(A) });
    sim.expect('I167 d: every node refuses the key', 'code' in reply && reply.code, 'QUARANTINED');
    sim.expect('I167 b: it has struck twice', [await set(sim, A, MARK), bugs.thrown], ['QUARANTINED', 2]);
    bugs.planted.delete(bug);
    const { containment, dataThread } = processOf(sim.leader);
    const lifts = containment.triggers.map(liftEntry);
    dataThread.post(() => containment.change(() => lifts));
    await sim.pass(200);
    await expectValues(sim, 'a lifted quarantine has kept the value', ['old', 'old', 'old']);
  },

  'a command of a primary is interrupted': async (sim) => {
    const bugs = await prepare(sim);
    const former = sim.primary(A);
    const { self } = sim.plane(former).proc;
    bugs.plantOnce(at(IN_A_COMMAND));
    await set(sim, `${A}bad`, 'lost');
    await sim.until('I165 a: a replica takes over', () => sim.primary(A) !== former);
    await expectValues(sim, 'I165: the other keys are served', ['old', 'old', 'old']);
    await sim.untilHealthy();
    sim.expect('I165 b: the same process resyncs', sim.plane(sim.primary(A)).proc.self, self);
    await sim.until('I167 b: the quarantine ends with the resync', async () => (await get(sim, `${A}bad`)) === null);
  },

  'an entry fails at every replica': async (sim) => {
    const bugs = await prepare(sim);
    bugs.planted.add(markedAt(AT_REPLICAS));
    for (let i = 0; i < 30; i++) {
      await set(sim, `${A}bad`, MARK);
      await set(sim, `${A}good`, `${i}`);
      await sim.pass(200);
    }
    await sim.untilHealthy();
    sim.expect('I167 b: the key is quarantined', await get(sim, `${A}bad`), 'QUARANTINED');
    await expectValues(sim, 'I167: nothing else is lost', ['old', 'old', 'old']);
    sim.expect('I167: other writes succeed', await get(sim, `${A}good`), '29');
  },

  'the last replica of a partition becomes suspect': [
    BEYOND_M,
    async (sim) => {
      const bugs = await prepare(sim);
      const away = [holder(sim, 1), holder(sim, Q)];
      await crash(sim, 1, Q);
      bugs.plantOnce(markedAt(AT_REPLICAS));
      await set(sim, `${A}bad`, MARK);
      await sim.until('the copy is suspect', () => replicaAt(sim, P).suspectPositions.length > 0);
      await sim.pass(500);
      sim.expect('I165 c: its writes fail at once', await set(sim, A, 'lost'), 'QUARANTINED');
      await set(sim, C, 'new');
      await expectValues(sim, 'I165 c: reads and the other partitions continue', ['old', 'old', 'new']);
      for (const node of away) node.start();
      await sim.untilHealthy();
      await set(sim, A, 'new');
      await expectValues(sim, 'I165 c: it continues when the nodes have returned', ['new', 'old', 'new']);
    },
  ],

  'the only copy of a partition becomes suspect': [journaled('always'), (sim) => loseOnlyCopy(sim, [P, Q], 0)],

  // Its node also holds good copies of the group's other partitions.
  'the only copy of a partition becomes suspect at an acting primary': [
    journaled('always'),
    (sim) => loseOnlyCopy(sim, [0, Q], P),
  ],
};

async function loseOnlyCopy(sim: Director, down: readonly number[], position: number): Promise<void> {
  const bugs = await prepare(sim);
  await crash(sim, ...down);
  await set(sim, A, 'acknowledged');
  bugs.plantOnce(at(IN_A_COMMAND));
  await set(sim, `${A}bad`, 'lost');
  await sim.pass(2_000);
  await set(sim, B, 'new');
  await expectValues(sim, 'I165 c: only that partition stops', ['QUARANTINED', 'new', 'old'], [B, C]);
  const node = holder(sim, position);
  await new Promise<void>((resolve) => node.stop(resolve));
  for (const each of sim.world.nodes) if (each.proc === undefined) each.start();
  await sim.untilHealthy();
  await expectValues(sim, 'I165: the journal restores it', ['acknowledged', 'new', 'old']);
}
