/**
 * Keeps writing new keys under a memory limit and a random eviction policy. A key is missing only if it was evicted,
 * and only `lru` evicts keys without a TTL (I48).
 */
import { POLICIES } from '../../../src/core/store/reclaim/eviction-policy.js';
import { decodeReply } from '../../support/redis-replies.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import type { WasDisturbed } from '../disturbances.js';
import { NO_REPLY, outcomeOf } from '../redis/redis-client.js';
import { minLimitOf } from '../scenario/node-parameters.js';
import { drawLength, drawTags, textOf } from './values.js';
import type { Workload } from './workload.js';

const MAX_LASTING_KEYS = 20;
const DEPTH = 8;
/** Faults and tiny flow limits leave too little time to fill the smallest limit that a node accepts. */
export const RAFT_LIMIT_BYTES = 300_000;

interface Written {
  readonly key: string;
  readonly length: number;
  readonly hasTtl: boolean;
  readonly wasDisturbed: WasDisturbed;
}

export const FULL_CACHE: Workload = {
  name: 'full cache',
  cannotBear: ['the Map store'],
  causes: ['memory limits', 'eviction'],
  covers: [],
  prepare: (parameters, draw) => ({
    ...parameters,
    memoryRules: [
      {
        maxBytes: parameters.mode === 'raft' ? RAFT_LIMIT_BYTES : minLimitOf(parameters),
        policy: draw.one('policy of a full cache', ...POLICIES),
      },
    ],
  }),
  start(run) {
    const { world, prng, fail } = run;
    const client = run.redisClient();
    const tags = drawTags(prng);
    const sent: string[] = [];
    const written: Written[] = [];
    const check = ({ key, length, hasTtl, wasDisturbed }: Written, reply: string): void => {
      if (outcomeOf(reply) !== 'done') return;
      const value = decodeReply(reply);
      if (value === textOf(key, length)) return;
      if (value !== null || !wasDisturbed(key)) return fail('a key is missing only if it was evicted', key);
      const isEvicted = !wasDisturbed('no key has this name');
      if (isEvicted && !world.policies.has('lru') && !hasTtl) fail('I48: keys without a TTL stay', key);
      if (isEvicted) world.reach.count('evicted keys seen to be missing');
    };
    const draw = (): Written => {
      const key = `${prng.pick(tags)}cached${sent.length}.`;
      sent.push(key);
      const hasTtl = sent.length > MAX_LASTING_KEYS || prng.chance(1, 2);
      const length = Math.max(prng.between(2_000, 6_000), drawLength(world, prng));
      return { key, length, hasTtl, wasDisturbed: world.disturbances.fromNow() };
    };
    const setOf = ({ key, length, hasTtl }: Written): Words => {
      return ['SET', key, textOf(key, length), ...(hasTtl ? ['EX', String(prng.between(9_000, 90_000))] : [])];
    };
    run.loop(async () => {
      const [fresh, old] = [Array.from({ length: DEPTH }, draw), written.length > 0 ? [prng.pick(written)] : []];
      const replies = await client.send([...fresh.map(setOf), ...old.map(({ key }) => ['GET', key])]);
      written.push(...fresh.filter((_, i) => replies[i] === '+OK\r\n'));
      for (const each of old) check(each, replies[DEPTH] ?? NO_REPLY);
    }, 60);
    return async () => {
      for (const each of written.slice(0, MAX_LASTING_KEYS))
        check(each, (await run.insist(client, [['GET', each.key]]))[0] ?? NO_REPLY);
      await run.insist(
        client,
        sent.map((key) => ['DEL', key]),
      );
    };
  },
};
