/**
 * Overwrites keys with plain SETs at the Redis port, alone and in pipelines that are deep enough for bulk sets (I157).
 * The overwrites leave holes, which cleaning and plugs fill (I156). Each key has one client, so a read must return the
 * last value that was acknowledged, or one whose outcome is unknown. Some clients also change TTLs in place, which must
 * follow their records wherever those go (I150).
 */
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply } from '../../support/redis-replies.js';
import type { WasDisturbed } from '../disturbances.js';
import { NO_REPLY, outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { drawTags, textOf } from './values.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const CLIENTS = 2;
/** A long TTL lets the `volatile` policies evict the key, and makes its record longer. */
const TTL_MONTHS = 3;
/** No clock is wrong by half of this. */
const MONTH_SECONDS = 30 * 86_400;

export const PIPELINES: Workload = {
  name: 'pipelines',
  weight: 2.5,
  cannotBear: [],
  covers: ['raft write rewrite', 'ecc command move', 'ecc command release', 'ecc command plug', 'ecc command drop'],
  start(run) {
    const clients = Array.from({ length: CLIENTS }, (_, i) => new Overwriter(run, `pipe${i}:`));
    for (const client of clients) run.loop(() => client.step());
    return async () => {
      for (const client of clients) await client.checkAll();
    };
  },
};

interface KeyState {
  readonly key: string;
  value: string | null;
  /** The TTL of `value` in months, 0 without one, or undefined if it is unknown. */
  months: number | undefined;
  /** Whether a write with an unknown outcome may still change the TTL. */
  isTtlInDoubt: boolean;
  /** The results of writes with an unknown outcome, each of which may still take effect once. */
  readonly inDoubt: (string | null)[];
  /** It counts from before the write of `value`. */
  wasDisturbed: WasDisturbed;
}

class Overwriter {
  private readonly run: WorkloadRun;
  private readonly client: SimRedisClient;
  private readonly keys: readonly KeyState[];
  private readonly depths: readonly number[];
  private readonly maxBytes: number;
  private readonly minBytes: number;
  private readonly ttlPercent: number;
  private writes = 0;

  constructor(run: WorkloadRun, prefix: string) {
    const { prng, world } = run;
    const tags = drawTags(prng);
    this.run = run;
    this.client = run.redisClient();
    this.keys = Array.from({ length: prng.pick([30, 60, 120]) }, (_, i) => ({
      key: `${prng.pick(tags)}${prefix}${i}.`,
      value: null,
      months: undefined,
      isTtlInDoubt: false,
      inDoubt: [],
      wasDisturbed: world.disturbances.fromNow(),
    }));
    this.depths = prng.pick([
      [1, 1, 4],
      [1, 4, 30],
      [1, 8, 60],
    ]);
    this.maxBytes = prng.pick([100, 500, 900, 1_500]);
    this.minBytes = prng.pick([0, this.maxBytes]);
    this.ttlPercent = prng.pick([0, 20, 40]);
  }

  async step(): Promise<void> {
    const { prng, world } = this.run;
    const depth = prng.pick(this.depths);
    const readPercent = prng.pick([0, 0, 0, 20, 100]);
    // Only a pipeline of nothing but SETs is a bulk set.
    const ttlPercent = prng.pick([0, 2 * this.ttlPercent]);
    const options = prng.chance(1, 3) ? ['EX', `${TTL_MONTHS * MONTH_SECONDS}`] : [];
    const states = Array.from({ length: depth }, () => prng.pick(this.keys));
    const pipeline = states.map(({ key }): Words => {
      if (prng.chance(ttlPercent, 100))
        return prng.chance(1, 4) ? ['TTL', key] : ['EXPIRE', key, `${prng.between(1, 99) * MONTH_SECONDS}`];
      if (prng.chance(readPercent, 100)) return [prng.chance(1, 8) ? 'DEL' : 'GET', key];
      return ['SET', key, textOf(`${key}${this.writes++}`, prng.between(this.minBytes, this.maxBytes)), ...options];
    });
    const wasDisturbed = world.disturbances.fromNow();
    const replies = await this.client.send(pipeline);
    for (const [i, state] of states.entries()) {
      const [name, , value = null] = pipeline[i] ?? [];
      const reply = replies[i] ?? NO_REPLY;
      const outcome = outcomeOf(reply);
      if (outcome === 'unknown' && (name === 'SET' || name === 'DEL')) state.inDoubt.push(value);
      if (outcome === 'unknown' && name !== 'GET' && name !== 'TTL') state.isTtlInDoubt = true;
      if (outcome !== 'done') continue;
      if (reply.startsWith('-')) this.run.fail('a valid command is executed', `${name} ${state.key}: ${reply}`);
      if (name === 'GET') this.onRead(state, reply);
      else if (name === 'TTL') this.onTtl(state, reply);
      else if (name === 'EXPIRE') state.months = Number(value) / MONTH_SECONDS;
      else Object.assign(state, { value, wasDisturbed, months: options.length > 0 ? TTL_MONTHS : 0 });
    }
    // A deep pipeline would otherwise take most of the run's CPU time.
    await this.run.pause(depth);
  }

  async checkAll(): Promise<void> {
    const { run, client, keys } = this;
    const replies = await run.insist(
      client,
      keys.map(({ key }) => ['GET', key]),
    );
    for (const [i, state] of keys.entries()) this.onRead(state, replies[i] ?? NO_REPLY);
    const ttls = await run.insist(
      client,
      keys.map(({ key }) => ['TTL', key]),
    );
    for (const [i, state] of keys.entries()) this.onTtl(state, ttls[i] ?? NO_REPLY);
    await run.insist(
      client,
      keys.map(({ key }) => ['DEL', key]),
    );
  }

  private onTtl({ key, value, months, isTtlInDoubt, wasDisturbed }: KeyState, reply: string): void {
    const seconds = Number(decodeReply(reply));
    const isRight = value === null ? seconds === -2 : seconds !== -2 && Math.round(seconds / MONTH_SECONDS) === months;
    if (!isRight && !isTtlInDoubt && !wasDisturbed(key))
      this.run.fail('I150: a key has its last TTL', `${key} has ${seconds} s instead of ${months} months`);
  }

  private onRead(state: KeyState, reply: string): void {
    const value = decodeReply(reply);
    if (value === state.value) return;
    const { key, inDoubt } = state;
    const isOwn =
      typeof value === 'string' && value.startsWith(key) && value === textOf(value.split(';')[0] ?? '', value.length);
    if (isOwn || value === null) {
      const index = inDoubt.indexOf(value);
      // A miss does not tell which of several deletes has taken effect.
      if (index >= 0 && value !== null) inDoubt.splice(index, 1);
      if (index >= 0 || state.wasDisturbed(key)) return void (state.value = value);
    }
    const shown = [value, state.value].map((each) => JSON.stringify(each).slice(0, 40));
    this.run.fail('a read returns the last acknowledged value', `${key} is ${shown.join(' instead of ')}`);
  }
}
