/**
 * Keeps enough values for many stripes, and overwrites and reads them at random, on nodes whose cache holds only a few
 * parity shards. Most changes and degraded reads then concern shards that are on disk (I210).
 */
import { decodeReply } from '../../support/redis-replies.js';
import type { WasDisturbed } from '../disturbances.js';
import { NO_REPLY, outcomeOf } from '../redis/redis-client.js';
import { textOf } from './values.js';
import type { Workload } from './workload.js';

const KIB = 1024;
const DEPTH = 8;
const KEYS = 160;
/** Few hash tags fill the stripes of few groups. */
const TAGS = 8;

interface Written {
  /** The values that the key may have, because writes with an unknown outcome may still be applied. */
  readonly values: readonly string[];
  readonly wasDisturbed: WasDisturbed;
}

export const COLD_STRIPES: Workload = {
  name: 'cold stripes',
  weight: 3,
  cannotBear: ['raft mode', 'no journals'],
  covers: [],
  prepare(parameters, draw) {
    const { ecc } = parameters;
    if (ecc?.journals === undefined) return parameters;
    const cacheBytes = draw.one('cache of cold stripes', 4, 16) * KIB;
    const paging = { minShardBytes: 4 * KIB, slotsPerFile: 8, ...ecc.journals.paging, cacheBytes };
    return { ...parameters, ecc: { ...ecc, journals: { ...ecc.journals, paging } } };
  },
  start(run) {
    const { world, prng, fail } = run;
    const client = run.redisClient();
    const written = new Map<string, Written>();
    /** The keys that have had a write in doubt are not written again, since its time is unknown. */
    const inDoubt = new Set<string>();
    const keyOf = (i: number): string => `{cold${i % TAGS}}${i}.`;
    let count = 0;
    const check = (key: string, reply = NO_REPLY): void => {
      const known = written.get(key);
      if (known === undefined || outcomeOf(reply) !== 'done' || known.wasDisturbed(key)) return;
      const value = decodeReply(reply);
      if (!known.values.some((each) => each === value)) fail('I210: a value outlives the paging of its stripe', key);
    };
    run.loop(async () => {
      const drawn = Array.from({ length: DEPTH }, () => keyOf(count < KEYS ? count++ : prng.below(KEYS)));
      const keys = [...new Set(drawn)].filter((key) => !inDoubt.has(key));
      const values = keys.map((key) => textOf(`${key}${prng.uint32()}`, prng.between(300, 900)));
      const wasDisturbed = world.disturbances.fromNow();
      const replies = await client.send(keys.map((key, i) => ['SET', key, values[i]!]));
      for (const [i, key] of keys.entries()) {
        const before = written.get(key);
        if (replies[i] === '+OK\r\n') written.set(key, { values: [values[i]!], wasDisturbed });
        else {
          inDoubt.add(key);
          if (before !== undefined) written.set(key, { ...before, values: [...before.values, values[i]!] });
        }
      }
      const read = Array.from({ length: DEPTH / 2 }, () => keyOf(prng.below(KEYS)));
      const found = await client.send(read.map((key) => ['GET', key]));
      read.forEach((key, i) => check(key, found[i]));
    }, 60);
    return async () => {
      const keys = Array.from({ length: KEYS }, (_, i) => keyOf(i));
      for (let from = 0; from < KEYS; from += DEPTH) {
        const some = keys.slice(from, from + DEPTH);
        const replies = await run.insist(
          client,
          some.map((key) => ['GET', key]),
        );
        some.forEach((key, i) => check(key, replies[i]));
        await run.insist(
          client,
          some.map((key) => ['DEL', key]),
        );
      }
    };
  },
};
