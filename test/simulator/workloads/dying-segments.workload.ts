/**
 * Writes new keys with one short TTL to all partitions, so that whole stripes die and are discarded (I147). A few keys
 * outlive their neighbours, and must keep their values.
 */
import { decodeReply } from '../../support/redis-replies.js';
import type { WasDisturbed } from '../disturbances.js';
import { NO_REPLY, outcomeOf } from '../redis/redis-client.js';
import { textOf } from './values.js';
import type { Workload } from './workload.js';

const DEPTH = 8;
const MAX_SURVIVORS = 40;

interface Survivor {
  readonly key: string;
  readonly wasDisturbed: WasDisturbed;
}

export const DYING_SEGMENTS: Workload = {
  name: 'dying segments',
  cannotBear: ['raft mode'],
  covers: ['ecc command discard'],
  start(run) {
    const { world, prng, fail } = run;
    const client = run.redisClient();
    const [ttlMs, jitter] = [prng.between(100, 2_000), prng.pick([0, 0, 0.1])];
    // A long value makes up too much of its segment to be moved out as a survivor.
    const length = prng.pick([prng.between(100, 250), prng.between(800, 2_000)]);
    const survivors: Survivor[] = [];
    const lasting: string[] = [];
    let count = 0;
    const check = ({ key, wasDisturbed }: Survivor, reply = NO_REPLY): void => {
      const isRight = outcomeOf(reply) !== 'done' || decodeReply(reply) === textOf(key, length);
      if (!isRight && (decodeReply(reply) !== null || !wasDisturbed(key))) fail('I147: a key outlives its stripe', key);
    };
    run.loop(async () => {
      const sets = Array.from({ length: DEPTH }, () => {
        const key = `dying${count++}.`;
        return ['SET', key, textOf(key, length), 'PX', String(prng.between(ttlMs, Math.floor(ttlMs * (1 + jitter))))];
      });
      await client.send(sets);
      const old = survivors.length > 0 && prng.chance(1, 4) ? prng.pick(survivors) : undefined;
      if (old !== undefined) check(old, await client.ask('GET', old.key));
      if (lasting.length === MAX_SURVIVORS || !prng.chance(1, 8)) return;
      const survivor = { key: `survivor${count}.`, wasDisturbed: world.disturbances.fromNow() };
      lasting.push(survivor.key);
      if ((await client.ask('SET', survivor.key, textOf(survivor.key, length))) === '+OK\r\n') survivors.push(survivor);
    }, 80);
    return async () => {
      for (const each of survivors) check(each, (await run.insist(client, [['GET', each.key]]))[0]);
      for (const key of lasting) await run.insist(client, [['DEL', key]]);
    };
  },
};
