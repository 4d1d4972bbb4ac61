/**
 * Overwrites keys with plain SETs at the Redis port, alone and in pipelines that are deep enough for bulk sets (I157).
 * The overwrites leave holes, which cleaning and plugs fill (I156). Each key has one client, so a read must return the
 * last value that was acknowledged, or one whose outcome is unknown.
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
const TTL_SECONDS = '8640000';

export const PIPELINES: Workload = {
  name: 'pipelines',
  weight: 2,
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
  private writes = 0;

  constructor(run: WorkloadRun, prefix: string) {
    const { prng, world } = run;
    const tags = drawTags(prng);
    this.run = run;
    this.client = run.redisClient();
    this.keys = Array.from({ length: prng.pick([30, 60, 120]) }, (_, i) => ({
      key: `${prng.pick(tags)}${prefix}${i}.`,
      value: null,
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
  }

  async step(): Promise<void> {
    const { prng, world } = this.run;
    const depth = prng.pick(this.depths);
    const readPercent = prng.pick([0, 0, 0, 20, 100]);
    const options = prng.chance(1, 3) ? ['EX', TTL_SECONDS] : [];
    const states = Array.from({ length: depth }, () => prng.pick(this.keys));
    const pipeline = states.map(({ key }): Words => {
      if (prng.chance(readPercent, 100)) return [prng.chance(1, 8) ? 'DEL' : 'GET', key];
      return ['SET', key, textOf(`${key}${this.writes++}`, prng.between(this.minBytes, this.maxBytes)), ...options];
    });
    const wasDisturbed = world.disturbances.fromNow();
    const replies = await this.client.send(pipeline);
    for (const [i, state] of states.entries()) {
      const [name, , value = null] = pipeline[i] ?? [];
      const reply = replies[i] ?? NO_REPLY;
      const outcome = outcomeOf(reply);
      if (outcome === 'unknown' && name !== 'GET') state.inDoubt.push(value);
      if (outcome !== 'done') continue;
      if (reply.startsWith('-')) this.run.fail('a valid command is executed', `${name} ${state.key}: ${reply}`);
      if (name === 'GET') this.onRead(state, reply);
      else Object.assign(state, { value, wasDisturbed });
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
    await run.insist(
      client,
      keys.map(({ key }) => ['DEL', key]),
    );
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
