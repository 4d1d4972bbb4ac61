/**
 * Adds commands of the Redis port to the history: alone, in pipelines, in transactions and on several keys. All of them
 * compete for the same keys, also with the other clients of the history and their near caches.
 */
import { assert } from '../../../src/base/assert.js';
import type { KvInput, KvResult } from '../../checker/kv-model.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply } from '../../support/redis-replies.js';
import { HistoryOperations, type Operation, REFUSED_INCREMENT } from '../history-operations.js';
import { itemsOf, NO_REPLY, outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const CLIENTS = 3;

/** The reply to each operation, or undefined for one that is done with an unknown result. */
type Replies = readonly (string | undefined)[];

interface Form {
  /** All its operations have this type, if any. */
  readonly only?: KvInput['type'];
  readonly lengths: readonly number[];
  send(client: SimRedisClient, operations: readonly Operation[]): Promise<Replies>;
}

const PIPELINE: Form = { lengths: [1, 1, 3], send: (client, all) => client.send(all.map(commandOf)) };
const FORMS: readonly Form[] = [
  PIPELINE,
  { ...PIPELINE, only: 'set', lengths: [4, 30] },
  {
    only: 'set',
    lengths: [2, 5],
    async send(client, all) {
      const reply = await client.ask('MSET', ...all.flatMap((each) => commandOf(each).slice(1, 3)));
      return all.map(() => reply);
    },
  },
  {
    only: 'get',
    lengths: [2, 5],
    async send(client, all) {
      const reply = await client.ask('MGET', ...all.map(({ key }) => key));
      return reply.startsWith('*') ? itemsOf(reply) : all.map(() => reply);
    },
  },
  {
    only: 'delete',
    lengths: [2, 3],
    async send(client, all) {
      const reply = await client.ask('DEL', ...all.map(({ key }) => key));
      if (reply === `:${all.length}\r\n`) return all.map(() => ':1\r\n');
      return all.map(() => (/^:[1-9]/.test(reply) ? undefined : reply));
    },
  },
  {
    lengths: [2, 4],
    async send(client, all) {
      const replies = await client.send([['MULTI'], ...all.map(commandOf), ['EXEC']]);
      const reply = replies[0] === '+OK\r\n' ? (replies.at(-1) ?? NO_REPLY) : NO_REPLY;
      return reply.startsWith('*') ? itemsOf(reply) : all.map(() => reply.replace('-EXECABORT', '-TRYAGAIN'));
    },
  },
];

export const REDIS_HISTORY: Workload = {
  name: 'Redis history',
  weight: 1.5,
  cannotBear: [],
  covers: [],
  start(run) {
    const { prng, world } = run;
    for (let i = 0; i < CLIENTS; i++) {
      const name = `redis${i}`;
      const client = run.redisClient();
      const writes = { set: 4, append: 1, delete: 2, incr: 1 };
      const operations = new HistoryOperations(
        name,
        { ...world.parameters.workload, writes, conditionPercent: 0 },
        prng.fork(),
      );
      // The Map store cannot run staged batches.
      const forms =
        world.parameters.store === 'map' ? [PIPELINE] : [PIPELINE, ...FORMS.filter(() => prng.chance(2, 3))];
      run.loop(() => perform(run, name, client, operations, prng.pick(forms)));
    }
    return undefined;
  },
};

async function perform(
  { world: { history, time }, prng }: WorkloadRun,
  name: string,
  client: SimRedisClient,
  operations: HistoryOperations,
  form: Form,
): Promise<void> {
  const length = prng.pick(form.lengths);
  // Many concurrent operations on one key would overwhelm the checker.
  const byKey = new Map<string, Operation>();
  for (let tries = 0; byKey.size < length && tries < 8 * length; tries++) {
    const operation = operations.next(() => 0);
    if (operation.input.type === (form.only ?? operation.input.type)) byKey.set(operation.key, operation);
  }
  const all = [...byKey.values()];
  if (all.length === 0) return;
  const calls = all.map((operation) => history.invoke(name, operation, time.nowMs));
  const replies = await form.send(client, all);
  for (const [i, { input }] of all.entries()) {
    const reply = replies[i];
    const outcome = reply === undefined ? 'done' : outcomeOf(reply);
    if (outcome !== 'done') calls[i]?.[outcome === 'unknown' ? 'unknown' : 'notDone'](time.nowMs);
    else calls[i]?.done(reply === undefined ? { type: 'delete' } : resultOf(input, reply), time.nowMs);
  }
}

function commandOf({ key, input, lifetime }: Operation): Words {
  switch (input.type) {
    case 'set':
      if (lifetime?.type === 'keep') return ['SET', key, input.value, 'KEEPTTL'];
      return ['SET', key, input.value, ...(lifetime?.type === 'ttl' ? ['PX', String(lifetime.ttlMs)] : [])];
    case 'incr':
      return ['INCRBY', key, input.delta];
    case 'append':
      return ['APPEND', key, input.value];
    default:
      return [{ get: 'GET', inspect: 'EXISTS', delete: 'DEL', lose: '' }[input.type], key];
  }
}

function resultOf({ type }: KvInput, reply: string): KvResult {
  if (type === 'incr' && reply.startsWith('-ERR value is not an integer')) return REFUSED_INCREMENT;
  assert(!reply.startsWith('-') && type !== 'lose', `${type} is answered with ${reply}`);
  const decoded = decodeReply(reply);
  switch (type) {
    case 'get':
      return { type, value: typeof decoded === 'string' ? decoded : null };
    case 'inspect':
      return { type, found: decoded === 1 };
    case 'set':
      return { type, applied: true };
    case 'delete':
      return { type, deleted: decoded === 1 };
    case 'incr':
      return { type, value: reply.slice(1, -2) };
    case 'append':
      return { type, length: Number(decoded) };
  }
}
