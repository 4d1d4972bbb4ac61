/** Adds commands of the Redis port to the history, alone and in short pipelines. */
import { assert } from '../../../src/base/assert.js';
import type { KvInput, KvResult } from '../../checker/kv-model.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply } from '../../support/redis-replies.js';
import { HistoryOperations, type Operation, REFUSED_INCREMENT } from '../history-operations.js';
import { NO_REPLY, outcomeOf } from '../redis/redis-client.js';
import type { Workload } from './workload.js';

const CLIENTS = 3;

export const REDIS_HISTORY: Workload = {
  name: 'Redis history',
  cannotBear: [],
  covers: [],
  start(run) {
    const { history, time, parameters } = run.world;
    for (let i = 0; i < CLIENTS; i++) {
      const name = `redis${i}`;
      const client = run.redisClient();
      const operations = new HistoryOperations(name, { ...parameters.workload, conditionPercent: 0 }, run.prng.fork());
      run.loop(async () => {
        const pipeline = Array.from({ length: run.prng.pick([1, 1, 3]) }, () => operations.next(() => 0));
        const calls = pipeline.map((operation) => history.invoke(name, operation, time.nowMs));
        const replies = await client.send(pipeline.map(commandOf));
        for (const [n, { input }] of pipeline.entries()) {
          const reply = replies[n] ?? NO_REPLY;
          const outcome = outcomeOf(reply);
          if (outcome === 'done') calls[n]?.done(resultOf(input, reply), time.nowMs);
          else calls[n]?.[outcome === 'unknown' ? 'unknown' : 'notDone'](time.nowMs);
        }
      });
    }
    return undefined;
  },
};

function commandOf({ key, input, lifetime }: Operation): Words {
  switch (input.type) {
    case 'set':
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
