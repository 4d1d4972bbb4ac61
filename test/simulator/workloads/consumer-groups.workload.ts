/**
 * Lets consumers of one group read, claim and acknowledge the entries of a stream while a producer adds them. Each entry
 * is delivered as new at most once, and stays pending until it is acknowledged. At the end, every entry has been
 * acknowledged, and the group's counts agree.
 */
import { type Decoded, decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { NO_REPLY, outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { textOf } from './values.js';
import type { Workload } from './workload.js';

const [STREAM, GROUP] = ['consumed stream', 'workers'];
const CONSUMERS = 3;

const listOf = (decoded: Decoded | undefined): readonly Decoded[] =>
  typeof decoded === 'object' ? (decoded ?? []) : [];

export const CONSUMER_GROUPS: Workload = {
  name: 'consumer groups',
  cannotBear: ['the Map store'],
  covers: [],
  start(run) {
    const { prng, world } = run;
    const wasDisturbed = world.disturbances.fromNow();
    const fail = (invariant: string, details: string): void => {
      if (!wasDisturbed(STREAM)) run.fail(invariant, details);
    };
    const length = prng.pick([0, 100, 1_000]);
    const [added, delivered, acknowledged] = [new Set<string>(), new Set<string>(), new Set<string>()];
    /** The entries for which an acknowledgement has been sent, whatever its outcome. */
    const handled = new Set<string>();
    let [count, hasGroup] = [0, false];

    /** Returns undefined if the command has failed. */
    const ask = async (client: SimRedisClient, ...words: readonly string[]): Promise<Decoded | undefined> => {
      const reply = await client.ask(...words);
      if (!reply.startsWith('-')) return decodeReply(reply);
      if (outcomeOf(reply) === 'done') fail('a valid command is executed', `${words[0]}: ${reply}`);
      return undefined;
    };
    /** @param settled The entries that had been acknowledged before these were requested. */
    const idsOf = (entries: Decoded | undefined, settled: ReadonlySet<string>): string[] =>
      listOf(entries).map((entry) => {
        const [id, , value] = scalarsOf(entry).map(String);
        if (settled.has(id ?? '')) fail('an acknowledged entry is not delivered again', `${id}`);
        // An entry that was deleted after it had been requested has no fields.
        if (value !== textOf(`${id}`, length) && !handled.has(id ?? '')) fail('an entry has its fields', `${id}`);
        return id ?? '';
      });
    const acknowledge = async (client: SimRedisClient, ids: readonly string[]): Promise<void> => {
      if (ids.length === 0) return;
      for (const id of ids) handled.add(id);
      if ((await ask(client, 'XACK', STREAM, GROUP, ...ids)) === undefined) return;
      for (const id of ids) acknowledged.add(id);
      world.reach.count('stream entries acknowledged');
      if (prng.chance(1, 2)) await ask(client, 'XDEL', STREAM, ...ids);
    };
    const readNew = async (
      client: SimRedisClient,
      name: string,
      ...options: string[]
    ): Promise<string[] | undefined> => {
      const reply = await ask(client, 'XREADGROUP', 'GROUP', GROUP, name, ...options, 'STREAMS', STREAM, '>');
      const ids = idsOf(listOf(listOf(reply)[0])[1], delivered);
      for (const id of ids) delivered.add(id);
      return reply === undefined ? undefined : ids;
    };
    const takePending = async (client: SimRedisClient, name: string, limit: string): Promise<string[]> => {
      const settled = new Set(acknowledged);
      const how = prng.below(3);
      if (how === 0)
        return idsOf(
          listOf(await ask(client, 'XAUTOCLAIM', STREAM, GROUP, name, '0', '0', 'COUNT', limit))[1],
          settled,
        );
      if (how === 1) {
        const own = await ask(client, 'XREADGROUP', 'GROUP', GROUP, name, 'COUNT', limit, 'STREAMS', STREAM, '0');
        return idsOf(listOf(listOf(own)[0])[1], settled);
      }
      const pending = listOf(await ask(client, 'XPENDING', STREAM, GROUP, 'IDLE', '0', '-', '+', limit));
      const ids = pending.map((entry) => String(scalarsOf(entry)[0]));
      return ids.length === 0 ? [] : idsOf(await ask(client, 'XCLAIM', STREAM, GROUP, name, '0', ...ids), settled);
    };
    /** Returns the number of pending entries, which the group and its consumers count separately. */
    const countPending = async (client: SimRedisClient): Promise<number | undefined> => {
      const reads = [
        ['XPENDING', STREAM, GROUP],
        ['XINFO', 'CONSUMERS', STREAM, GROUP],
        ['XINFO', 'GROUPS', STREAM],
        ['XINFO', 'STREAM', STREAM, 'FULL'],
      ];
      const reply = (await client.send([['MULTI'], ...reads, ['EXEC']])).at(-1) ?? NO_REPLY;
      const [summary, consumers, groups] = listOf(decodeReply(reply));
      if (![summary, consumers, groups].every(Array.isArray)) return undefined;
      const sumOf = (all: Decoded | undefined): number =>
        listOf(all).reduce<number>((sum, each) => sum + Number(listOf(each)[listOf(each).indexOf('pending') + 1]), 0);
      const counts = [Number(listOf(summary)[0]), sumOf(consumers), sumOf(groups)];
      if (new Set(counts).size > 1) fail('a group and its consumers count the same pending entries', counts.join());
      return counts[0];
    };

    const producer = run.redisClient();
    run.loop(async () => {
      if (!hasGroup) {
        hasGroup = /^(\+OK|-BUSYGROUP)/.test(await producer.ask('XGROUP', 'CREATE', STREAM, GROUP, '0', 'MKSTREAM'));
        return;
      }
      const ids = Array.from({ length: prng.pick([1, 1, 20]) }, () => `${++count}-1`);
      const replies = await producer.send(ids.map((id) => ['XADD', STREAM, id, 'field', textOf(id, length)]));
      for (const [i, id] of ids.entries()) if (replies[i]?.startsWith('$') === true) added.add(id);
    });
    const names = prng.pick([1, 40]);
    for (let i = 0; i < CONSUMERS; i++) {
      const client = run.redisClient();
      run.loop(async () => {
        if (!hasGroup) return;
        const [name, limit] = [`consumer ${i}.${prng.below(names)}`, `${prng.pick([1, 5, 30])}`];
        if (prng.chance(1, 10)) return countPending(client);
        const ids = prng.chance(1, 4)
          ? await takePending(client, name, limit)
          : await readNew(client, name, 'COUNT', limit, ...prng.pick([[], ['BLOCK', '100']]));
        return prng.chance(1, 2) ? acknowledge(client, ids ?? []) : undefined;
      });
    }
    return async () => {
      await run.until('entries stay pending', async () => {
        if (!hasGroup || wasDisturbed(STREAM)) return true;
        const ids = await readNew(producer, 'last', 'COUNT', '100');
        await acknowledge(producer, [...(ids ?? []), ...(await takePending(producer, 'last', '100'))]);
        return ids?.length === 0 && (await countPending(producer)) === 0;
      });
      for (const id of added) if (!handled.has(id)) fail('an entry is pending until it is acknowledged', id);
      await run.insist(producer, [['DEL', STREAM]]);
    };
  },
};
