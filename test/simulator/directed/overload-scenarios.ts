/** Sends more programs than a node can run within any timeout (docs/internals/overload.md). */
import { MAX_STEP_MS } from '../../../src/actors/control/main-watchdog.js';
import { WINDOW_REQUESTS } from '../../../src/actors/data/request-window.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { JobHandle, JobState } from '../../../src/base/scheduling/jobs.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { askOnce } from '../../support/callers.js';
import type { SimNode } from '../node.js';
import { repliesIn } from '../transaction-clients.js';
import { ECC, FAULT_FREE_RAFT, faultFreeEcc } from './calm-parameters.js';
import { A, B, type Director, inBothModes, processOf, programOf, type Scenario, setOf } from './director.js';

const STEP_MS = 100;
/** So many programs take longer than a timeout. */
const FLOOD = 70;
const BYSTANDER = 1_000;

const range = (length: number): number[] => Array.from({ length }, (_, i) => i + 1);
const incrementOf = (key: string): KvRequest => programOf([`incr ${key}`, `get ${key}`]);

/** Sends a request like a Redis client, or with a deadline. Returns a program's first reply, a type or an error code. */
async function send(node: SimNode, clientNumber: number, request: KvRequest, deadlineMs?: number): Promise<unknown> {
  const { plane, dataThread } = processOf(node);
  const outcome = await new Promise<KvReply | DcacheError>((settle) => {
    const caller = { clientNumber, hasDeadline: deadlineMs !== undefined, onReply: settle, onFailure: settle };
    dataThread.post(() => askOnce(plane, request, deadlineMs ?? LIMITS.defaultRequestTimeoutMs, caller));
  });
  if (outcome instanceof DcacheError) return outcome.code;
  return outcome.type === 'transaction' ? repliesIn(outcome)?.[0] : outcome.type;
}

/** Makes the programs at A's primary slow, and returns that node and another. */
function slowDown(sim: Director, programMs = STEP_MS): { primary: SimNode; entry: SimNode } {
  const primary = sim.primary(A);
  sim.world.discovery.stopFailovers();
  processOf(primary).dataThread.programMs = programMs;
  return { primary, entry: sim.node(sim.world.nodes.find((node) => node !== primary)?.host) };
}

async function expectService(sim: Director, node: SimNode, request: KvRequest): Promise<void> {
  const startMs = sim.world.time.nowMs;
  await send(node, BYSTANDER, request);
  sim.expect('I87: other clients are served during a flood', sim.world.time.nowMs - startMs < 20 * STEP_MS);
}

/** Counts the requests that nodes forward from now on. */
function countForwards(sim: Director): () => number {
  let count = 0;
  sim.world.holdRequest = () => Promise.resolve(void count++);
  return () => count;
}

function startEndlessJob(node: SimNode): JobHandle {
  const { dataThread } = processOf(node);
  const step = (): JobState => {
    dataThread.compute(1);
    return 'busy';
  };
  const job = dataThread.background.add({ name: 'maintenance', step });
  job.wake();
  return job;
}

export const OVERLOAD_SCENARIOS: Record<string, Scenario> = {
  'a node resyncs beside clients and endless background jobs': [
    faultFreeEcc({}),
    async (sim) => {
      const { nodes, time } = sim.world;
      for (const key of [A, B]) await sim.fill(key);
      const learner = sim.primary(B);
      await sim.failOver(B);
      const jobs = nodes.flatMap((node) => (node === learner ? [] : startEndlessJob(node)));
      const replica = sim.parityHolder(sim.parityHolder(0) === learner ? 1 : 0);
      const threads = [sim.primary(A), replica].map((node) => processOf(node).dataThread);
      const startMs = time.nowMs;
      const write = (): Promise<unknown> => sim.ask(sim.primary(A), setOf(A, '1')).then(() => sim.pass(20));
      while (time.nowMs < startMs + 4_000) await write();
      for (const { cpuMs } of threads)
        sim.expect('I142: jobs leave half of the time to clients', cpuMs < 0.52 * (time.nowMs - startMs));
      sim.startAll();
      const isInSync = (): boolean =>
        sim.ecc.map.groups.every(({ inSync, holders }) => inSync.length === holders.length);
      await sim.until('I142: a resync does not starve', () => write().then(isInSync));
      for (const job of jobs) job.end();
    },
  ],

  ...inBothModes({
    async 'a flood outlasts every timeout'(sim) {
      const { primary, entry } = slowDown(sim);
      const local = range(FLOOD).map((i) => send(primary, i, incrementOf(`${A}${i}`)));
      await sim.pass();
      const forwards = countForwards(sim);
      const remote = send(entry, FLOOD + 1, incrementOf(`${A}remote`));
      await expectService(sim, entry, setOf(`${A}other`, '1'));
      const replies = await Promise.all([...local, remote]);
      sim.expect('I89: no request times out in a queue that advances', [...new Set(replies), forwards()], [1, 2]);
      sim.expect('I88: a busy node keeps its roles', sim.primary(A) === primary);
    },

    async 'a primary dies during a flood'(sim) {
      const { primary, entry } = slowDown(sim);
      const replies = range(FLOOD).map((i) => send(entry, i, incrementOf(`${A}${i}`)));
      await sim.pass(6_000);
      primary.crash();
      sim.expect('queued writes take effect once', [...new Set(await Promise.all(replies))], [1]);
    },

    async 'a deadline passes during a flood'(sim) {
      const { primary } = slowDown(sim);
      const flood = range(20).map((i) => send(primary, i, incrementOf(`${A}${i}`)));
      await Promise.all([...flood, send(primary, BYSTANDER, incrementOf(A), 5 * STEP_MS)]);
      sim.expect('I87: an expired request is not executed', await send(primary, 1, incrementOf(A)), 1);
    },
  }),

  'a flood of reads is confirmed at once': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const { primary } = slowDown(sim);
      const flood = range(FLOOD).map((i) => send(primary, i, programOf([`get ${A}`, `get ${A}`])));
      await sim.pass();
      await expectService(sim, primary, { type: 'get', key: fromLatin1(A) });
      sim.expect('I89: no request times out in a queue that advances', [...new Set(await Promise.all(flood))], [null]);
    },
  ],

  'heavy writes fill the window of the log': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const { primary } = slowDown(sim);
      const fields = range(1_000).map((i) => ({ name: fromLatin1(`${i}`), value: fromLatin1('') }));
      const heavy = { type: 'change-hash', key: fromLatin1(`${A}hash`), change: { type: 'set', fields } } as const;
      const order: string[] = [];
      const writes = [
        ...range(5).map(() => [1, heavy] as const),
        [1, setOf(A, '1')] as const,
        [2, setOf(A, '2')] as const,
      ];
      await Promise.all(
        writes.map(async ([client, write]) => order.push(`${client} ${String(await send(primary, client, write))}`)),
      );
      sim.expect(
        'I90: only other clients pass heavy writes',
        [order.indexOf('2 set') < 5, order.at(-1)],
        [true, '1 set'],
      );
    },
  ],

  async 'two clients of one node pipeline slow writes'(sim) {
    const { entry } = slowDown(sim);
    const replies = range(FLOOD).map(() => send(entry, 1, incrementOf(A)));
    await sim.pass();
    await expectService(sim, entry, incrementOf(`${A}other`));
    sim.expect('I40: queued writes keep their order', await Promise.all(replies), range(FLOOD));
  },

  async 'a wide read falls back behind a flood of younger ones'(sim) {
    const { primary } = slowDown(sim);
    const wide = (): KvRequest => programOf([`get ${A}`, ...range(20).map((i) => `get ${B}${i}`)]);
    sim.hold(['read']);
    const oldest = send(primary, BYSTANDER, wide());
    await sim.pass();
    sim.refuseOptimisticReads();
    const replies = await Promise.all([oldest, ...range(2 * FLOOD).map((i) => send(primary, i, wide()))]);
    sim.expect('I89: no request times out in a queue that advances', [...new Set(replies)], [null]);
  },

  async 'one client fills the window of a peer'(sim) {
    const { primary, entry } = slowDown(sim);
    const forwards = countForwards(sim);
    const get = { type: 'get', key: fromLatin1(A) } as const;
    processOf(primary).dataThread.compute(STEP_MS);
    const replies = [...range(WINDOW_REQUESTS / 2 + 50).map(() => send(entry, 1, get)), send(entry, BYSTANDER, get)];
    await sim.pass();
    sim.expect('I90: one client gets half of a window', forwards(), WINDOW_REQUESTS / 2 + 1);
    sim.expect('requests beyond the window are answered', [...new Set(await Promise.all(replies))], ['get']);
  },

  'a replica takes one long step': [
    faultFreeEcc({ timings: { ...ECC.timings, linkTimeoutMs: 1_500 } }),
    async (sim) => {
      const { map } = sim.ecc;
      processOf(sim.parityHolder(0)).dataThread.compute(4_000);
      sim.expect('a write waits for a busy replica', await send(sim.primary(A), 1, incrementOf(A)), 1);
      await sim.pass(5_000);
      sim.expect('I88: a busy node keeps its roles', sim.ecc.map === map);
    },
  ],

  'both ends of a link take a long step in turn': [
    faultFreeEcc({ timings: { ...ECC.timings, linkTimeoutMs: 1_500 } }),
    async (sim) => {
      const { map } = sim.ecc;
      const [primary, replica] = [sim.primary(A), sim.parityHolder(0)];
      // The Append stays in the primary's queue until its step ends.
      sim.stallReplication(A, [replica]);
      const reply = send(primary, 1, incrementOf(A));
      await sim.pass();
      processOf(primary).dataThread.compute(2_500);
      await sim.pass(2_500);
      processOf(replica).dataThread.compute(2_500);
      sim.ecc.net.heal();
      sim.expect('a write waits for both steps', await reply, 1);
      await sim.pass(5_000);
      sim.expect('I88: a busy node keeps its roles', sim.ecc.map === map);
    },
  ],

  'all followers take a long flush, and then fall silent': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const { leader, world } = sim;
      const followers = world.nodes.filter((node) => node !== leader);
      const { tickMs, electionTicks } = FAULT_FREE_RAFT.timings;
      const timeoutMs = tickMs * electionTicks;
      const isLeader = (): boolean => processOf(leader).view?.role === 'leader';
      world.discovery.stopFailovers();
      for (let i = 0; i < 3; i++) {
        for (const node of followers) processOf(node).controlThread.block(3.5 * timeoutMs);
        await sim.pass(3.5 * timeoutMs);
        sim.expect('I97: the leader waits for busy followers', isLeader());
        await sim.pass(2 * timeoutMs);
      }
      for (const { host } of followers) world.network.cut(host, leader.host);
      await sim.pass(5.5 * timeoutMs);
      sim.expect('I97: a leader without a quorum steps down', !isLeader());
      world.network.heal();
    },
  ],

  async 'a primary loops for ever'(sim) {
    const primary = sim.primary(A);
    processOf(primary).dataThread.compute(2 * MAX_STEP_MS);
    await sim.pass(MAX_STEP_MS + 2_000);
    sim.expect('I88: an endless step causes a failover', sim.primary(A) !== primary);
    primary.crash();
  },

  async 'a second failure delays the resolution of a write'(sim) {
    const [primary, entry] = [sim.primary(A), sim.parityHolder(0)];
    sim.stallReplication(A);
    sim.ecc.net.cut(entry.host, sim.parityHolder(1).host);
    sim.ecc.net.cut(sim.parityHolder(1).host, entry.host);
    const reply = send(entry, 1, incrementOf(A));
    await sim.pass();
    primary.crash();
    await sim.pass(8_000);
    sim.parityHolder(1).crash();
    sim.expect('a client of a healthy node gets its true reply', await reply, 1);
  },
};
