/**
 * Fills the memory until writes are refused, and then drains a backlog (I177). A pop returns its whole count, or is
 * refused without effect and names the way out. Small pops and moves succeed.
 */
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { outcomeOf } from '../redis/redis-client.js';
import { drawLayoutOfLittleMemory, SHORT_KEY_BYTES } from '../scenario/ecc-parameters.js';
import { minLimitOf } from '../scenario/node-parameters.js';
import { RAFT_LIMIT_BYTES } from './full-cache.workload.js';
import { drawTags } from './values.js';
import type { Workload } from './workload.js';

const TYPES = [
  { add: ['RPUSH'], size: 'LLEN', pop: 'LPOP', width: 1 },
  { add: ['SADD'], size: 'SCARD', pop: 'SPOP', width: 1 },
  { add: ['ZADD', '0'], size: 'ZCARD', pop: 'ZPOPMIN', width: 2 },
] as const;
const POP = `local before = redis.call(ARGV[1], KEYS[1])
return {before, #(redis.call(ARGV[2], KEYS[1], ARGV[3]) or {}), redis.call(ARGV[1], KEYS[1])}`;
const BACKLOG = 120;
/** Each write may wait three seconds before it is refused. */
const DEPTH = 3;
/** Bounds the cost of a run whose cluster is large, or whose limit or policy another workload has changed. */
const MAX_FILLERS = 600;
/** Writes wait for cleaning before they are refused, and the check must end within the time for recovery. */
const MAX_FILL_MS = 6_000;
/** Other consumers may have taken the reserve, of which each pop returns a part. */
const MAX_REFUSED_MOVES = 5;

const isOom = (reply: string): boolean => reply.startsWith('-OOM');

export const FULL_QUEUE: Workload = {
  name: 'full queue',
  cannotBear: ['the Map store'],
  causes: ['memory limits', 'eviction'],
  covers: [],
  prepare(drawn, draw) {
    const small = { layout: drawLayoutOfLittleMemory(draw), maxKeyBytes: SHORT_KEY_BYTES };
    const parameters = drawn.ecc ? { ...drawn, ecc: { ...drawn.ecc, ...small } } : drawn;
    const maxBytes = parameters.mode === 'raft' ? RAFT_LIMIT_BYTES : minLimitOf(parameters);
    const policy = draw.one('policy of a full queue', 'noeviction', 'volatile-lru');
    return { ...parameters, memoryRules: [{ maxBytes, policy }] };
  },
  start(run) {
    const { world, prng, fail } = run;
    const client = run.redisClient({ timeoutMs: 12_000 });
    const tag = prng.pick(drawTags(prng));
    const [backlog, waiting, active] = [`${tag}backlog`, `${tag}backlog.waiting`, `${tag}backlog.active`] as const;
    const { add, size, pop, width } = prng.pick(TYPES);
    const elementBytes = prng.pick([40, 400]);
    const wasDisturbed = world.disturbances.fromNow();
    const fillers: string[] = [];
    /** The size of the backlog, unless a write may have changed it since the last pop. */
    let known: number | undefined;

    const noise = (length: number): string =>
      Array.from({ length }, () => String.fromCharCode(prng.between(33, 126))).join('');
    const produce = async (count: number): Promise<void> => {
      known = undefined;
      const elements = Array.from({ length: count }, () => [...add.slice(1), noise(elementBytes)]);
      await client.ask(add[0], backlog, ...elements.flat());
    };
    /** Returns whether all writes were refused. */
    const fill = async (bytes: number): Promise<boolean> => {
      const keys = Array.from({ length: DEPTH }, (_, i) => `ballast${fillers.length + i}.`);
      fillers.push(...keys);
      const value = noise(bytes);
      return (await client.send(keys.map((key) => ['SET', key, value]))).every(isOom);
    };
    /** Returns the reply. */
    const consume = async (count: number): Promise<string> => {
      const reply = await client.ask('EVAL', POP, '1', backlog, size, pop, `${count}`);
      if (isOom(reply) && !reply.includes('use a smaller count')) fail('I177: a refusal names the way out', reply);
      if (outcomeOf(reply) === 'unknown') known = undefined;
      if (outcomeOf(reply) !== 'done') return reply;
      const [before = NaN, items, after] = scalarsOf(decodeReply(reply)).map(Number);
      const taken = Math.min(before, count);
      if (items !== width * taken || after !== before - taken) fail('I177: a pop returns its whole count', reply);
      if (before !== (known ?? before) && !wasDisturbed(backlog)) fail('I177: a refused pop has no effect', reply);
      known = after;
      return reply;
    };

    run.loop(async () => {
      await produce(prng.pick([1, 10]));
      if (fillers.length < MAX_FILLERS / 2) await fill(4_000);
      await consume(prng.pick([1, 5, 30]));
    });
    return async () => {
      await produce(BACKLOG);
      await client.ask('RPUSH', waiting, 'job');
      const untilMs = world.time.nowMs + MAX_FILL_MS;
      const fillUp = async (bytes: number): Promise<boolean> => {
        while (fillers.length < MAX_FILLERS && world.time.nowMs < untilMs) if (await fill(bytes)) return true;
        return false;
      };
      const isFull = (await fillUp(8_000)) && (await fillUp(100));
      if (isFull) world.reach.count('backlogs drained in a full store');
      for (let refused = 0; isOom(await client.ask('LMOVE', waiting, active, 'LEFT', 'RIGHT'));) {
        if (++refused > MAX_REFUSED_MOVES) return fail('I177: a consumer may use the reserve', 'LMOVE');
        await consume(4);
      }
      let count = prng.pick([3, BACKLOG / 2, BACKLOG]);
      await run.until('a full store cannot be drained', async () => {
        if (isOom(await consume(count))) count = Math.ceil(count / 4);
        return known === 0;
      });
      await run.insist(client, [['DEL', waiting, active], ...fillers.map((key) => ['DEL', key])]);
    };
  },
};
