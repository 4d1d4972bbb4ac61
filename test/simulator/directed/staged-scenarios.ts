/** Forces failures and conflicts at each step of a staged batch (docs/internals/staged-batches.md). */
import { assert } from '../../../src/base/assert.js';
import { EMPTY_BYTES, fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import type { Caller } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { encodeProgram } from '../../../src/redis/program/program.js';
import { requestFor } from '../../../src/redis/requests/program-request.js';
import { askOnce } from '../../support/callers.js';
import { asStaged } from '../as-staged.js';
import type { SimNode } from '../node.js';
import { RaftSimPlane } from '../raft-mode.js';
import type { Parameters } from '../scenario/parameters.js';
import { repliesIn } from '../transaction-clients.js';
import { FAULT_FREE_RAFT, faultFreeEcc, ECC, withJournals } from './calm-parameters.js';
import { A, B, C, type Director, inBothModes, processOf, programOf, type Scenario, setOf } from './director.js';

/** It is shorter than any round trip, so that no entry goes unnoticed. */
const TICK_MS = 0.1;
/** Disk faults take long to simulate, so they occur only once in this many entries. */
const DISK_STRIDE = 9;
const MIN_MEMORY_BYTES = minMemoryLimitBytes({ ...ECC.code, layout: ECC.layout });
/** A batch has about 25 entries, and a failover at each takes 2.5 seconds. */
const MANY_FAILOVERS: Parameters = { ...faultFreeEcc(), safetyMs: 80_000 };
const SNAPSHOTTING_RAFT: Parameters = { ...FAULT_FREE_RAFT, snapshots: { minLogBytes: 500, keptEntries: 0 } };

const times = <Item>(count: number, make: (i: number) => Item): Item[] =>
  Array.from({ length: count }, (_, i) => make(i));
const padding = (key: string, count: number): string[] => times(count, (i) => `set ${key}pad${i} 1`);

/** Moves the keys of a partition to the next generation. A repeated or a skipped step leaves a wrong state. */
function advance(key: string, generation: number): string[] {
  return [
    `hset ${key}hash${generation - 1} a ${generation} b ${generation} c ${generation}`,
    `rename ${key}hash${generation - 1} ${key}hash${generation}`,
    `incr ${key}`,
    `del ${key}list`,
    `rpush ${key}list ${times(3, () => String(generation).padEnd(700, '.')).join(' ')}`,
    `set ${key}large ${String(generation).padEnd(2_500, '.')}`,
  ];
}

/** Checks that all keys are of one generation, and returns it. */
async function generationOf(sim: Director, keys: readonly string[]): Promise<number> {
  const read = async (...lines: string[]): Promise<readonly unknown[]> => {
    let replies: readonly unknown[] | undefined;
    await sim.until(
      'I52: a batch is finished',
      async () => sim.world.leader() !== undefined && (replies = await sim.exec(...lines)) !== undefined,
    );
    return replies ?? [];
  };
  // The last key that a batch writes comes first, and is read alone, so that no other lock hides a missing one.
  const [large] = await read(`get ${keys.at(-1)}large`);
  const generation = String(large).replaceAll('.', '');
  for (const key of keys) {
    const hash = `${key}hash${generation}`;
    const [ttl, ...values] = await read(
      `ttl ${hash}`,
      `hvals ${hash}`,
      `get ${key}`,
      `lrange ${key}list 0 -1`,
      `get ${key}large`,
    );
    const expected = [
      times(3, () => generation),
      generation,
      times(3, () => generation.padEnd(700, '.')),
      generation.padEnd(2_500, '.'),
    ];
    sim.expect('I52: all of a batch remains, or none', values, expected);
    sim.expect('I54: a suspended TTL returns', Number(ttl) > 0);
  }
  return Number(generation);
}

function storeOf(node: SimNode): RaftSimPlane['stateMachine'] {
  const { plane } = processOf(node);
  assert(plane instanceof RaftSimPlane, 'the scenario runs in raft mode');
  return plane.stateMachine;
}

/** Returns the last index of the key's log, and whether a batch is staged there. */
function logOf(sim: Director, key: string): { readonly index: number; readonly hasBatch: boolean } {
  if (sim.world.parameters.mode === 'raft') {
    const { appliedIndex, store } = storeOf(sim.leader);
    return { index: appliedIndex, hasBatch: !store.batches.isEmpty };
  }
  const state = sim.plane(sim.primary(key)).proc.state(0, [A, B, C].indexOf(key));
  return { index: state?.log.lastIndex ?? 0, hasBatch: (state?.notes.batchBytes ?? 0) > 0 };
}

async function untilStaged(sim: Director, key: string): Promise<void> {
  await sim.until('a piece is staged', () => logOf(sim, key).hasBatch, TICK_MS);
}

/** Runs batches, and injects a fault after the first entry in the victim's log, then after the second, and so on. */
async function injectAtEveryEntry(
  sim: Director,
  keys: readonly string[],
  victim: string,
  inject: () => Promise<unknown>,
  stride = 1,
): Promise<void> {
  await sim.exec(...keys.flatMap((key) => [...advance(key, 1), `expire ${key}hash1 9000`]));
  let generation = await generationOf(sim, keys);
  const outcomes = new Set<number>();
  for (let entries = 1; ; entries += stride) {
    const { index } = logOf(sim, victim);
    const state = { isAcknowledged: false };
    const batch = sim
      .stage(...keys.flatMap((key) => advance(key, generation + 1)))
      .then((replies) => (state.isAcknowledged = replies !== undefined));
    const isOver = (): boolean => state.isAcknowledged && !logOf(sim, victim).hasBatch;
    const hasAdvanced = (): boolean => logOf(sim, victim).index >= index + entries || isOver();
    // A manual failover leaves the cluster without a leader for a moment.
    await sim.until('a batch advances', () => sim.world.leader() !== undefined && hasAdvanced(), TICK_MS);
    if (isOver()) break;
    await inject();
    await batch;
    const next = await generationOf(sim, keys);
    sim.expect(
      'an acknowledged batch remains',
      next === generation + 1 || (next === generation && !state.isAcknowledged),
    );
    outcomes.add(next - generation);
    generation = next;
    for (const node of sim.world.nodes) if (node.proc === undefined) node.start();
    await sim.untilHealthy();
    await sim.pass(500);
  }
  sim.expect('faults strike while a batch is applied', outcomes.has(1));
}

async function restartAll(sim: Director): Promise<void> {
  if (sim.world.parameters.mode === 'ecc') sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
  else for (const node of sim.world.nodes) node.crash();
  sim.startAll();
  await sim.untilHealthy();
}

/** Makes a disk fail for a while. The restart afterwards shows what has reached it. */
async function failDisk<Fault extends string>(
  sim: Director,
  disk: Record<NoInfer<Fault>, boolean>,
  fault: Fault,
): Promise<void> {
  disk[fault] = true;
  await sim.pass(400);
  disk[fault] = false;
  await sim.until('writes resume', async () => (await sim.exec(`incr ${B}other`)) !== undefined);
  await sim.untilHealthy();
  await restartAll(sim);
}

/** Sends a request as the Redis port does, whose clients have no deadline of their own. */
function askWithoutDeadline(node: SimNode, request: KvRequest, timeoutMs: number): Promise<string> {
  const { dataThread, plane } = processOf(node);
  return new Promise((resolve) => {
    const caller: Caller = {
      onReply: ({ type }) => resolve(type),
      onFailure: ({ code }) => resolve(code),
      hasDeadline: false,
    };
    dataThread.post(() => askOnce(plane, request, timeoutMs, caller));
  });
}

export const STAGED_SCENARIOS: Record<string, Scenario> = {
  'the primary crashes at every entry of a batch': [
    MANY_FAILOVERS,
    (sim) => injectAtEveryEntry(sim, [A], A, () => sim.failOver(A)),
  ],
  'home crashes at every entry of a batch': [
    MANY_FAILOVERS,
    (sim) => injectAtEveryEntry(sim, [A, B], A, () => sim.failOver(A)),
  ],
  'a participant crashes at every entry of a batch': [
    MANY_FAILOVERS,
    (sim) => injectAtEveryEntry(sim, [A, B], B, () => sim.failOver(B)),
  ],
  'the power fails at every entry of a batch': [
    { ...withJournals('always'), safetyMs: 120_000 },
    (sim) => injectAtEveryEntry(sim, [A, B], B, () => restartAll(sim)),
  ],
  'a disk fills up during a batch': [
    withJournals('always'),
    (sim) =>
      injectAtEveryEntry(sim, [A, B], B, () => failDisk(sim, sim.plane(sim.primary(B)).disk, 'isFull'), DISK_STRIDE),
  ],
  'a disk hangs during a batch': [
    withJournals('always'),
    (sim) =>
      injectAtEveryEntry(sim, [A, B], B, () => failDisk(sim, sim.plane(sim.primary(B)).disk, 'isHung'), DISK_STRIDE),
  ],
  "the leader's disk hangs during a batch": [
    FAULT_FREE_RAFT,
    (sim) => injectAtEveryEntry(sim, [A], A, () => failDisk(sim, sim.leader.disk, 'isHung'), DISK_STRIDE),
  ],
  'the commit of a batch is larger than the room that its pieces leave in the log': [
    {
      ...FAULT_FREE_RAFT,
      nodes: 1,
      flow: { ...FAULT_FREE_RAFT.flow, maxUncommittedBytes: 8_000, maxCommittedBytesPerReady: 100 },
    },
    async (sim) => {
      const value = 'x'.repeat(20_000);
      await sim.ask(sim.leader, setOf(A, value));
      sim.expect('the batch commits', (await sim.stage(`getex ${A} ex 9000`))?.[0] === value);
    },
  ],
  'the leader crashes at every entry of a batch': [
    FAULT_FREE_RAFT,
    (sim) => injectAtEveryEntry(sim, [A], A, () => sim.failOver(A)),
  ],
  'all nodes restart from snapshots at every entry of a batch': [
    SNAPSHOTTING_RAFT,
    (sim) => injectAtEveryEntry(sim, [A], A, () => restartAll(sim)),
  ],

  'a committed batch passes to a learner, and then through images': async (sim) => {
    await sim.exec(...[A, B].flatMap((key) => [...advance(key, 1), `expire ${key}hash1 9000`]));
    await sim.pass();
    const outcome = sim.hold(['commit', 'query']);
    await sim.stage(...advance(A, 2), ...advance(B, 2));
    const holder = await sim.failOver(B);
    holder.start();
    await sim.until('the holder is primary again', () => sim.primary(B) === holder);
    await sim.stopAll();
    sim.startAll();
    await sim.until('the partition serves', async () => (await sim.exec(`get ${B}other`)) !== undefined);
    const generation = generationOf(sim, [A, B]);
    await sim.pass();
    await outcome.release();
    sim.expect('I50: a batch keeps its locks', await generation, 2);
  },

  'home dies while one partition has all its pieces and another has none': async (sim) => {
    sim.hold(['stage'], { to: C });
    void sim.stage(`set ${A} 1`, `set ${B} 1`, `set ${C} 1`);
    await sim.pass();
    await sim.failOver(A);
    sim.expect('I52: an undecided batch is dropped', await sim.exec(`exists ${A} ${B} ${C}`), [0]);
  },

  'a step needs segments of a dead primary': async (sim) => {
    await sim.exec(`hset ${B} old 1`);
    await sim.fill(B);
    const outcome = sim.hold(['commit', 'query']);
    await sim.stage(`set ${A} 1`, `hset ${B} new 2`);
    await sim.failOver(B);
    await outcome.release();
    sim.expect('I53: a step is never refused', await sim.exec(`hmget ${B} old new`), [['1', '2']]);
  },

  'memory fills up before a batch is applied': [
    { ...faultFreeEcc(), memoryRules: [{ maxBytes: MIN_MEMORY_BYTES, policy: 'noeviction' }] },
    async (sim) => {
      const outcome = sim.hold(['commit', 'query']);
      await sim.stage(`set ${A} 1`, `set ${B} ${'x'.repeat(12_000)}`, ...padding(B, 20));
      let count = 0;
      await sim.until(
        'memory is full',
        async () => (await sim.ask(sim.primary(B), setOf(`${B}${count++}`, 'x'.repeat(2_000)))) instanceof DcacheError,
      );
      await outcome.release();
      sim.expect('I53: a step is never refused', await sim.exec(`strlen ${B}`, `get ${B}pad19`), [12_000, '1']);
      sim.expect('a full store still deletes', await sim.stage(`del ${B} ${B}0 ${B}1`), [3]);
      await sim.ask(sim.primary(B), { type: 'flush' });
    },
  ],

  'a key expires before the batch that extends it is staged': async (sim) => {
    await sim.exec(`set ${B} 1 px 100`);
    const stage = sim.hold(['stage'], { to: B });
    const batch = sim.stage(`set ${A} 1`, `expire ${B} 60`);
    await sim.pass(200);
    await stage.release();
    sim.expect('I54: an acknowledged TTL holds', (await batch)?.slice(1), await sim.exec(`exists ${B}`));
  },

  'requests outlast their deadlines behind a batch': async (sim) => {
    const stage = sim.hold(['stage'], { to: C });
    const batch = askWithoutDeadline(
      sim.primary(A),
      asStaged(programOf([A, B, C].map((key) => `set ${key} 1`))),
      60_000,
    );
    await sim.pass();
    const requests = [setOf(B, '2'), programOf([`incr ${C}other`, `incr ${B}`]), { type: 'count' } as const];
    const waiting = [B, C].flatMap((key) =>
      requests.map((request) => askWithoutDeadline(sim.primary(key), request, 1_500)),
    );
    sim.expect('other keys are served', await sim.exec(`incr ${B}free`, `incr ${A}free`), [1, 1]);
    sim.expect('a waiting transaction holds up no other', await sim.exec(`get ${C}other`, `incr ${A}free`), [null, 2]);
    await sim.pass(4_000);
    await stage.release();
    sim.expect(
      'I55: a request waits for a batch',
      await Promise.all(waiting),
      [...requests, ...requests].map(({ type }) => type),
    );
    sim.expect('I55: a batch keeps its locks', await batch, 'transaction');
  },

  'a write is in flight when a batch first uses its key': [
    FAULT_FREE_RAFT,
    async (sim) => {
      const scope = { database: 0, isCluster: false, declared: 1, prefixes: [] };
      const program = encodeProgram({
        text: fromLatin1(`return redis.call('INCR', '${B}')`),
        args: [],
        protocol: 2,
        scope,
      });
      const script = asStaged(requestFor([fromLatin1(A)], { program, readsOnly: false }));
      const increment = { type: 'increment', key: fromLatin1(B), delta: 1n } as const;
      const writes = times(100, (i) => sim.pass(i / 4).then(() => sim.ask(sim.leader, increment)));
      const replies = await Promise.all([sim.ask(sim.leader, script), ...writes]);
      const acknowledged = replies.filter((reply) => !(reply instanceof DcacheError)).length;
      sim.expect('I51: a batch erases no write', await sim.exec(`get ${B}`), [String(acknowledged)]);
      sim.expect('I55: no request fails', acknowledged, replies.length);
    },
  ],

  ...inBothModes({
    'clients read while a batch is applied': async (sim) => {
      const batch = sim.stage(`set ${B}first 1`, ...padding(B, 40), `set ${B}last 1`);
      const node = sim.follower;
      const exists = async (request: KvRequest): Promise<boolean> => {
        const reply = await sim.ask(node, request);
        return !(reply instanceof DcacheError) && repliesIn(reply)?.[0] === '1';
      };
      const get = (name: string): KvRequest => ({ type: 'get', key: fromLatin1(B + name) });
      const probe = async (): Promise<void> => {
        const count = sim.ask(node, { type: 'count' });
        if (await exists(get('first'))) {
          const last = await Promise.all(
            [get('last'), programOf([`get ${B}last`]), programOf([`getex ${B}last`])].map(exists),
          );
          sim.expect('I50: no request sees a part of a batch', last, [true, true, true]);
        }
        const reply = await count;
        sim.expect('I50: a count sees no part of a batch', 'keys' in reply && [0, 42].includes(reply.keys));
      };
      await Promise.all([batch, ...times(50, (i) => sim.pass(2 * i).then(probe))]);
    },

    'a key has just expired when a batch writes it': async (sim) => {
      for (let i = 0; i < 10; i++) {
        await sim.exec(`hset ${A}${i} old 1`, `pexpire ${A}${i} 20`);
        await sim.pass(22);
        await sim.stage(`hset ${A}${i} new 1`);
        sim.expect('I2: a batch sees no expired key', await sim.exec(`hkeys ${A}${i}`), [['new']]);
      }
    },

    'a dump meets batches that overlap': async (sim) => {
      const state = { isDone: false };
      const writers = times(4, async (i) => {
        while (!state.isDone) await sim.stage(...padding(`${A}${i}`, 30 + 7 * i));
      });
      await sim.pass();
      const scan = { type: 'scan', prefix: EMPTY_BYTES, cursor: EMPTY_BYTES, limit: 1, withValues: true } as const;
      sim.expect('I55: batches starve no scan', !((await sim.ask(sim.follower, scan)) instanceof DcacheError));
      state.isDone = true;
      await Promise.all(writers);
    },

    'a flush meets a batch': async (sim) => {
      const batch = sim.stage(...padding(A, 40));
      await untilStaged(sim, A);
      sim.expect('I50: a flush waits for a batch', await sim.ask(sim.primary(A), { type: 'flush' }), {
        type: 'flush',
        removed: 40,
      });
      await batch;
    },

    'keys keep expiring while a batch extends them': async (sim) => {
      const keys = times(300, (i) => `${B}${i}`);
      await sim.exec(...keys.map((key, i) => `set ${key} 1 px ${3_000 - 10 * i}`));
      const extended =
        (await sim.stage(`set ${A} 1`, ...keys.map((key) => `expire ${key} 60`)))?.filter((reply) => reply === 1)
          .length ?? 0;
      await sim.pass(3_000);
      sim.expect('I54: an acknowledged TTL holds', await sim.exec(`exists ${keys.join(' ')}`), [extended]);
      sim.expect('I54: expiry does not starve a batch', extended > 200);
    },

    'batches and small writers contend for the same keys': async (sim) => {
      const orders = [
        [A, B],
        [B, A],
        [C, B, A],
      ];
      const work = async (run: (...lines: string[]) => Promise<unknown>, keys: readonly string[]): Promise<void> => {
        for (let i = 0; i < 10; i++)
          sim.expect('I55: no request starves', (await run(...keys.map((key) => `incr ${key}`))) !== undefined);
      };
      await Promise.all(
        orders.flatMap((keys) => [
          work((...lines) => sim.stage(...lines), keys),
          work((...lines) => sim.exec(...lines), keys),
        ]),
      );
      sim.expect('I51: a batch erases no write', await sim.exec(`get ${A}`, `get ${B}`), ['60', '60']);
    },
  }),
};
