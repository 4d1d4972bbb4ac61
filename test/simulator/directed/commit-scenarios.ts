/** Forces a failure at each step of the two-phase commit (docs/internals/transactions.md). */
import { QUERY_AFTER_MS } from '../../../src/actors/ecc/transactions/resolver.js';
import { DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import { faultFreeEcc, ECC, withJournals } from './calm-parameters.js';
import { A, B, C, type Director, type Hold, type Scenario, setOf } from './director.js';

/** Within this time, a participant has asked home about an idle grant. */
const QUERIED_MS = 3 * QUERY_AFTER_MS;
const MIN_MEMORY_BYTES = minMemoryLimitBytes({ ...ECC.code, layout: ECC.layout });

const holdOutcome = (sim: Director): Hold => sim.hold(['commit', 'query']);

/** The decision reaches only the replica that becomes primary second. In between, B is written and A is read. */
async function skipOnePrimary(sim: Director, reads: readonly string[], writes: readonly string[]): Promise<void> {
  const successor = sim.parityHolder(0);
  const vote = sim.hold(['validate', 'prepare']);
  void sim.transact(reads, writes);
  await sim.pass();
  sim.stallReplication(A, [successor]);
  await vote.release();
  await sim.failOver(A);
  sim.expect('the replica without the decision takes over', sim.primary(A).host, successor.host);
  await sim.write(B);
  const before = await sim.exec(`get ${A}`);
  await sim.failOver(A);
  sim.expect('I44: no decision appears after its locks have ended', await sim.exec(`get ${A}`), before);
}

/** The key's primary logs its part of a transaction, and dies before any replica has it. */
async function loseEntry(sim: Director, key: string): Promise<void> {
  sim.stallReplication(key);
  void sim.transact([], [A, B]);
  await sim.pass(QUERIED_MS);
  await sim.failOver(key);
}

/** B is read after a fault that occurs while an acknowledged transaction is still an intent there. */
async function readIntentAfter(sim: Director, fault: () => Promise<unknown>): Promise<void> {
  const outcome = holdOutcome(sim);
  await sim.write(A, B);
  await fault();
  await sim.until('the partition serves', async () => (await sim.exec(`get ${B}other`)) !== undefined);
  void sim.transact([B], []);
  await sim.pass();
  await outcome.release();
}

export const COMMIT_SCENARIOS: Record<string, Scenario> = {
  'a decision skips one primary after its read locks have ended': (sim) => skipOnePrimary(sim, [B], [A]),
  'a decision skips the primary that answers a query': (sim) => skipOnePrimary(sim, [], [A, B]),
  'an uncommitted intent is lost': (sim) => loseEntry(sim, B),
  'an uncommitted decision is lost': (sim) => loseEntry(sim, A),

  'an uncommitted write is read and then lost': async (sim) => {
    sim.stallReplication(B);
    void sim.transact([], [B]);
    await sim.pass();
    void sim.transact([A, B], []);
    void sim.transact([B], []);
    await sim.pass();
    await sim.failOver(B);
  },

  'deposed primaries are asked for read-only votes': async (sim) => {
    const [coordinator] = await Promise.all([sim.depose(A), sim.depose(B)]);
    await sim.write(B);
    void sim.transact([A, B], [], coordinator);
    await sim.pass();
  },

  'a decision commits after its timeout': async (sim) => {
    sim.stallReplication(A);
    void sim.transact([], [A, B]);
    await sim.pass(LIMITS.defaultRequestTimeoutMs + 500);
  },

  'a commit is repeated before its apply is lost': async (sim) => {
    const commit = sim.hold(['commit']);
    await sim.write(A, B);
    sim.stallReplication(B);
    await sim.pass(QUERIED_MS);
    await commit.release();
    await sim.pass(QUERIED_MS);
    await sim.failOver(B);
  },

  'home fails over after the decision': async (sim) => {
    await readIntentAfter(sim, () => sim.failOver(A));
    const { proc } = sim.plane(sim.primary(A));
    await sim.until('I45: the commit record is dropped', () => proc.state(0, 0)?.notes.all.size === 0);
  },

  'a query overtakes the decision': async (sim) => {
    // Home fetches this value in a second round, so its own grant is still fresh when that of B is idle.
    await sim.exec(`set ${A} ${'x'.repeat(2_000)}`);
    const [lock, prepare] = [sim.hold(['lock'], { to: C }), sim.hold(['prepare'], { to: C })];
    const query = sim.hold(['query']);
    void sim.transact([A], [A, B, C]);
    await sim.pass(QUERY_AFTER_MS - 20);
    await lock.release();
    // Requests keep the node from merging its ticks.
    await sim.until('B queries the home partition', () =>
      sim.exec(`get ${B}other`).then(() => query.requests.length > 0),
    );
    await query.release();
    await prepare.release();
  },

  'home dies undecided after a query': async (sim) => {
    sim.hold(['prepare'], { to: C });
    void sim.transact([], [A, B, C]);
    await sim.pass(QUERIED_MS);
    await sim.failOver(A);
    sim.expect('I45: an orphaned intent ends', await sim.transact([B], []));
  },

  'a participant fails over after its vote': (sim) => readIntentAfter(sim, () => sim.failOver(B)),

  'a learner takes over an intent': (sim) =>
    readIntentAfter(sim, async () => {
      const holder = await sim.failOver(B);
      holder.start();
      await sim.until('the holder is primary again', () => sim.primary(B) === holder);
    }),

  'all nodes restart with an intent': (sim) => readIntentAfter(sim, () => sim.stopAll().then(() => sim.startAll())),

  'the clock of home is an hour ahead': async (sim) => {
    await sim.exec(`set ${B} 1 ex 60`);
    sim.primary(A).clock.jump(3_600_000);
    const replies = await sim.exec(`get ${A}`, `get ${B}`, `ttl ${B}`, `set ${C} 1 ex 60`);
    sim.expect("I43: the owner's clock decides expiry", replies, [null, '1', 60, 'OK']);
    sim.expect('I43: a TTL keeps its length', await sim.exec(`ttl ${C}`), [60]);
  },

  'the old TTL of a collection ends before the apply': async (sim) => {
    await sim.exec(`rpush ${B} job`, `pexpire ${B} 100`);
    const outcome = holdOutcome(sim);
    await sim.exec(`set ${A} 1`, `expire ${B} 60`);
    await sim.pass(200);
    await outcome.release();
    sim.expect('I43: an acknowledged TTL holds', await sim.exec(`llen ${B}`), [1]);
  },

  'an apply needs a segment of a dead primary': async (sim) => {
    await sim.exec(`hset ${B} old 1`);
    await sim.fill(B);
    const outcome = holdOutcome(sim);
    await sim.exec(`set ${A} 1`, `hset ${B} new 2`);
    await sim.failOver(B);
    await outcome.release();
    sim.expect('I43: an apply is never refused', await sim.exec(`hmget ${B} old new`), [['1', '2']]);
  },

  'memory fills up and the epoch changes before the apply': [
    { ...faultFreeEcc(), memoryRules: [{ maxBytes: MIN_MEMORY_BYTES, policy: 'noeviction' }] },
    async (sim) => {
      const value = 'x'.repeat(12_000);
      const outcome = holdOutcome(sim);
      await sim.exec(`set ${A} 1`, `set ${B} ${value}`);
      let count = 0;
      const isRefused = async (): Promise<boolean> =>
        (await sim.ask(sim.primary(B), setOf(`${B}${count++}`, value.slice(0, 2_000)))) instanceof DcacheError;
      await sim.until('memory is full', isRefused);
      await sim.depose(C);
      await sim.until('memory is full', isRefused);
      await outcome.release();
      sim.expect('I43: an apply is never refused', await sim.exec(`strlen ${B}`), [value.length]);
      await sim.ask(sim.primary(B), { type: 'flush' });
    },
  ],

  'a power loss undoes an apply': [
    withJournals('everysec'),
    async (sim) => {
      const outcome = holdOutcome(sim);
      await sim.exec(`set ${A} 1`, `set ${B} 1`);
      await sim.pass(500);
      sim.plane(sim.primary(B)).disk.hangsFlushes = true;
      // The write in flight may survive the power loss, so it must not be the apply.
      await sim.exec(`set ${B}other 1`);
      await sim.pass(200);
      await outcome.release();
      await sim.pass(QUERIED_MS);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
      sim.startAll();
      await sim.untilHealthy();
      sim.expect('the apply is undone', sim.ecc.powerCuts.entriesUndone > 0);
      sim.expect('I45: an undone apply is repeated', await sim.exec(`get ${A}`, `get ${B}`), ['1', '1']);
    },
  ],
};
