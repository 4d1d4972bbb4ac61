/**
 * Lets several clients set, delete and read a group of keys in different partitions, always all of them with one command
 * (I158). The group must behave like one key: a read finds its keys equal, and the history is linearizable.
 */
import { checkLinearizability } from '../../checker/check.js';
import { type KvInput, kvModel, type KvResult } from '../../checker/kv-model.js';
import { HistoryRecorder } from '../../checker/recorder.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { textOf } from './values.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const MAX_CHECKER_STEPS = 100_000;

export const MULTI_KEY: Workload = {
  name: 'multi-key commands',
  weight: 1.5,
  cannotBear: ['the Map store'],
  covers: [],
  start(run) {
    const { prng, world, fail } = run;
    const { time } = world;
    const wasDisturbed = world.disturbances.fromNow();
    const history = new HistoryRecorder<KvInput, KvResult>();
    const groups = Array.from({ length: prng.pick([1, 3, 8]) }, (_, group) =>
      Array.from({ length: prng.between(2, 5) }, (_key, i) => `multi${group}:${prng.below(1_000)}.${i}`),
    );
    let writes = 0;

    const perform = async (client: SimRedisClient, keys: readonly string[], input: KvInput): Promise<boolean> => {
      const name = keys[0]?.split(':')[0] ?? '';
      const call = history.invoke('client', { key: name, input }, time.nowMs);
      const order = keys.toSorted(() => prng.between(-1, 1));
      const reply = await client.ask(...commandOf(order, input));
      const outcome = outcomeOf(reply);
      const result = outcome === 'done' ? resultOf(keys, input, reply) : undefined;
      if (result !== undefined) call.done(result, time.nowMs);
      else call[outcome === 'not-done' ? 'notDone' : 'unknown'](time.nowMs);
      if (outcome === 'done' && result === undefined && !wasDisturbed(`${name}:`))
        fail(
          'a command on several keys is atomic',
          `${input.type} of ${name}: ${JSON.stringify(reply.replaceAll(/;.*/g, ''))}`,
        );
      return outcome === 'done';
    };

    for (let i = prng.between(1, 4); i > 0; i--) {
      const client = run.redisClient();
      run.loop(() => {
        const value = textOf(`${writes++}`, prng.pick([0, 0, 400]));
        const inputs: readonly KvInput[] = [
          { type: 'get' },
          { type: 'get' },
          { type: 'inspect' },
          { type: 'delete' },
          { type: 'set', value },
          { type: 'set', value },
          { type: 'set', value },
          { type: 'set', value, condition: { type: 'absent' } },
        ];
        return perform(client, prng.pick(groups), prng.pick(inputs));
      });
    }
    const expiring = run.redisClient();
    let rounds = 0;
    run.loop(() => meetExpired(run, expiring, `multi expired${rounds++}:`), 4 * run.thinkMs);
    return async () => {
      const client = run.redisClient();
      for (const keys of groups) await run.until('a key stays locked', () => perform(client, keys, { type: 'get' }));
      await run.insist(
        client,
        groups.map((keys) => ['DEL', ...keys]),
      );
      const operations = history.operations().filter(({ key }) => !wasDisturbed(`${key}:`));
      const { verdict } = checkLinearizability(kvModel, operations, { maxStepsPerKey: MAX_CHECKER_STEPS });
      if (verdict === 'violation') fail('commands on several keys are linearizable', 'see the trace');
    };
  },
};

/**
 * Sends a command for keys that have just expired, and whose records may still exist. Each key has a marker in its slot
 * that gets the same TTL with it, so once the markers are gone, the clocks of those partitions have passed the time.
 */
async function meetExpired(run: WorkloadRun, client: SimRedisClient, prefix: string): Promise<void> {
  const { prng, world } = run;
  const wasDisturbed = world.disturbances.fromNow();
  const keys = Array.from({ length: prng.between(2, 3) }, (_, i) => `${prefix}${i}`);
  const markers = keys.map((key) => `{${key}}`);
  const ttlMs = prng.between(1, 20);
  const written = await client.send([
    ['MULTI'],
    ...[...keys, ...markers].map((key) => ['SET', key, 'old', 'PX', `${ttlMs}`]),
    ['EXEC'],
  ]);
  if (written.at(-1) !== `*${2 * keys.length}\r\n${'+OK\r\n'.repeat(2 * keys.length)}`) return;
  await run.pause(ttlMs);
  if ((await client.ask('EXISTS', ...markers)) !== ':0\r\n') return;
  const name = prng.pick(['DEL', 'DEL', 'UNLINK', 'EXISTS', 'TOUCH']);
  const reply = await client.ask(name, ...keys);
  if (outcomeOf(reply) === 'done' && reply !== ':0\r\n' && !wasDisturbed(prefix))
    run.fail('expired keys count as missing', `${name} ${keys.join(' ')}: ${reply.trimEnd()}`);
}

function commandOf(keys: readonly string[], input: KvInput): Words {
  if (input.type === 'set')
    return [input.condition === undefined ? 'MSET' : 'MSETNX', ...keys.flatMap((key) => [key, input.value])];
  return [input.type === 'get' ? 'MGET' : input.type === 'inspect' ? 'EXISTS' : 'DEL', ...keys];
}

/** Returns undefined if the reply shows that the keys have differed. */
function resultOf({ length }: readonly string[], { type }: KvInput, reply: string): KvResult | undefined {
  const scalars = scalarsOf(decodeReply(reply));
  const [first = null] = scalars;
  if (reply.startsWith('-')) return undefined;
  if (type === 'set') return { type, applied: first !== 0 };
  if (type === 'get')
    return new Set(scalars).size === 1 ? { type, value: first === null ? null : String(first) } : undefined;
  if (first !== 0 && first !== length) return undefined;
  return type === 'delete' ? { type, deleted: first === length } : { type: 'inspect', found: first === length };
}
