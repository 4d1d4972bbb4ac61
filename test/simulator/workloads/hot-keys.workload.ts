/**
 * Lets several clients compete for a few keys on every path that a write can take: alone, in bulk sets, in blind and
 * locking transactions across partitions, and as renewals. Most commands return the value that they replace, and a key's
 * TTL is part of its state, so a lost or repeated write makes the history non-linearizable.
 */
import { checkLinearizability } from '../../checker/check.js';
import type { Model } from '../../checker/model.js';
import { HistoryRecorder } from '../../checker/recorder.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply } from '../../support/redis-replies.js';
import { itemsOf, NO_REPLY, outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { textOf } from './values.js';
import type { Workload } from './workload.js';

const CLIENTS = 4;
const MAX_CHECKER_STEPS = 100_000;
/** No clock is wrong by half of this. */
const MONTH_SECONDS = 30 * 86_400;

/** A value is identified by its first characters. Each renewal sets another number of months, and 0 is no TTL. */
interface State {
  readonly value: string | null;
  readonly months: number;
}

/** The part of the state that a command changes, and the part that it returns. */
type Change = Partial<State>;
type Seen = Partial<State>;

const MISSING: State = { value: null, months: 0 };

const MODEL: Model<State, Change, Seen> = {
  initial: MISSING,
  step(state, change, seen) {
    const { value, months } = { ...state, ...seen };
    if (value !== state.value || months !== state.months) return [];
    const after = { ...state, ...change };
    return [after.value === null ? MISSING : after];
  },
  order: () => undefined,
  equivalence: () => ({
    stateKey: (state) => JSON.stringify(state),
    shorten: (state) => state,
    covers: () => true,
    inputKey: (change) => JSON.stringify(change),
  }),
  isReadOnly: (change) => change.months === undefined,
  overwrites: (change) => change.value !== undefined,
  describe: (change, seen) => JSON.stringify([change, seen]),
  describeState: (state) => JSON.stringify(state),
};

/** What a pipeline does to one key. */
interface Access {
  readonly key: string;
  readonly change: Change;
  /** Which reply is its own, where those of a transaction are counted one by one. */
  readonly at: number;
  readonly sees?: 'value' | 'both';
}

type Form = (key: string, other: string) => readonly [readonly Words[], ...Access[]];

export const HOT_KEYS: Workload = {
  name: 'hot keys',
  weight: 2,
  cannotBear: ['the Map store'],
  covers: [],
  start(run) {
    const { prng, world } = run;
    const { time } = world;
    const wasDisturbed = world.disturbances.fromNow();
    const history = new HistoryRecorder<Change, Seen>();
    const keys = Array.from({ length: prng.between(2, 4) }, (_, i) => `{${prng.below(1_000)}}hot${i}.`);
    const length = prng.pick([0, 300, 3_000]);
    const fillers = prng.pick([3, 30]);
    let count = 0;
    const fresh = (): readonly [string, Change] => [textOf(`${++count}`, length), { value: `${count}`, months: 0 }];
    const fillersOf = (key: string): string[] => Array.from({ length: fillers }, (_, i) => `${key}filler${i}`);

    const read: Form = (key) => [
      [['MULTI'], ['GET', key], ['TTL', key], ['EXEC']],
      { key, change: {}, at: 0, sees: 'both' },
    ];
    const writes: readonly Form[] = [
      (key) => {
        const [text, change] = fresh();
        return [[['SET', key, text]], { key, change, at: 0 }];
      },
      (key) => {
        const [text, change] = fresh();
        return [[['SET', key, text, 'GET']], { key, change, at: 0, sees: 'value' }];
      },
      (key) => {
        const [text, change] = fresh();
        return [[...fillersOf(key).map((each) => ['SET', each, '']), ['SET', key, text]], { key, change, at: fillers }];
      },
      (key) => {
        const months = 1 + (++count % 500);
        return [[['GETEX', key, 'EX', `${months * MONTH_SECONDS}`]], { key, change: { months }, at: 0, sees: 'value' }];
      },
      (key) => [[['GETDEL', key]], { key, change: MISSING, at: 0, sees: 'value' }],
      (key, other) => {
        const [text, change] = fresh();
        return [[['MSET', key, text, other, text]], { key, change, at: 0 }, { key: other, change, at: 0 }];
      },
      (key, other) => {
        const [text, change] = fresh();
        const both = [key, other];
        const accesses = both.map((each, at): Access => ({ key: each, change, at, sees: 'value' }));
        return [[['MULTI'], ...both.map((each) => ['GETSET', each, text]), ['EXEC']], ...accesses];
      },
    ];
    const forms = [read, ...writes, ...writes.filter(() => prng.chance(1, 2))];

    const perform = async (client: SimRedisClient, form: Form, key: string): Promise<boolean> => {
      const [pipeline, ...accesses] = form(key, prng.pick(keys.filter((each) => each !== key)));
      const calls = accesses.map((each) => history.invoke('client', { key: each.key, input: each.change }, time.nowMs));
      const replies = resultsOf(pipeline, await client.send(pipeline));
      for (const [i, { at, sees }] of accesses.entries()) {
        const own = replies.slice(at, at + (sees === 'both' ? 2 : 1));
        const outcome = own.map(outcomeOf).find((each) => each !== 'done');
        if (outcome === undefined) calls[i]?.done(sees === undefined ? {} : seenIn(own), time.nowMs);
        else calls[i]?.[outcome === 'unknown' ? 'unknown' : 'notDone'](time.nowMs);
      }
      return replies.every((reply) => outcomeOf(reply) === 'done');
    };

    for (let i = 0; i < CLIENTS; i++) {
      const client = run.redisClient();
      run.loop(() => perform(client, prng.pick(forms), prng.pick(keys)));
    }
    return async () => {
      const client = run.redisClient();
      for (const key of keys) await run.until('a hot key cannot be read', () => perform(client, read, key));
      await run.insist(
        client,
        keys.map((key) => ['DEL', key, ...fillersOf(key)]),
      );
      const operations = history.operations().filter(({ key }) => !wasDisturbed(key));
      const { violations } = checkLinearizability(MODEL, operations, { maxStepsPerKey: MAX_CHECKER_STEPS });
      for (const { key } of violations) run.fail('the commands on a hot key are linearizable', key);
    };
  },
};

/** Returns one reply for each command, except for MULTI and EXEC. */
function resultsOf(pipeline: readonly Words[], replies: readonly string[]): readonly string[] {
  if (pipeline[0]?.[0] !== 'MULTI') return replies;
  const reply = replies[0] === '+OK\r\n' ? (replies.at(-1) ?? NO_REPLY) : NO_REPLY;
  return reply.startsWith('*') ? itemsOf(reply) : pipeline.slice(2).map(() => reply.replace('-EXECABORT', '-TRYAGAIN'));
}

function seenIn([value = '', ttl]: readonly string[]): Seen {
  const text = decodeReply(value);
  const name = typeof text === 'string' ? (text.split(';')[0] ?? '') : null;
  const isWhole = typeof text !== 'string' || text === textOf(name ?? '', text.length);
  const months = ttl === undefined ? undefined : Math.max(0, Math.round(Number(decodeReply(ttl)) / MONTH_SECONDS));
  return { value: isWhole ? name : 'damaged', ...(months !== undefined && { months }) };
}
