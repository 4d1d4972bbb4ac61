/** Connects to the Redis that a command's address, flags and environment variables name. */
import { Flags } from '@oclif/core';
import { parseDuration } from '../../admin/connection.js';
import { parseRedisAddress } from '../../transfer/redis-source/address.js';
import { RedisSource } from '../../transfer/redis-source/redis-source.js';

export const masterNameFlag = {
  'master-name': Flags.string({
    description: 'the primary to use, if the Sentinel monitors several',
    helpValue: 'NAME',
  }),
};

export function openRedis(
  url: string,
  flags: { readonly timeout: string; readonly 'master-name'?: string | undefined },
): Promise<RedisSource> {
  const address = parseRedisAddress(url, process.env.REDISCLI_AUTH);
  const sentinel = { masterName: flags['master-name'], password: process.env.DCACHE_SENTINEL_PASSWORD };
  return RedisSource.open(address, parseDuration('timeout', flags.timeout), sentinel);
}
