/** Plants exceptions where the nodes of raft mode apply entries (docs/internals/containment.md, I166). */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { asDcacheError, DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { liftEntry, triggerEntry } from '../../../src/core/cluster/containment/strikes.js';
import { ALWAYS, type KvRequest } from '../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { setAndDelete } from '../../support/last-deletes.js';
import { ApplyBugs } from '../apply-bugs.js';
import { asStaged } from '../as-staged.js';
import type { SimNode } from '../node.js';
import { RaftSimPlane } from '../raft-mode.js';
import type { Parameters } from '../scenario/parameters.js';
import { FAULT_FREE_RAFT } from './calm-parameters.js';
import { A, B, C, type Director, processOf, programOf, type Scenario, setOf } from './director.js';

const BAD = '{bad}';
/** No workload moves the leadership, which would also drop the uploads. */
const STEADY: Parameters = { ...FAULT_FREE_RAFT, workload: { ...FAULT_FREE_RAFT.workload, names: [] } };
const SNAPSHOTTING: Parameters = { ...FAULT_FREE_RAFT, snapshots: { minLogBytes: 500, keptEntries: 0 } };
/** The control side stops after a few entries that are not acknowledged. */
const NARROW: Parameters = { ...STEADY, flow: { ...FAULT_FREE_RAFT.flow, maxCommittedBytesPerReady: 100 } };
const SINGLE: Parameters = { ...FAULT_FREE_RAFT, nodes: 1 };

function planeOf(node: SimNode): RaftSimPlane {
  const { plane } = processOf(node);
  assert(plane instanceof RaftSimPlane, 'the cluster is in raft mode');
  return plane;
}

/** Returns the error's code, the value of a read, or `done`. */
async function outcomeOf(sim: Director, request: KvRequest, node = sim.leader): Promise<string | null> {
  const reply = await sim.ask(node, request).catch(asDcacheError);
  if (reply instanceof DcacheError) return reply.code;
  return reply.type === 'get' ? reply.value && toLatin1(reply.value) : 'done';
}

const valueOf = (sim: Director, key: string, node?: SimNode): Promise<string | null> =>
  outcomeOf(sim, { type: 'get', key: fromLatin1(key) }, node);

async function untilRebuilt(sim: Director, bugs: ApplyBugs): Promise<void> {
  const serves = (node: SimNode): boolean => node.proc === undefined || planeOf(node).notServing === undefined;
  await sim.until(
    'I166 a: suspect stores are rebuilt',
    () => sim.world.leader() !== undefined && sim.world.nodes.every(serves) && bugs.suspects.length === 0,
  );
}

async function expectEverywhere(sim: Director, claim: string, values: Record<string, string | null>): Promise<void> {
  for (const node of sim.world.nodes.filter(({ proc }) => proc !== undefined))
    for (const [key, value] of Object.entries(values)) sim.expect(claim, await valueOf(sim, key, node), value);
}

async function liftAll(sim: Director): Promise<void> {
  const { containment } = processOf(sim.leader);
  const lifts = containment.triggers.map(liftEntry);
  containment.change((entries) => lifts.filter(([name]) => entries.has(name)));
  await sim.pass(200);
}

/** Writes a poisoned key between two others, in one entry. */
async function voidOneWrite(sim: Director, bugs = new ApplyBugs(sim.world)): Promise<ApplyBugs> {
  await sim.ask(sim.leader, setOf(BAD, 'old'));
  bugs.poison(BAD);
  const writes = [setOf(A, '1'), setOf(BAD, 'new'), setOf(B, '1'), setOf(BAD, 'newer')];
  const outcomes = await Promise.all(writes.map((write) => outcomeOf(sim, write)));
  sim.expect('I163: only the failed write fails', outcomes, ['done', 'INTERNAL_NOT_APPLIED', 'done', 'QUARANTINED']);
  await untilRebuilt(sim, bugs);
  sim.expect('I166: one verdict covers the logged writes of a key', bugs.verdicts.length, 1);
  await expectVoid(sim);
  return bugs;
}

function expectVoid(sim: Director): Promise<void> {
  return expectEverywhere(sim, 'I166 c: only the key is lost', { [A]: '1', [B]: '1', [BAD]: 'QUARANTINED' });
}

async function failOnce(sim: Director, node: SimNode): Promise<void> {
  const bugs = new ApplyBugs(sim.world);
  await sim.fill(A);
  bugs.plantOnce(({ host, key, number }) => host === node.host && key === BAD && number >= 2);
  const write = outcomeOf(sim, setOf(BAD, '1'));
  await sim.when('the node fails', () => bugs.thrown > 0);
  sim.expect('a suspect node says why', /internal error in entry \d+/.test(planeOf(node).notServing ?? ''));
  const read = valueOf(sim, `${A}filler0`, node);
  sim.expect('I166: a one-off error fails no write', await write, 'done');
  sim.expect('I162: a suspect store serves nothing', (await read)?.length, 800);
  await untilRebuilt(sim, bugs);
  sim.expect('I166: a one-off error voids nothing', bugs.verdicts, []);
  await expectEverywhere(sim, 'the write is applied', { [BAD]: '1' });
  const blockBytes = sim.world.nodes.map((each) => {
    const { store } = planeOf(each).stateMachine;
    return store instanceof SegmentKvStore && store.segmentStore.pool.blockBytes;
  });
  sim.expect('a discarded store frees its memory', new Set(blockBytes).size, 1);
}

export const VOID_WRITE_SCENARIOS: Record<string, Scenario> = {
  'a write fails on every node, its key is removed, and the quarantine is lifted': [
    NARROW,
    async (sim) => {
      const bugs = await voidOneWrite(sim);
      bugs.planted.clear();
      await liftAll(sim);
      await expectEverywhere(sim, 'I166: a void write has no effect', { [BAD]: 'old' });
      bugs.poison(BAD);
      sim.expect('a lifted key fails again', await outcomeOf(sim, setOf(BAD, '2')), 'INTERNAL_NOT_APPLIED');
      await untilRebuilt(sim, bugs);
      bugs.planted.clear();
      const { containment } = processOf(sim.leader);
      const [name, value] = triggerEntry({ ...containment.triggers[0]!, isRemoving: true });
      containment.change((entries) => (entries.get(name) === value ? [] : [[name, value]]));
      const removal = await outcomeOf(sim, { type: 'delete', key: fromLatin1(BAD), condition: ALWAYS });
      sim.expect('I167 d: a delete passes while the key is removed', removal, 'done');
      await liftAll(sim);
      await expectEverywhere(sim, 'the key is removed', { [BAD]: null });
    },
  ],

  'a write fails while a node is down, which returns, and all nodes restart': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const { follower } = sim;
      follower.crash();
      const bugs = await voidOneWrite(sim);
      follower.start();
      await sim.untilHealthy();
      await sim.stopAll();
      sim.startAll();
      await sim.untilHealthy();
      await untilRebuilt(sim, bugs);
      await expectVoid(sim);
    },
  ],

  'all nodes crash between a failed write and its verdict': [
    SNAPSHOTTING,
    async (sim) => {
      const bugs = new ApplyBugs(sim.world);
      await sim.ask(sim.leader, setOf(B, '1'));
      await sim.fill(A);
      bugs.poison(BAD);
      for (const write of [setOf(A, '1'), setOf(BAD, '1')]) void sim.ask(sim.leader, write);
      const crashAll = (): void => sim.world.nodes.forEach((node) => node.crash());
      await sim.when('a node fails', () => bugs.thrown > 0, crashAll);
      sim.startAll();
      await sim.until('the write becomes void', () => bugs.verdicts.length > 0);
      await untilRebuilt(sim, bugs);
      await expectVoid(sim);
    },
  ],

  'a node joins after a void write': [
    SNAPSHOTTING,
    async (sim) => {
      const bugs = await voidOneWrite(sim);
      const { follower } = sim;
      follower.crash();
      follower.loseDisk();
      follower.start();
      await sim.untilHealthy();
      await untilRebuilt(sim, bugs);
      await expectVoid(sim);
    },
  ],

  'a write fails on the only node': [SINGLE, async (sim) => void (await voidOneWrite(sim))],
  'the only node fails once in an entry': [SINGLE, (sim) => failOnce(sim, sim.leader)],
  'a leader fails once in an entry': [FAULT_FREE_RAFT, (sim) => failOnce(sim, sim.leader)],
  'a follower with a snapshot fails once in an entry': [SNAPSHOTTING, (sim) => failOnce(sim, sim.follower)],

  'a write keeps failing on the leader alone': [
    NARROW,
    async (sim) => {
      const [bugs, { leader }] = [new ApplyBugs(sim.world), sim];
      bugs.planted.add(({ host, key }) => host === leader.host && key === BAD);
      void sim.ask(leader, setOf(BAD, '1'));
      await sim.pass(400);
      sim.expect('I166 a: a suspect leader hands over', sim.leader !== leader);
      await sim.fill(A);
      await sim.pass(1_000);
      sim.expect('I166: a minority voids nothing', [bugs.verdicts, bugs.suspects], [[], [leader.host]]);
      bugs.planted.clear();
      await untilRebuilt(sim, bugs);
      await expectEverywhere(sim, 'the write is applied', { [BAD]: '1' });
    },
  ],

  'a write fails on all nodes but the leader': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const [bugs, { leader }] = [new ApplyBugs(sim.world), sim];
      bugs.planted.add(({ host, key }) => host !== leader.host && key === BAD);
      await sim.ask(leader, setOf(BAD, '1'));
      await sim.until('the write becomes void', () => bugs.verdicts.length > 0);
      await sim.pass();
      await untilRebuilt(sim, bugs);
      await expectEverywhere(sim, 'I166 c: the key is quarantined', { [BAD]: 'QUARANTINED' });
      await liftAll(sim);
      await expectEverywhere(sim, 'I166 c: a replica that has applied a void write rebuilds', { [BAD]: null });
    },
  ],

  'the pieces and the end of uploads fail, and one key of a transaction': [
    STEADY,
    async (sim) => {
      const bugs = new ApplyBugs(sim.world);
      bugs.planted.add(({ write }) => write?.type === 'piece' && toLatin1(write.key) === A && write.at > 0);
      bugs.planted.add(({ write }) => write?.type === 'finish' && toLatin1(write.write.key) === B);
      bugs.poison(BAD);
      const large = 'x'.repeat(9_000);
      for (const request of [setOf(A, large), setOf(B, large), programOf([`set ${C} 1`, `set ${BAD} 1`])]) {
        sim.expect('a void write is not applied', await outcomeOf(sim, request), 'INTERNAL_NOT_APPLIED');
        await untilRebuilt(sim, bugs);
      }
      const values = { [A]: 'QUARANTINED', [B]: 'QUARANTINED', [BAD]: 'QUARANTINED', [C]: null };
      await expectEverywhere(sim, 'only the triggers are quarantined', values);
      sim.expect('I26: void uploads are dropped', planeOf(sim.leader).stateMachine.store.stats().bytesFor.live, 0);
    },
  ],

  'a step of a staged batch fails': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const bugs = new ApplyBugs(sim.world);
      await sim.ask(sim.leader, setOf(BAD, 'old'));
      bugs.planted.add(({ write, key }) => write?.type === 'step' && write.drops === undefined && key === BAD);
      const keys = [A, B, BAD, C, `${C}1`, `${C}2`];
      const outcome = await outcomeOf(sim, asStaged(programOf(keys.map((key) => `set ${key} 1`))));
      sim.expect('I163: a committed batch may have been applied', outcome, 'INTERNAL');
      await untilRebuilt(sim, bugs);
      const values = Object.fromEntries(keys.map((key) => [key, key === BAD ? 'QUARANTINED' : '1']));
      await expectEverywhere(sim, 'I52: the batch is finished without the key', values);
      await liftAll(sim);
      await expectEverywhere(sim, 'I54: the key is dropped whole', { [BAD]: null });
    },
  ],

  'a time-sliced delete of release 0.11.0 fails': [
    STEADY,
    async (sim) => {
      const bugs = new ApplyBugs(sim.world);
      for (const key of [A, BAD, B]) await sim.ask(sim.leader, setOf(key, 'old'));
      bugs.planted.add(({ write, key }) => write?.type === 'delete' && key === BAD);
      const index = planeOf(sim.leader).stateMachine.appliedIndex + 1;
      const outcome = await outcomeOf(sim, setAndDelete(C, '1', [A, BAD, B], index));
      sim.expect('I163: the script may have been applied', outcome, 'INTERNAL');
      await untilRebuilt(sim, bugs);
      await expectEverywhere(sim, 'only the key stays', { [C]: '1', [A]: null, [BAD]: 'QUARANTINED', [B]: null });
    },
  ],

  'maintenance fails on every node': [
    SNAPSHOTTING,
    async (sim) => {
      const bugs = new ApplyBugs(sim.world);
      await sim.ask(sim.leader, { ...setOf(B, '1'), lifetime: { type: 'ttl', ttlMs: 1_000 } });
      bugs.planted.add(({ isMaintaining }) => isMaintaining);
      sim.expect('I166 d: the writes of the entry are applied', await outcomeOf(sim, setOf(A, '1')), 'done');
      await untilRebuilt(sim, bugs);
      const { length } = bugs.verdicts;
      await sim.fill(A);
      await sim.pass(1_000);
      sim.expect('I166 d: maintenance stays paused', [bugs.verdicts.length, bugs.suspects], [length, []]);
      await expectEverywhere(sim, 'keys still expire', { [A]: '1', [B]: null });
      const { keys } = planeOf(sim.leader).stateMachine.store.stats();
      bugs.planted.clear();
      await liftAll(sim);
      await sim.until('expired keys are removed', () => planeOf(sim.leader).stateMachine.store.stats().keys < keys);
    },
  ],

  'a node replays a void write whose verdict is no longer listed': [
    { ...FAULT_FREE_RAFT, snapshots: { minLogBytes: 1e6, keptEntries: 10_000 } },
    async (sim) => {
      const [bugs, { follower }] = [new ApplyBugs(sim.world), sim];
      follower.crash();
      for (let i = 0; i <= LIMITS.maxVoidWrites; i++) {
        bugs.poison(`${BAD}${i}`);
        await sim.ask(sim.leader, setOf(`${BAD}${i}`, '1'));
        await untilRebuilt(sim, bugs);
      }
      sim.expect('the list of verdicts is bounded', bugs.verdicts.length, LIMITS.maxVoidWrites);
      follower.start();
      await sim.untilHealthy();
    },
  ],
};
