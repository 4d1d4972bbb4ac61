/**
 * Gives TTLs to strings of every stored form, changes them, and reads the keys around the time at which they expire.
 * Each key has one client, which knows its expiry time as exactly as the nodes' clocks allow.
 */
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply } from '../../support/redis-replies.js';
import { trueWallMs } from '../clock.js';
import type { WasDisturbed } from '../disturbances.js';
import { NO_REPLY, outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { drawLength, drawTags, textOf } from './values.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const CLIENTS = 2;
const KEYS = 16;
const DAY_MS = 86_400_000;
const EXPIRE_SECOND_KEY = "return redis.call('PEXPIRE', KEYS[2], ARGV[1])";

export const TTLS: Workload = {
  name: 'TTLs',
  weight: 1.5,
  cannotBear: [],
  covers: ['ecc command override', 'ecc command setDue'],
  start(run) {
    const clients = Array.from({ length: CLIENTS }, (_, i) => new TtlClient(run, `ttl${i}:`));
    for (const client of clients) run.loop(() => client.step());
    return async () => {
      for (const client of clients) await client.checkAll();
    };
  },
};

/** The bounds of an expiry time. They are Infinity for a key without a TTL. */
interface Expiry {
  readonly minMs: number;
  readonly maxMs: number;
  /** Whether a node has computed it from its own clock. */
  readonly isRelative: boolean;
}

const NEVER: Expiry = { minMs: Infinity, maxMs: Infinity, isRelative: false };

interface KeyState {
  readonly key: string;
  readonly wasDisturbed: WasDisturbed;
  /** Undefined if the key is known to be missing. */
  held?: { readonly value: string; readonly expiry: Expiry } | undefined;
}

/** A command whose reply shows whether the key has existed. */
interface Step {
  readonly words: Words;
  /** Its reply if the key is missing. */
  readonly ifMissing: string | null | number;
  /** Checks any other reply, and returns what the key holds afterwards. */
  onFound(held: NonNullable<KeyState['held']>, reply: unknown, sentMs: number): KeyState['held'] | 'wrong';
}

class TtlClient {
  private readonly run: WorkloadRun;
  private readonly client: SimRedisClient;
  private readonly prefix: string;
  private readonly tags: readonly string[];
  private readonly keys: KeyState[];
  private readonly retired: string[] = [];
  private count = 0;

  constructor(run: WorkloadRun, prefix: string) {
    this.run = run;
    this.prefix = prefix;
    this.client = run.redisClient();
    this.tags = drawTags(run.prng);
    this.keys = Array.from({ length: KEYS }, () => this.newKey());
  }

  async step(): Promise<void> {
    const { prng } = this.run;
    if (this.dueKeys.length > 0 && prng.chance(1, 2)) return this.pollDueKeys(prng.pick([1, 10]));
    if (prng.chance(1, 10)) return this.createMissing();
    const state = prng.pick(this.keys);
    if (state.held === undefined) return this.create(state, prng.pick([0, 0, prng.between(200, 3_000), DAY_MS]));
    if (prng.chance(1, 3)) return this.perform([[state, this.drawRead(state.key)]]);
    // Keys that get their TTL together expire together, as sessions do.
    const ttlMs = prng.pick([prng.between(1, 1_500), prng.between(1, 1_500), prng.between(1, 300) * DAY_MS]);
    const states = prng.chance(1, 8) ? this.keys.filter(() => prng.chance(1, 2)) : [state];
    return this.perform(states.map((each) => [each, this.drawChange(each, ttlMs)]));
  }

  async checkAll(): Promise<void> {
    const { run, client, keys } = this;
    await run.insist(client, [['PING']]);
    for (const name of ['PEXPIRETIME', 'GET'])
      await this.perform(keys.map((state) => [state, this.readOf(name, state.key)]));
    await run.insist(
      client,
      [...this.retired, ...keys.map(({ key }) => key)].map((key) => ['DEL', key]),
    );
  }

  private get dueKeys(): readonly KeyState[] {
    return this.keys.filter(({ held }) => held !== undefined && this.mayHaveExpired(held.expiry));
  }

  /** Active expiry removes a key within milliseconds, so only frequent reads meet its remains. */
  private async pollDueKeys(polls: number): Promise<void> {
    for (let left = polls; left > 0 && this.dueKeys.length > 0; left--) {
      await this.perform(this.dueKeys.map((state) => [state, this.drawRead(state.key)]));
      await this.run.pause(2);
    }
  }

  /** Writes all missing keys with TTLs that outlast the sealing of their segments, and often the next fault. */
  private async createMissing(): Promise<void> {
    const missing = this.keys.filter(({ held }) => held === undefined);
    await Promise.all(missing.map((state) => this.create(state, this.run.prng.between(500, 2_500))));
  }

  private get nowMs(): number {
    return trueWallMs(this.run.world.time);
  }

  private newKey(): KeyState {
    const { prng, world } = this.run;
    return { key: `${prng.pick(this.tags)}${this.prefix}${this.count++}.`, wasDisturbed: world.disturbances.fromNow() };
  }

  /** Nothing more is known about a key after a write with an unknown outcome, so another takes its place. */
  private retire(state: KeyState): void {
    this.retired.push(state.key);
    this.keys[this.keys.indexOf(state)] = this.newKey();
  }

  private async create(state: KeyState, ttlMs: number): Promise<void> {
    const { prng, world } = this.run;
    const value = textOf(state.key, drawLength(world, prng));
    const sentMs = this.nowMs;
    const outcome = outcomeOf(
      await this.client.ask('SET', state.key, value, ...(ttlMs > 0 ? ['PX', String(ttlMs)] : [])),
    );
    if (outcome === 'unknown') this.retire(state);
    if (outcome === 'done') state.held = { value, expiry: ttlMs > 0 ? this.after(sentMs, ttlMs) : NEVER };
  }

  private after(sentMs: number, ttlMs: number): Expiry {
    return { minMs: sentMs + ttlMs, maxMs: this.nowMs + ttlMs, isRelative: true };
  }

  private drawChange({ key, held: before }: KeyState, ttlMs: number): Step {
    const { prng } = this.run;
    const atMs = this.nowMs + ttlMs;
    const absolute = { minMs: atMs, maxMs: atMs, isRelative: false };
    const piece = textOf('+', prng.pick([2, 20, 200]));
    const script = "return redis.call('EXISTS', KEYS[1]) == 1 and redis.call('APPEND', KEYS[1], ARGV[1]) or 0";
    const changes: readonly Step[] = [
      {
        // The coordinator of a script across partitions computes the time, and the key's primary may have another clock.
        words:
          before !== undefined && before.value.length % 2 === 0
            ? ['EVAL', EXPIRE_SECOND_KEY, '2', `${this.prefix}home`, key, `${ttlMs}`]
            : ['PEXPIRE', key, `${ttlMs}`],
        ifMissing: 0,
        onFound: (held, _, sentMs) => ({ ...held, expiry: this.after(sentMs, ttlMs) }),
      },
      { words: ['PEXPIREAT', key, `${atMs}`], ifMissing: 0, onFound: (held) => ({ ...held, expiry: absolute }) },
      {
        words: ['GETEX', key, 'PX', `${ttlMs}`],
        ifMissing: null,
        onFound: ({ value }, reply, sentMs) =>
          reply === value ? { value, expiry: this.after(sentMs, ttlMs) } : 'wrong',
      },
      {
        words: ['GETEX', key, 'PERSIST'],
        ifMissing: null,
        onFound: ({ value }, reply) => (reply === value ? { value, expiry: NEVER } : 'wrong'),
      },
      { words: ['SET', key, piece, 'XX', 'KEEPTTL'], ifMissing: null, onFound: (held) => ({ ...held, value: piece }) },
    ];
    if (before === undefined || prng.chance(3, 5)) return prng.pick(changes);
    return {
      // A plain append would create the key if it had just expired.
      words:
        before.expiry === NEVER && !this.keys.some((each) => each.key === key && each.wasDisturbed(key))
          ? ['APPEND', key, piece]
          : ['EVAL', script, '1', key, piece],
      ifMissing: 0,
      onFound: (held, reply) =>
        reply === held.value.length + piece.length ? { ...held, value: held.value + piece } : 'wrong',
    };
  }

  private drawRead(key: string): Step {
    return this.readOf(
      this.run.prng.pick(['PEXPIRETIME', 'PEXPIRETIME', 'PTTL', 'GET', 'STRLEN', 'EXISTS', 'TYPE']),
      key,
    );
  }

  private readOf(name: string, key: string): Step {
    const ifMissing = { PEXPIRETIME: -2, PTTL: -2, GET: null, TYPE: 'none' }[name];
    const isRight = ({ value, expiry }: NonNullable<KeyState['held']>, reply: unknown, sentMs: number): boolean => {
      if (name === 'PEXPIRETIME') return this.isExpiry(expiry, Number(reply), 0, 0);
      if (name === 'PTTL') return this.isExpiry({ ...expiry, isRelative: true }, Number(reply), sentMs, this.nowMs);
      return reply === { GET: value, STRLEN: value.length, EXISTS: 1, TYPE: 'string' }[name];
    };
    return {
      words: [name, key],
      ifMissing: ifMissing === undefined ? 0 : ifMissing,
      onFound: (held, reply, sentMs) => (isRight(held, reply, sentMs) ? held : 'wrong'),
    };
  }

  /** Returns whether a reply, counted from some moment between `fromMs` and `untilMs`, is the expiry time. */
  private isExpiry({ minMs, maxMs, isRelative }: Expiry, replyMs: number, fromMs: number, untilMs: number): boolean {
    if (minMs === Infinity || replyMs === -1) return minMs === Infinity && replyMs === -1;
    const errorMs = !isRelative && this.run.world.areClocksRight ? 0 : this.errorMs;
    return replyMs + untilMs >= minMs - errorMs && replyMs + fromMs <= maxMs + errorMs;
  }

  /** One node's clock sets a time, and another's reads it. A log whose clock has stepped may also lose a failover's time. */
  private get errorMs(): number {
    const { clockErrorMs, areClocksRight, time } = this.run.world;
    return 2 * clockErrorMs + (areClocksRight ? 0 : 2 * clockErrorMs + time.nowMs);
  }

  private mayHaveExpired({ minMs }: Expiry): boolean {
    return minMs <= this.nowMs + Math.min(this.errorMs, 300);
  }

  private async perform(steps: readonly (readonly [KeyState, Step])[]): Promise<void> {
    const sentMs = this.nowMs;
    const replies = await this.client.send(steps.map(([, { words }]) => words));
    for (const [i, [state, step]] of steps.entries()) {
      const reply = replies[i] ?? NO_REPLY;
      const outcome = outcomeOf(reply);
      if (outcome === 'unknown' && (step.words.length > 2 || this.run.prng.chance(1, 8))) this.retire(state);
      const problem = outcome === 'done' ? this.problemOf(state, step, decodeReply(reply), sentMs) : undefined;
      if (problem === undefined) continue;
      if (state.wasDisturbed(state.key)) this.retire(state);
      else {
        const details = `${step.words[0]} ${state.key} ${problem}: ${JSON.stringify(reply.slice(0, 30))} at ${this.nowMs}`;
        this.run.fail(
          'a key lives exactly as long as its TTL',
          `${details}, for ${JSON.stringify(state.held?.expiry)}`,
        );
      }
    }
  }

  private problemOf(state: KeyState, step: Step, reply: unknown, sentMs: number): string | undefined {
    const { held } = state;
    if (reply === step.ifMissing) {
      if (held === undefined) return undefined;
      if (held.expiry.minMs - this.errorMs > this.nowMs) return 'is missing early';
      this.run.world.reach.count('keys seen to expire');
      return void (state.held = undefined);
    }
    if (held === undefined) return 'is back';
    if (held.expiry.maxMs + this.errorMs < sentMs) return 'is still there';
    const after = step.onFound(held, reply, sentMs);
    if (after === 'wrong') return 'has a wrong reply';
    return void (state.held = after);
  }
}
