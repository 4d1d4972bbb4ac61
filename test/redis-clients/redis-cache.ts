/** A Redis client whose errors report the outcome of a write, which the Redis port puts at the start of each error. */
import { Redis, ReplyError, type RedisOptions } from 'ioredis';
import { DcacheError } from '../../src/base/errors.js';
import type { LoadClient } from '../process/load/load.js';
import { errorOfReply } from '../support/redis-errors.js';

export class RedisCache implements LoadClient {
  private readonly redis: Redis;

  /** @param address host:port. Connects at once. */
  constructor(address: string, options: RedisOptions = {}) {
    const [host = '', port = ''] = address.split(':');
    this.redis = new Redis({ host, port: Number(port), ...options });
    this.redis.on('error', () => undefined); // The requests report their own failures.
  }

  set(key: string, value: string): Promise<unknown> {
    return this.ask((redis) => redis.set(key, value));
  }

  async get(key: string): Promise<string | undefined> {
    return (await this.ask((redis) => redis.get(key))) ?? undefined;
  }

  increment(key: string): Promise<number> {
    return this.ask((redis) => redis.incr(key));
  }

  close(): void {
    this.redis.disconnect();
  }

  private async ask<T>(work: (redis: Redis) => Promise<T>): Promise<T> {
    if (this.redis.status === 'end') throw new DcacheError('UNREACHABLE', 'nothing was sent');
    try {
      return await work(this.redis);
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      if (error instanceof ReplyError) throw errorOfReply(message);
      throw new DcacheError('OUTCOME_UNKNOWN', message, { cause: error });
    }
  }
}
