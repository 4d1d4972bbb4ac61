/** Forces the interleavings that blind attempts (I158) and bulk sets (I157) must survive. */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { bulkSetOf } from '../../../src/protocol/bulk-sets.js';
import { decodeResolution, recordRequest } from '../../../src/protocol/completions.js';
import type { WriteId } from '../../../src/protocol/write-ids.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { Invalidation } from '../../../src/core/store/watch/invalidations.js';
import type { SimNode } from '../node.js';
import { repliesIn } from '../transaction-clients.js';
import { A, B, C, type Director, programOf, type Scenario, setOf } from './director.js';
import { during } from './reshape-steps.js';

const KEYS = [A, B, C];
const readAll = (sim: Director): Promise<unknown> => sim.exec(...KEYS.map((key) => `get ${key}`));
const msetOf = (value: unknown): string => `mset ${KEYS.map((key) => `${key} ${String(value)}`).join(' ')}`;
const DEL = `del ${KEYS.join(' ')}`;

async function run(sim: Director, node: SimNode, line: string): Promise<unknown> {
  const reply = await sim.ask(node, programOf([line]));
  return reply instanceof DcacheError ? reply.message : repliesIn(reply)?.[0];
}

/** A client of a healthy node repeats its steps, while the primary of a key crashes at several moments of them. */
function underCrashes(key: string, step: (sim: Director, node: SimNode, round: number) => Promise<void>): Scenario {
  return async (sim) => {
    let round = 0;
    for (const delayMs of [0.1, 0.5, 0.9, 1.3, 1.9, 2.7, 4.1, 5.3]) {
      const node = sim.primary(C);
      const struck = sim.pass(delayMs).then(() => sim.failOver(key));
      await during(sim, struck, () => step(sim, node, ++round), 200);
      for (const each of sim.world.nodes) if (each.proc === undefined) each.start();
      await sim.untilHealthy();
      await sim.pass(500);
    }
  };
}

async function setAndDelete(sim: Director, node: SimNode, round: number): Promise<void> {
  const read = (): Promise<unknown> => run(sim, node, `mget ${KEYS.join(' ')}`);
  sim.expect('I158: an MSET succeeds', await run(sim, node, msetOf(round)), 'OK');
  sim.expect('I158: an MSET is atomic', await read(), new Array(3).fill(`${round}`));
  sim.expect('I158 c: a DEL counts the keys that it has deleted', await run(sim, node, DEL), 3);
  sim.expect('I158: a DEL is atomic', await read(), [null, null, null]);
}

function versionIn(reply: KvReply | DcacheError): unknown {
  const first = reply instanceof DcacheError || reply.type !== 'transaction' ? reply : reply.replies?.[0];
  return first !== undefined && 'version' in first ? first.version : first;
}

export const BLIND_SCENARIOS: Record<string, Scenario> = {
  'an undisturbed MSET or DEL takes no round of locks': async (sim) => {
    const [slow, blind] = [sim.hold(['lock', 'prepare']), sim.hold(['replace'])];
    const done = sim.exec(`mset ${A} a ${B} b`);
    await sim.pass();
    await blind.release();
    await sim.exec(`hset ${C} field 1`);
    const replies = [await done, await sim.exec(`del ${A} ${A}none ${B} ${B} ${B}none ${C}`)];
    sim.expect('I158: only replace messages are sent', [replies, slow.requests.length], [[['OK'], [3]], 0]);
  },

  'a blind DEL meets a key that has just expired': async (sim) => {
    await sim.exec(`set ${B} 1 px 5`);
    await sim.pass(6);
    sim.expect('I158 a: an expired key is not counted', await sim.exec(DEL), [0]);
  },

  'a blind attempt meets the lock of a transaction that has read': async (sim) => {
    await sim.exec(`set ${B} 1`);
    const prepare = sim.hold(['prepare']);
    const incremented = sim.exec(`incr ${C}`, `incr ${B}`);
    await sim.pass();
    const replaced = sim.exec(`mset ${A} 10 ${B} 10`);
    await sim.pass();
    await prepare.release();
    sim.expect('I158 a: the MSET follows the transaction', [await incremented, await replaced], [[1, 2], ['OK']]);
    sim.expect('I158 a: no write is lost', await readAll(sim), ['10', '10', '1']);
  },

  'two blind attempts prepare in opposite orders': async (sim) => {
    const holds = [sim.hold(['replace'], { from: A, to: C }), sim.hold(['replace'], { from: C, to: B })];
    const startMs = sim.world.time.nowMs;
    const done = [sim.exec(msetOf(1)), sim.exec(`mset ${C}home 2 ${A}other 2 ${B} 2 ${C} 2`)];
    await sim.pass();
    for (const hold of holds) await hold.release();
    sim.expect('I158 d: both succeed', await Promise.all(done), [['OK'], ['OK']]);
    sim.expect('I42: no transaction waits for a timeout', sim.world.time.nowMs - startMs < 200);
    const [, b, c] = (await readAll(sim)) as string[];
    sim.expect('I158: the MSETs are serializable', b, c);
  },

  'a near cache holds a key that a blind attempt replaces': async (sim) => {
    const held = `${C}held`;
    const copy = sim.plane(sim.primary(C)).holdable(fromLatin1(held));
    const invalidation = new Invalidation();
    copy?.holds.issueHold({ recall: () => invalidation }, copy.tag);
    const done = sim.exec(`${msetOf(1)} ${held} 1 ${C}last 1`);
    sim.expect('I158 a: the vote waits for near caches', (await Promise.race([done, sim.pass()])) === undefined);
    invalidation.end();
    sim.expect('the MSET then succeeds', await done, ['OK']);
  },

  'the primary changes while a replace message is on its way': async (sim) => {
    await sim.moveLeadershipFrom(sim.primary(B));
    const late = sim.hold(['replace'], { to: B });
    const done = sim.exec(msetOf(1));
    await sim.pass();
    await sim.failOver(B);
    sim.expect('I158 b: a replace message is sent once', late.requests.length, 1);
    sim.expect('I158 d: the next attempt succeeds', await done, ['OK']);
    await sim.exec(`set ${B} 2`);
    for (const request of late.requests) await sim.ask(sim.primary(B), request);
    sim.expect('I158 b: a late message has no effect', await readAll(sim), ['1', '2', '1']);
  },

  'the decision of a blind DEL is in doubt': async (sim) => {
    await sim.exec(`mset ${A} 1 ${B} 1`);
    await sim.pass();
    const [node, blind] = [sim.primary(A), sim.hold(['replace'])];
    const done = run(sim, node, DEL);
    await sim.pass();
    // One parity holder gets the decision, and the coordinator cannot commit it.
    sim.stallReplication(A, [sim.parityHolder(1)]);
    await blind.release();
    await sim.moveLeadershipFrom(node);
    await sim.depose(A);
    node.proc?.controlThread.resume();
    sim.expect('I158 c: the issuer has kept the reply', await done, 2);
  },

  'the first key fails over under MSETs and DELs': underCrashes(A, setAndDelete),
  'another key fails over under MSETs and DELs': underCrashes(B, setAndDelete),

  'a bulk set meets a lock': async (sim) => {
    const prepare = sim.hold(['prepare']);
    const incremented = sim.exec(`incr ${A}`, `incr ${B}`);
    await sim.pass();
    const bulk = sim.ask(sim.primary(B), bulkSetOf([setOf(`${B}other`, '1'), setOf(B, '10')]));
    await sim.pass();
    await prepare.release();
    await Promise.all([incremented, bulk]);
    sim.expect('I41: a lock stops a bulk set', await readAll(sim), ['1', '10', null]);
  },

  'a bulk set has keys of two partitions': async (sim) => {
    const reply = await sim.ask(sim.primary(A), bulkSetOf([setOf(A, '1'), setOf(B, '1')]));
    sim.expect('I157 b: the primary owns all keys', reply instanceof DcacheError && reply.code, 'INVALID_ARGUMENT');
  },

  'a bulk set is resolved after a failover': async (sim) => {
    const writeId: WriteId = { stream: 1, sequence: 0, acknowledged: 0, action: 'execute' };
    const bulk = bulkSetOf([setOf(A, '1'), setOf(`${A}1`, '1')]);
    const version = versionIn(await sim.ask(sim.primary(A), { ...bulk, writeId }));
    await sim.failOver(A);
    const answer = await sim.ask(sim.primary(A), recordRequest('resolve', writeId, bulk.key));
    const resolution = answer instanceof DcacheError ? undefined : decodeResolution(answer);
    const recorded = resolution?.type === 'applied' ? versionIn(resolution.reply) : resolution;
    sim.expect('I157 a: a bulk set has a completion record', recorded, version);
  },

  'the primary fails over under bulk sets': underCrashes(A, async (sim, node, round) => {
    const keys = [A, `${A}1`, `${A}2`];
    const version = versionIn(await sim.ask(node, bulkSetOf(keys.map((key) => setOf(key, `${round}`)))));
    for (const key of keys) {
      const read = await sim.ask(node, { type: 'get', key: fromLatin1(key) });
      const found =
        read instanceof DcacheError || read.type !== 'get' ? read : [read.value && toLatin1(read.value), read.version];
      sim.expect('I157 a: a bulk set takes effect once, as a whole', found, [`${round}`, version]);
    }
  }),
};
