/**
 * Changes keys between the rounds of an optimistic read (I96) or a gathered one (I220), and fails a home that has no key
 * of its program.
 */
import { decodeMessage } from '../../../src/actors/ecc/transactions/messages.js';
import { toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import { isMessage, isScripted } from '../../../src/protocol/programs.js';
import { decodeReply } from '../../support/redis-replies.js';
import { SimRedisClient } from '../redis/redis-client.js';
import { repliesIn } from '../transaction-clients.js';
import { faultFreeEcc } from './calm-parameters.js';
import { A, B, C, type Director, programOf, type Scenario, setOf } from './director.js';

const readAll = (sim: Director): Promise<unknown> => sim.exec(`get ${A}`, `get ${B}`, `get ${C}`);

/** B is read before a transaction writes B and C, and C afterwards. */
async function writeBetweenReads(sim: Director, isApplied: boolean): Promise<void> {
  await sim.write(B);
  const [read, commit] = [sim.hold(['read'], { to: C }), sim.hold(['commit'])];
  void sim.transact([A, B, C], []);
  await sim.pass();
  await sim.write(C, B);
  await sim.pass();
  for (const hold of isApplied ? [commit, read] : [read, commit]) await hold.release();
}

/** C never exists without B. B is missing whenever the reader looks, and C is not. */
async function createAndDelete(sim: Director, beforeConfirm: () => Promise<unknown>): Promise<void> {
  const [read, confirm] = [sim.hold(['read'], { to: C }), sim.hold(['confirm'], { to: B })];
  const values = readAll(sim);
  await sim.pass();
  for (const key of [B, C]) await sim.exec(`set ${key} 1`);
  await read.release();
  for (const key of [C, B]) await sim.exec(`del ${key}`);
  await beforeConfirm();
  await confirm.release();
  sim.expect('I96: a read returns a state that has existed', await values, [null, null, null]);
}

/** An MGET has fetched A and B, and fetches C only after `meanwhile`. Every value is too large for its description. */
function whileGathering(meanwhile: (sim: Director) => Promise<unknown>, expected: string, oneStepKeys = 3): Scenario {
  const thresholds = { optimisticValueBytes: 1, includedValueBytes: 1, oneStepKeys };
  const steps = async (sim: Director): Promise<void> => {
    const { world } = sim;
    const client = new SimRedisClient(world, new Prng(1), { host: 'reader', timeoutMs: 60_000, node: sim.primary(A) });
    await sim.exec(`mset ${A} old ${B} old ${C} old`);
    await sim.pass();
    let resume: (() => void) | undefined;
    let prefetchingLocks = 0;
    world.holdRequest = async (_, request) => {
      const isRemote = isScripted(request) && isMessage(request) && toLatin1(request.key) !== A;
      const message = isRemote ? decodeMessage(request.script.program) : undefined;
      if (resume === undefined && message?.type === 'lock' && message.isBlind !== true) prefetchingLocks++;
      if (resume === undefined && request.type === 'get' && toLatin1(request.key) === C)
        await new Promise<void>((resolve) => (resume = resolve));
    };
    const reply = client.ask('MGET', A, B, C);
    await sim.until('the values are fetched', () => resume !== undefined);
    await sim.pass();
    sim.expect('I220 a: no lock brings the values along', prefetchingLocks, 0);
    await meanwhile(sim);
    resume?.();
    sim.expect('I220: a gathered read is atomic', decodeReply(await reply), [expected, expected, expected]);
    client.close();
  };
  return [{ ...faultFreeEcc(), thresholds }, steps];
}

const replaceAll = (sim: Director): Promise<unknown> => sim.exec(`mset ${A} new ${B} new ${C} new`);

export const OPTIMISTIC_SCENARIOS: Record<string, Scenario> = {
  'an undisturbed read takes two messages per other node': async (sim) => {
    await sim.exec(`mset ${A} a ${B} b`);
    await sim.pass();
    const [reads, locks] = [sim.hold(['read', 'confirm']), sim.hold(['lock'])];
    const values = readAll(sim);
    await sim.pass();
    await reads.release();
    sim.expect(
      'I96: the read takes no marks',
      [await values, reads.requests.length, locks.requests.length],
      [['a', 'b', null], 4, 0],
    );
  },

  'a transaction is applied between two optimistic reads': (sim) => writeBetweenReads(sim, true),
  'a transaction is half applied between two optimistic reads': (sim) => writeBetweenReads(sim, false),
  'a key is created and deleted during an optimistic read': (sim) => createAndDelete(sim, () => sim.pass()),
  'a new primary confirms an optimistic read': (sim) => createAndDelete(sim, () => sim.failOver(B)),

  'the pivot changes while other nodes are read': async (sim) => {
    const read = sim.hold(['read']);
    void sim.transact([A, B, C], []);
    await sim.pass();
    for (const key of [A, B]) await sim.write(key);
    await read.release();
  },

  'a key expires during an optimistic read': async (sim) => {
    await sim.exec(`set ${B} 1 px 20`);
    const read = sim.hold(['read'], { to: C });
    const values = readAll(sim);
    await sim.pass(21);
    await sim.exec(`set ${A} 1`);
    await read.release();
    sim.expect('I96: a read returns a state that has existed', await values, ['1', null, null]);
  },

  'a deposed primary is asked for an optimistic read': async (sim) => {
    const deposed = await sim.depose(A);
    await sim.write(A);
    await sim.transact([A, B], [], deposed);
  },

  'a transaction is applied while values are gathered': whileGathering(replaceAll, 'new'),
  'a transaction follows the staged description of values': whileGathering(replaceAll, 'new', 2),
  'a primary fails while values are gathered': whileGathering((sim) => sim.failOver(C), 'old'),

  'the first key fails over while another node coordinates': async (sim) => {
    const prepare = sim.hold(['prepare']);
    const done = sim.ask(sim.parityHolder(1), programOf([A, B, C].map((key) => `incr ${key}`)));
    await sim.pass();
    // The resolution of this write fences the transaction's ID.
    sim.stallReplication(A);
    void sim.ask(sim.parityHolder(1), setOf(`${A}other`, '1'));
    await sim.pass();
    await sim.failOver(A);
    await prepare.release();
    const reply = await done;
    sim.expect(
      'I83: the write takes effect once',
      reply instanceof DcacheError ? reply.code : repliesIn(reply),
      [1, 1, 1],
    );
    sim.expect('I43: the write is atomic', await readAll(sim), ['1', '1', '1']);
  },
};
