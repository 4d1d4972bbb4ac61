/** Resolves the settings of the three ports that speak the Redis protocol: where each listens, and where clients reach it. */
import { isIPv6 } from 'node:net';
import { bracketed, isLoopback, parseAddress } from '../../base/address.js';
import type { DefaultNode } from '../../core/cluster/default-layout.js';
import type { NodeOptions } from './node-options.js';
import { address, invalid } from './option-checks.js';
import { SETTINGS } from './settings.js';

export interface RedisPortConfig {
  readonly listen: string;
  /** Whether a setting names the port. A default port that is taken is skipped with a warning. */
  readonly isRequested: boolean;
  /** The address that clients are given. */
  readonly address: string;
  /** Whether other nodes may give that address to their clients. A loopback port of a node that other machines reach is not shared. */
  readonly isShared: boolean;
}

/** A port that is turned off is undefined. */
export interface RedisPortsConfig {
  readonly redis: RedisPortConfig | undefined;
  readonly redisCluster: RedisPortConfig | undefined;
  readonly redisSentinel: RedisPortConfig | undefined;
  /** The master name that the Sentinel port answers to. */
  readonly sentinelName: string;
}

type ListenSetting = 'redisListen' | 'redisClusterListen' | 'sentinelListen';
type AdvertiseSetting = 'redisAdvertise' | 'sentinelAdvertise' | 'sentinelMasterAdvertise';

/** Resolves the three ports from the options and defaults. Throws CONFIG_INVALID. */
export function resolveRedisPorts(
  options: NodeOptions,
  defaults: DefaultNode,
  advertiseHost: string,
): RedisPortsConfig {
  const resolve = (setting: ListenSetting, advertiseSetting: AdvertiseSetting): RedisPortConfig | undefined => {
    const isRequested = options[setting] !== undefined;
    const text = options[setting] ?? defaults[setting];
    // With the highest values of --base-port, the default Sentinel port is out of range.
    if (text === 'off' || (!isRequested && parseAddress(text) === undefined)) return undefined;
    const listen = address(setting, text, 'host:port, or off');
    const { host = '', port = 0 } = parseAddress(listen) ?? {};
    const advertised = options[advertiseSetting];
    if (advertised !== undefined) {
      const given = isIPv6(advertised) ? bracketed(advertised) : advertised;
      const full = parseAddress(given) === undefined ? `${given}:${port}` : given;
      return { listen, isRequested, address: address(advertiseSetting, full, 'host, or host:port'), isShared: true };
    }
    if (isLoopback(host)) return { listen, isRequested, address: listen, isShared: isLoopbackHost(advertiseHost) };
    return { listen, isRequested, address: `${advertiseHost}:${port}`, isShared: true };
  };
  const sentinelName = options.sentinelName ?? SETTINGS.sentinelName.default;
  if (!/^[\w.:-]{1,128}$/.test(sentinelName)) {
    throw invalid('sentinelName', sentinelName, 'up to 128 letters, digits, dots, colons, dashes and underscores');
  }
  return {
    redis: resolve('redisListen', 'sentinelMasterAdvertise'),
    redisCluster: resolve('redisClusterListen', 'redisAdvertise'),
    redisSentinel: resolve('sentinelListen', 'sentinelAdvertise'),
    sentinelName,
  };
}

/** Returns whether an advertised host is loopback. An IPv6 host has brackets. */
function isLoopbackHost(host: string): boolean {
  return isLoopback(host.replace(/^\[|\]$/g, ''));
}
