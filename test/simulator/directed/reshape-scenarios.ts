/** Forces requests of all kinds between the steps of a reshape (docs/internals/reshaping.md). */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { ALWAYS } from '../../../src/protocol/requests.js';
import { countByDictionary } from '../compressed-records.js';
import type { Parameters } from '../scenario/parameters.js';
import type { WorkloadParameters } from '../scenario/workload-parameters.js';
import { backUp } from './backup-scenarios.js';
import { type Director, type Hold, processOf, type Scenario, setOf, type Steps } from './director.js';
import {
  answerTo,
  begin,
  count,
  during,
  expectContents,
  expectEntries,
  expectShape,
  FIRST,
  isAtStage,
  isSwitchProposed,
  LAST,
  load,
  MIDDLE,
  MOVES,
  NARROW,
  narrowCluster,
  narrowWithJournals,
  phaseOf,
  reshape,
  scan,
  STAYS,
  switchesOf,
  TAGS,
  untilReshaped,
  untilSwitched,
  WIDE,
} from './reshape-steps.js';

/** Adds clients whose histories are checked. */
function withClients(changes: Partial<WorkloadParameters>): Parameters {
  const parameters = narrowCluster();
  const workload = { ...parameters.workload, clients: 2, keys: 20, preloads: true, maxThinkMs: 20, timeoutMs: 3_000 };
  return { ...parameters, workload: { ...workload, maxValueBytes: 2_000, readPercent: 40, ...changes } };
}

/** Begins a reshape, and keeps it from copying anything after the first switch. */
async function stopAfterSwitch(sim: Director): Promise<Hold> {
  void begin(sim);
  await sim.when('slots are switched', () => switchesOf(sim.ecc) > 0);
  const imports = sim.hold(['import']);
  await untilSwitched(sim);
  await sim.until('the next migration begins', () => imports.requests.length > 0);
  return imports;
}

async function expectCount(sim: Director, keys: number): Promise<void> {
  sim.expect('I75: a count is exact', (await answerTo(sim, { type: 'count' }))?.keys, keys);
}

const textOf = (seed: number, copies: number): string =>
  `"id":${seed},"name":"somebody","roles":["reader"];`.repeat(copies);

const WITHOUT_CLIENTS: Record<string, Steps> = {
  'partitions are merged and split': async (sim) => {
    const values = await load(sim);
    for (const groups of [1, 6]) {
      await reshape(sim, NARROW, groups);
      await expectContents(sim, values);
      await expectCount(sim, Object.keys(values).length);
    }
  },

  'a target accepts no batch': async (sim) => {
    const values = await load(sim);
    const imports = sim.hold(['import']);
    await begin(sim);
    await sim.pass(29_000);
    sim.expect('a source repeats its batch', count(sim, 'migrations aborted'), 0);
    await sim.until('the migration starts again', () => count(sim, 'migrations aborted') > 0);
    await imports.release();
    await untilReshaped(sim);
    await expectContents(sim, values);
  },

  'a reshape is cancelled after a switch': async (sim) => {
    const values = await load(sim);
    const imports = await stopAfterSwitch(sim);
    await sim.ecc.reshapes.cancel();
    await imports.release();
    await during(sim, untilReshaped(sim), () => sim.write(...TAGS), 10);
    expectShape(sim, NARROW, 5);
    await expectContents(sim, values);
  },

  'a cancellation is cancelled behind a fence': async (sim) => {
    const values = await load(sim);
    const imports = await stopAfterSwitch(sim);
    await sim.ecc.reshapes.cancel();
    void imports.release();
    await sim.when('the way back has a second fence', () => switchesOf(sim.ecc) === 2 && phaseOf(sim) === 'fenced');
    const rest = sim.hold(['import']);
    await sim.ecc.reshapes.cancel();
    await rest.release();
    await during(sim, untilReshaped(sim), () => sim.write(...TAGS), 10);
    expectShape(sim, WIDE, 3);
    await expectContents(sim, values);
  },

  'keys change behind the traversal': async (sim) => {
    const values = await load(sim);
    const keys = Object.keys(values);
    let writes = 0;
    await during(sim, reshape(sim), async () => {
      const key = keys[writes++ % keys.length] ?? '';
      await answerTo(sim, setOf(key, (values[key] = `${writes}`)));
    });
    await expectContents(sim, values);
  },

  'a large value is replaced faster than it is copied': async (sim) => {
    const values = await load(sim);
    const key = `data${MOVES}`;
    let writes = 0;
    const replace = (): Promise<unknown> => answerTo(sim, setOf(key, (values[key] = `${writes++}`.padEnd(60_000))));
    await replace();
    const reshaped = reshape(sim);
    while (switchesOf(sim.ecc) < 1 && writes < 600) await replace();
    sim.expect('I72: writes do not outpace the copy', [switchesOf(sim.ecc), count(sim, 'fences lifted')], [1, 0]);
    await reshaped;
    await expectContents(sim, values);
  },

  'a key is written before and after its switch': async (sim) => {
    const write = async (): Promise<number> => (await answerTo(sim, setOf(MOVES, '')))?.version ?? 0;
    let version = 0;
    for (let i = 0; i < 20; i++) version = await write();
    await reshape(sim, WIDE, 1);
    sim.expect('I72: versions increase', (await write()) > version);
  },

  'a fence is lifted': async (sim) => {
    const values = await load(sim);
    void begin(sim);
    await sim.when('a fence begins', () => phaseOf(sim) === 'fenced');
    const imports = sim.hold(['import']);
    await sim.until('another source is fenced', () => isAtStage(sim, 'fenced'));
    await answerTo(sim, setOf(`data${MOVES}`, (values[`data${MOVES}`] = 'new')));
    sim.expect('I71: the switch waits for all sources', [switchesOf(sim.ecc), count(sim, 'fences lifted')], [0, 1]);
    await imports.release();
    await untilReshaped(sim);
    await expectContents(sim, values);
    await expectCount(sim, Object.keys(values).length);
  },

  'a fenced source does not learn of the switch': async (sim) => {
    await sim.write(MIDDLE);
    const source = sim.primary(MIDDLE);
    await sim.moveLeadershipFrom(source);
    void begin(sim, NARROW, 1);
    const { controlThread } = processOf(source);
    await sim.when(
      'the switch is proposed',
      () => isSwitchProposed(sim),
      () => controlThread.pause(),
    );
    await sim.pass();
    await sim.write(MIDDLE);
    const read = sim.transact([MIDDLE], [], source);
    await sim.pass();
    controlThread.resume();
    sim.expect('I71: a waiting request is routed again', await read);
    await untilReshaped(sim);
  },

  'a fence meets an intent': async (sim) => {
    const outcome = sim.hold(['commit', 'query']);
    await sim.write(LAST, MOVES);
    await begin(sim);
    await sim.until('I74: an intent delays the switch', () => count(sim, 'fences lifted') > 0);
    await outcome.release();
    await untilReshaped(sim);
  },

  'the home of a commit record moves': async (sim) => {
    const outcome = sim.hold(['commit', 'query']);
    await sim.write(MOVES, LAST);
    void begin(sim);
    await untilSwitched(sim);
    await outcome.release();
    await untilReshaped(sim);
  },

  'a coordinator has divided its keys before a switch': async (sim) => {
    await sim.write(MOVES, STAYS);
    const locks = sim.hold(['lock'], { from: LAST });
    const write = sim.write(LAST, MOVES, STAYS);
    const imports = await stopAfterSwitch(sim);
    await locks.release();
    await write;
    await imports.release();
    await untilReshaped(sim);
  },

  'staged batches follow each other during a reshape': async (sim) => {
    const keys = TAGS.flatMap((tag) => [`${tag}0`, `${tag}1`]);
    let batches = 0;
    const increment = async (): Promise<void> => {
      batches++;
      const replies = await sim.stage(...keys.map((key) => `incr ${key}`));
      sim.expect(
        'I74: a batch is applied once',
        replies,
        keys.map(() => batches),
      );
    };
    await during(sim, reshape(sim), increment, 0);
  },

  'a scan spans several switches': async (sim) => {
    const values = await load(sim, 80);
    let pages = 0;
    const entries = await scan(sim, 3, async () => {
      if (++pages === 1) await reshape(sim, WIDE, 3);
      else if (pages === 8) await reshape(sim, NARROW, 1);
      else if (pages === 16) await begin(sim, WIDE, 2);
      else await sim.pass(10);
    });
    expectEntries(sim, entries, values);
    await untilReshaped(sim);
  },

  'scans and counts run during a reshape': async (sim) => {
    const values = await load(sim);
    const steps = reshape(sim);
    await Promise.all([
      during(sim, steps, () => expectContents(sim, values)),
      during(sim, steps, () => expectCount(sim, Object.keys(values).length)),
    ]);
  },

  'a flush arrives during a copy': async (sim) => {
    await load(sim);
    const imports = sim.hold(['import']);
    await begin(sim);
    await sim.until('the copy begins', () => imports.requests.length > 0);
    await sim.pass();
    await answerTo(sim, { type: 'flush' });
    await imports.release();
    await untilReshaped(sim);
    sim.expect('I72: a flush aborts the migration', count(sim, 'migrations aborted'), 1);
    await expectCount(sim, 0);
  },

  'a flush arrives behind a fence': async (sim) => {
    const values = await load(sim);
    void begin(sim);
    await sim.when('the switch is proposed', () => isSwitchProposed(sim));
    const reply = await answerTo(sim, { type: 'flush' });
    sim.expect('I76: a flush covers every slot', reply?.removed, Object.keys(values).length);
    await untilReshaped(sim);
    await expectContents(sim, {});
  },

  'backups are taken during a reshape': async (sim) => {
    const values = await load(sim);
    const expectBackup = async (): Promise<void> =>
      expectEntries(sim, Object.entries((await backUp(sim)).values), values);
    const imports = await stopAfterSwitch(sim);
    // Its former partition must not bring it back.
    await answerTo(sim, { type: 'delete', key: fromLatin1(`data${MOVES}`), condition: ALWAYS });
    Reflect.deleteProperty(values, `data${MOVES}`);
    await expectBackup();
    await imports.release();
    await sim.when('a fence begins', () => phaseOf(sim) === 'fenced');
    await expectBackup();
    await untilReshaped(sim);
  },
};

export const RESHAPE_SCENARIOS: Record<string, Scenario> = {
  ...Object.fromEntries(
    Object.entries(WITHOUT_CLIENTS).map(([name, steps]) => [name, [narrowCluster(), steps] as const]),
  ),

  'a cluster is reshaped and back under load': [
    withClients({
      names: ['history', 'hashes', 'databases', 'expiring keys', 'computed values', 'transactions'],
      transactionClients: 2,
    }),
    async (sim) => {
      await reshape(sim);
      await reshape(sim, NARROW, 2);
    },
  ],

  'near caches and blocked clients span a reshape': [
    withClients({
      clients: 1,
      keys: 6,
      maxValueBytes: 20,
      names: ['history', 'near caches', 'queue'],
      nearReaders: 1,
      queueWorkers: 3,
    }),
    (sim) => reshape(sim),
  ],

  'a slow journal delays a switch': [
    narrowWithJournals('everysec'),
    async (sim) => {
      await load(sim);
      void begin(sim);
      const { disk } = sim.plane(sim.node(sim.world.nodes.at(-1)?.host));
      await sim.when(
        'a fence begins',
        () => phaseOf(sim) === 'fenced',
        () => void (disk.hangsFlushes = true),
      );
      await sim.pass(100);
      sim.expect('I73: the switch waits for the journals of the target', switchesOf(sim.ecc), 0);
      disk.hangsFlushes = false;
      await untilReshaped(sim);
    },
  ],

  'large and compressed values with TTLs are moved': [
    { ...narrowCluster(), compresses: true },
    async (sim) => {
      const [hash, list, paged] = [`${MOVES}hash`, `${FIRST}list`, `${STAYS}paged`];
      let text = textOf(0, 900);
      await sim.exec(...Array.from({ length: 40 }, (_, i) => `hset ${hash}0 f${i} ${textOf(i, 4)}`));
      await sim.exec(...Array.from({ length: 40 }, (_, i) => `rpush ${list} ${textOf(i, 4)}`));
      await answerTo(sim, { ...setOf(paged, text), lifetime: { type: 'ttl', ttlMs: 1e6 } });
      await sim.exec(`rename ${hash}0 ${hash}`, `pexpire ${hash} 1000000`, `hpexpire ${hash} 500000 fields 1 f1`);
      const isCompressed = (): boolean =>
        sim.plane(sim.primary(paged)).stores.some(({ partition }) => countByDictionary(partition).size > 0);
      await sim.until('records are compressed', isCompressed, 50);
      const read = (): Promise<unknown> =>
        sim.exec(
          `pexpiretime ${hash}`,
          `pexpiretime ${paged}`,
          `hpexpiretime ${hash} fields 1 f1`,
          `hvals ${hash}`,
          `lrange ${list} 0 -1`,
        );
      const before = await read();
      await during(
        sim,
        reshape(sim),
        () => {
          text += 'more';
          return sim.exec(`append ${paged} more`, `rpush ${list} x`, `rpop ${list}`);
        },
        10,
      );
      sim.expect('I72: collections and expiry times are kept', await read(), before);
      const value = (await answerTo(sim, { type: 'get', key: fromLatin1(paged) }))?.value;
      sim.expect('I72: a large string is kept', value && toLatin1(value) === text);
    },
  ],

  'a reshape is cancelled after the loss of a node': [
    narrowCluster({ replaceAfterMs: 500 }),
    async (sim) => {
      const values = await load(sim, 400);
      const imports = await stopAfterSwitch(sim);
      sim.primary(FIRST).crash();
      await sim.until('the migration is aborted', () => phaseOf(sim) === undefined);
      await imports.release();
      await sim.ecc.reshapes.cancel();
      const aborted = count(sim, 'migrations aborted');
      await during(sim, untilReshaped(sim), () => sim.ask(sim.leader, setOf(`hot${FIRST}`, 'x'.repeat(700))), 10);
      sim.expect('I73: an acting primary completes its copy', count(sim, 'migrations aborted'), aborted);
      expectShape(sim, NARROW, 5);
      sim.expect(
        'I73: the redundancy is restored',
        sim.ecc.map.groups.every(({ inSync }) => inSync.length === 3),
      );
      await expectContents(sim, values);
      sim.startAll();
    },
  ],
};
