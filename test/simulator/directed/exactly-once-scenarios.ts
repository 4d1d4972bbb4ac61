/** Loses the replies of every kind of write, and asks for their records (docs/internals/exactly-once.md). */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { slotOf } from '../../../src/base/slots.js';
import { slotTableOf } from '../../../src/core/cluster/map/slot-table.js';
import {
  decodeResolution,
  isRecordRequest,
  recordRequest,
  type Resolution,
} from '../../../src/protocol/completions.js';
import type { WriteId } from '../../../src/protocol/write-ids.js';
import { keyIn } from '../../../src/protocol/databases.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KeyWrite, KvRequest } from '../../../src/protocol/requests.js';
import { asStaged } from '../as-staged.js';
import type { SimNode } from '../node.js';
import { RaftSimPlane } from '../raft-mode.js';
import { repliesIn } from '../transaction-clients.js';
import { FAULT_FREE_RAFT, withJournals } from './calm-parameters.js';
import {
  A,
  B,
  C,
  type Director,
  inBothModes,
  processOf,
  programOf,
  type Scenario,
  setOf,
  type Steps,
} from './director.js';
import { during, narrowCluster, reshape } from './reshape-steps.js';

const LARGE = 'x'.repeat(400);

const appendOf = (key: string, text: string): KeyWrite => ({
  type: 'append',
  key: fromLatin1(key),
  value: fromLatin1(text),
});
const incrementOf = (key: string): KeyWrite => ({ type: 'increment', key: fromLatin1(key), delta: 1n });

/** Each takes another path to the log, and replies how often it has been applied. Its first key is beside A. */
const COUNTING_WRITES: readonly KeyWrite[] = [
  incrementOf(`${A}counter`),
  appendOf(`${A}large`, LARGE),
  { type: 'change-hash', key: fromLatin1(`${A}hash`), change: { type: 'increment', name: fromLatin1('f'), delta: 1n } },
  programOf([`rpush ${A}list job`]),
  programOf([`incr ${A}one`, `incr ${A}two`]),
  programOf([`incr ${A}home`, `incr ${B}away`]),
  programOf([`get ${A}unwritten`, `incr ${B}only`]),
  asStaged(programOf([`incr ${A}staged`, `incr ${B}staged`, `incr ${C}staged`])),
];
const WRITES = [...COUNTING_WRITES, setOf(`${A}small`, '1'), setOf(`${A}pieces`, LARGE)];

function countIn(reply: KvReply | DcacheError): unknown {
  if (reply instanceof DcacheError) return reply.message;
  if (reply.type === 'increment') return Number(reply.value);
  if (reply.type === 'append') return reply.valueBytes / LARGE.length;
  if (reply.type === 'change-hash') return reply.value && Number(toLatin1(reply.value));
  return reply.type === 'set' ? reply.version : repliesIn(reply)?.at(-1);
}

const idOf = (sequence: number): WriteId => ({ stream: 1, sequence, acknowledged: 0, action: 'execute' });

/** Sends a write as a client that issues its own IDs. */
function issue(sim: Director, write: KvRequest, sequence: number): Promise<KvReply | DcacheError> {
  return sim.ask(sim.primary(A), { ...write, writeId: idOf(sequence) });
}

async function resolve(sim: Director, { key }: KeyWrite, sequence: number): Promise<Resolution> {
  const answer = await sim.ask(sim.primary(A), recordRequest('resolve', idOf(sequence), key));
  if (answer instanceof DcacheError) throw answer;
  return decodeResolution(answer);
}

async function expectRecordsAfter(sim: Director, fault: () => Promise<unknown>, writes = WRITES): Promise<void> {
  const replies = await Promise.all(writes.map((write, i) => issue(sim, write, i)));
  const late = incrementOf(`${A}late`);
  await resolve(sim, late, 100);
  await fault();
  sim.expect('I84: a fence is kept', (await issue(sim, late, 100)) instanceof DcacheError);
  const resolutions = await Promise.all(writes.map((write, i) => resolve(sim, write, i)));
  const recorded = resolutions.map((each) => (each.type === 'applied' ? countIn(each.reply) : each.type));
  sim.expect('I83: an applied write has a record', recorded, replies.map(countIn));
}

/** Returns a node that neither is the primary of A nor, in ecc mode, becomes it. */
const bystander = (sim: Director): SimNode => (sim.world.parameters.mode === 'raft' ? sim.follower : sim.primary(C));

/** Clients of a healthy node repeat their writes, while the fault strikes at several moments of them. */
function underClients(fault: (sim: Director) => Promise<unknown>, delaysMs = [0.1, 0.5, 1.1, 1.5, 4.1]): Steps {
  return async (sim) => {
    const counts = COUNTING_WRITES.map(() => 0);
    for (const delayMs of delaysMs) {
      const node = bystander(sim);
      const struck = sim.pass(delayMs).then(() => fault(sim));
      const write = async (request: KeyWrite, i: number): Promise<void> =>
        sim.expect(
          'a client of a healthy node gets its true reply',
          countIn(await sim.ask(node, request)),
          ++counts[i]!,
        );
      await Promise.all(COUNTING_WRITES.map((request, i) => during(sim, struck, () => write(request, i), 200)));
      for (const each of sim.world.nodes) if (each.proc === undefined) each.start();
      await sim.untilHealthy();
      await sim.pass(500);
    }
  };
}

async function pauseAndResume(sim: Director): Promise<void> {
  const { controlThread, dataThread } = processOf(sim.primary(A));
  await sim.failOver(A, () => [controlThread, dataThread].forEach((thread) => thread.pause()));
  await sim.pass(2_000);
  for (const thread of [dataThread, controlThread]) thread.resume();
}

/** Returns the function that lets resolutions leave their senders. */
function holdResolutions(sim: Director): () => void {
  let release = (): void => undefined;
  const released = new Promise<void>((open) => (release = open));
  sim.world.holdRequest = (_, request) => (isRecordRequest(request) ? released : Promise.resolve());
  return release;
}

async function restartAll(sim: Director, stop: () => unknown): Promise<void> {
  await stop();
  sim.startAll();
  await sim.untilHealthy();
}

/** Returns the number of committed keys in the log of A. */
function keysAt(sim: Director, node: SimNode): number {
  const { plane } = processOf(node);
  if (plane instanceof RaftSimPlane) return plane.stateMachine.store.stats().keys;
  return sim.plane(node).proc.state(0, 0)?.header.keys ?? 0;
}

function resumeReplication(sim: Director): void {
  for (const number of [0, 1] as const) sim.ecc.net.restore(sim.primary(A).host, sim.parityHolder(number).host);
}

/** Returns a hash tag of another partition with the same primary as A. */
function siblingOf(sim: Director): string {
  const numberOf = (key: string): number => slotTableOf(sim.ecc.map).indexOf(slotOf(fromLatin1(key)));
  for (let tag = 0; ; tag++)
    if (sim.primary(`{${tag}}`) === sim.primary(A) && numberOf(`{${tag}}`) !== numberOf(A)) return `{${tag}}`;
}

export const EXACTLY_ONCE_SCENARIOS: Record<string, Scenario> = {
  ...inBothModes({
    'a primary dies under the clients of another node': underClients((sim) => sim.failOver(A)),
    // Each pause raises the node's failure timeout.
    'a primary pauses and resumes under the clients of another node': underClients(pauseAndResume, [0.5]),
    'records are needed after a failover': (sim) => expectRecordsAfter(sim, () => sim.failOver(A)),

    'originals arrive after their resolution': async (sim) => {
      for (const [i, write] of WRITES.entries()) await resolve(sim, write, i);
      await Promise.all(WRITES.map((write, i) => issue(sim, write, i)));
      sim.expect('I84: a fenced write has no effect', await sim.ask(sim.primary(A), { type: 'count' }), {
        type: 'count',
        keys: 0,
      });
    },

    'a primary dies between the steps of a flush': async (sim) => {
      const length = sim.world.parameters.mode === 'raft' ? 1_100 : 300;
      const keys = Array.from({ length }, (_, i) => keyIn(1, fromLatin1(`${A}${i}`)));
      await Promise.all(keys.map((key) => sim.ask(sim.primary(A), { ...setOf(A, '1'), key })));
      const flushed = sim.ask(bystander(sim), { type: 'flush', database: 1 });
      const primary = sim.primary(A);
      const isHalfDone = (): boolean => keysAt(sim, primary) < length;
      await sim.when('the flush has begun', isHalfDone, () => primary.crash());
      sim.expect('I83: a flush removes each key once', await flushed, { type: 'flush', removed: keys.length });
    },
  }),

  'two primaries die in a row under the clients of another node': underClients(async (sim) => {
    const successor = sim.parityHolder(0);
    sim.primary(A).crash();
    await sim.when('a replica takes over', () => sim.primary(A) === successor);
    await sim.pass(1);
    await sim.failOver(A);
  }),

  'records are needed after a resync and a handover': (sim) =>
    expectRecordsAfter(sim, async () => {
      const holder = await sim.failOver(A);
      holder.start();
      await sim.until('the holder is primary again', () => sim.primary(A) === holder);
    }),
  'records are needed after a restart': (sim) => expectRecordsAfter(sim, () => restartAll(sim, () => sim.stopAll())),
  'records are needed after a power loss': [
    withJournals('always'),
    (sim) => expectRecordsAfter(sim, () => restartAll(sim, () => sim.ecc.powerCuts.cutPowerOf(sim.world.nodes))),
  ],
  'records are needed after a reshape': [narrowCluster(), (sim) => expectRecordsAfter(sim, () => reshape(sim))],
  'records are needed after a snapshot': [
    { ...FAULT_FREE_RAFT, snapshots: { minLogBytes: 300, keptEntries: 0 } },
    (sim) =>
      expectRecordsAfter(sim, async () => {
        for (let round = 0; round < 5; round++) await sim.fill(B);
        await restartAll(sim, () => sim.stopAll());
      }),
  ],

  'a write is resolved before it commits': async (sim) => {
    sim.stallReplication(A);
    void issue(sim, incrementOf(A), 0);
    const resolution = resolve(sim, incrementOf(A), 0);
    await sim.pass();
    resumeReplication(sim);
    sim.expect('I84: a resolution waits for earlier entries', (await resolution).type, 'applied');
  },

  'a transaction is resolved while it prepares': async (sim) => {
    const write = programOf([`incr ${A}`, `incr ${B}`]);
    const prepare = sim.hold(['prepare']);
    const original = issue(sim, write, 0);
    await sim.pass();
    await resolve(sim, write, 0);
    await prepare.release();
    await original;
    sim.expect('I84: a fenced transaction aborts', await sim.exec(`get ${A}`, `get ${B}`), [null, null]);
  },

  'a program is resolved while it shares the attempt of another home': async (sim) => {
    const writes = [A, A, siblingOf(sim)].map((home) => programOf([`get ${home}`, `incr ${B}`]));
    const first = sim.hold(['prepare']);
    const replies = writes.map((write, i) => issue(sim, write, i));
    await sim.pass();
    const second = sim.hold(['prepare']);
    await first.release();
    await sim.until('the others share an attempt', () => second.requests.length > 0);
    const resolution = resolve(sim, writes[2]!, 2);
    await sim.pass();
    await second.release();
    sim.expect(
      'I83: a resolution waits for the intent',
      [(await resolution).type, countIn(await replies[2]!)],
      ['applied', 3],
    );
  },

  'two programs cancel out in one attempt': async (sim) => {
    await sim.exec(`sadd ${B} other`);
    const writes = [`incr ${B}other`, `sadd ${B} member`, `srem ${B} member`].map((line) =>
      programOf([`get ${A}`, line]),
    );
    return expectRecordsAfter(sim, () => sim.pass(), writes);
  },

  'a pipeline continues at a deposed primary': async (sim) => {
    const node = sim.primary(A);
    const release = holdResolutions(sim);
    sim.stallReplication(A);
    const replies = ['a', 'b'].map((text) => sim.ask(node, appendOf(A, text)));
    await sim.pass();
    await sim.depose(A);
    processOf(node).controlThread.resume();
    await sim.pass(500);
    const read = sim.ask(node, { type: 'get', key: fromLatin1(A) });
    await sim.pass();
    release();
    const [seen] = await Promise.all([read, ...replies]);
    sim.expect(
      'I86: a read follows the writes before it',
      'value' in seen && seen.value instanceof Uint8Array && toLatin1(seen.value),
      'ab',
    );
  },

  'a rollback may have undone a record': [
    withJournals('everysec'),
    async (sim) => {
      await issue(sim, incrementOf(A), 0);
      const sentAtMs = sim.world.time.nowMs;
      await restartAll(sim, () => sim.ecc.powerCuts.cutPowerOf(sim.world.nodes));
      const resolution = await resolve(sim, incrementOf(A), 1);
      const isCovered = resolution.type === 'applied' || resolution.completeForMs >= sim.world.time.nowMs - sentAtMs;
      sim.expect('I85: no table is complete across a loss', isCovered, false);
    },
  ],
};
