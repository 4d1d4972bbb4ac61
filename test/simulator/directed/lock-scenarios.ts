/** Forces the interleavings that locks, tokens and marks guard against (docs/internals/transactions.md). */
import { fromLatin1 } from '../../../src/base/bytes.js';
import type { WaitQueueOwner } from '../../../src/protocol/key-signals.js';
import { QueueNode } from '../queues/queue-node.js';
import { commandsRequest } from '../transaction-clients.js';
import { A, B, C, type Director, type Hold, processOf, type Scenario } from './director.js';

/** Starts a transaction that locks C, and asks for `key` only at the release. It is older than all that follow. */
async function startOlder(sim: Director, key: string): Promise<Hold> {
  const lock = sim.hold(['lock'], { from: C });
  void sim.write(C, key);
  await sim.pass();
  return lock;
}

/** A transaction has read and released B, which is overwritten. From then on, no read may return the old C. */
async function readAfterRelease(sim: Director, read: () => unknown): Promise<void> {
  const prepare = sim.hold(['prepare']);
  void sim.transact([B], [A, C]);
  await sim.pass();
  await sim.write(B);
  read();
  await sim.pass();
  await prepare.release();
}

/** A transaction reads B before an older one that takes its lock, and C after it. */
async function loseReadLock(sim: Director, isGrantedAgain: boolean): Promise<void> {
  const older = await startOlder(sim, B);
  const [lock, vote] = [sim.hold(['lock'], { from: A, to: B }), sim.hold(['validate'])];
  void sim.transact([B, C], [A]);
  await sim.pass();
  await lock.release();
  await older.release();
  if (isGrantedAgain) for (const duplicate of lock.requests) await sim.ask(sim.primary(B), duplicate);
  await vote.release();
}

/** A reader marks B before a transaction writes B and C, and marks C afterwards. */
async function writeBetweenMarks(sim: Director, isApplied: boolean): Promise<void> {
  sim.refuseOptimisticReads();
  await sim.write(B);
  const [mark, commit] = [sim.hold(['lock'], { to: C }), sim.hold(['commit'])];
  void sim.transact([A, B, C], []);
  await sim.pass();
  await sim.write(C, B);
  await sim.pass();
  for (const hold of isApplied ? [commit, mark] : [mark, commit]) await hold.release();
}

export const LOCK_SCENARIOS: Record<string, Scenario> = {
  'a read meets an unprepared lock': (sim) => readAfterRelease(sim, () => sim.transact([C], [])),

  'a near cache holds a key that gets locked': async (sim) => {
    const { history } = sim.world.transactions;
    const copy = sim.plane(sim.primary(C)).holdable(fromLatin1(C));
    let isRecalled = false;
    const leaseMs = copy?.holds.issueHold({ recall: () => void (isRecalled = true) }, copy.tag) ?? 0;
    sim.expect('the copy outlasts the scenario', leaseMs > 100);
    await readAfterRelease(sim, () => isRecalled || history.onDone(history.begin([C], []), [null]));
  },

  'a lock is lost before the vote': (sim) => loseReadLock(sim, false),
  'a late duplicate gets a lost lock again': (sim) => loseReadLock(sim, true),

  'home loses its lock before the decision': async (sim) => {
    const older = await startOlder(sim, A);
    const prepare = sim.hold(['prepare'], { to: B });
    void sim.transact([A], [A, B]);
    await sim.pass();
    await older.release();
    await prepare.release();
  },

  'an older transaction meets an intent': async (sim) => {
    const older = await startOlder(sim, B);
    const commit = sim.hold(['commit'], { from: A });
    await sim.write(A, B);
    await older.release();
    void sim.transact([B], []);
    await sim.pass();
    await commit.release();
  },

  'the coordinator dies with unprepared locks': async (sim) => {
    sim.hold(['prepare']);
    void sim.transact([], [A, B]);
    await sim.pass();
    await sim.failOver(A);
    sim.expect('I45: orphaned locks end', await sim.transact([B], []));
  },

  'two transactions lock in opposite orders': async (sim) => {
    const startMs = sim.world.time.nowMs;
    await Promise.all([sim.write(A, B), sim.write(B, A)]);
    sim.expect('I42: no transaction waits for a timeout', sim.world.time.nowMs - startMs < 100);
  },

  'an older waiter arrives after a younger one': async (sim) => {
    const commit = sim.hold(['commit']);
    await sim.write(A, B);
    const older = await startOlder(sim, B);
    const aborts = sim.hold(['abort']);
    void sim.write(A, B);
    await sim.pass();
    await older.release();
    await commit.release();
    sim.expect('I42: waiters take turns without an abort', aborts.requests.length, 0);
  },

  'a transaction is applied between two marks': (sim) => writeBetweenMarks(sim, true),
  'a transaction is half applied between two marks': (sim) => writeBetweenMarks(sim, false),

  'a marked key is created and deleted': async (sim) => {
    sim.refuseOptimisticReads();
    const [mark, vote] = [sim.hold(['lock'], { to: C }), sim.hold(['validate'], { to: B })];
    const read = sim.exec(`get ${A}`, `get ${B}`, `get ${C}`);
    await sim.pass();
    for (const key of [B, C]) await sim.exec(`set ${key} 1`);
    await mark.release();
    for (const key of [C, B]) await sim.exec(`del ${key}`);
    await vote.release();
    sim.expect('I46: a read returns a state that has existed', await read, [null, null, null]);
  },

  'a flush meets an intent': async (sim) => {
    const commit = sim.hold(['commit']);
    await sim.exec(`set ${A} 1`, `set ${B} 1`);
    void sim.ask(sim.primary(A), { type: 'flush' });
    await sim.pass();
    await commit.release();
    sim.expect('I41: a flush removes acknowledged writes', await sim.exec(`get ${B}`), [null]);
  },

  'the pop of a blocked client is aborted': async (sim) => {
    const node = new QueueNode(processOf(sim.primary(A)), () => queues);
    const queues: WaitQueueOwner = node.lines.open();
    const lock = sim.hold(['lock']);
    await sim.exec(`rpush ${A} job`);
    const pop = commandsRequest([A, B].map(fromLatin1), [['rpoplpush', A, B]], false);
    let hasFailed = false;
    node.waits.begin({
      keys: [fromLatin1(A)],
      kind: 'list',
      sinceMs: 0,
      take: async () => {
        const result = await node.proc.execute(pop, 100, false).catch(() => undefined);
        hasFailed ||= result === undefined;
        return result === undefined ? 'unsure' : { result };
      },
    });
    await sim.until('the pop times out', () => hasFailed);
    await lock.release();
    await sim.pass(1_000);
    sim.expect('I24: no element stays while a client waits', await sim.exec(`llen ${A}`, `llen ${B}`), [0, 1]);
  },
};
