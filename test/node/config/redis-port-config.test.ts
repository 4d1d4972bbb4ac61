import { expect, test } from 'vitest';
import { resolveConfig } from '../../../src/node/config/config.js';
import type { NodeOptions } from '../../../src/node/config/node-options.js';

const REMOTE = { listen: '10.0.0.2:7101' };

/** The addresses that other nodes give to their clients: the plain port, the cluster port, the Sentinel port. */
function shared(options: NodeOptions): string[] {
  const { redis, redisCluster, redisSentinel } = resolveConfig(options, 1);
  return [redis, redisCluster, redisSentinel].map((port) => (port?.isShared === true ? port.address : ''));
}

test('a cluster on one machine shares its loopback ports', () => {
  expect(shared({})).toEqual(['127.0.0.1:7501', '127.0.0.1:7601', '127.0.0.1:7701']);
  expect(shared({ listen: '[::1]:7101', redisListen: '[::1]:7501' })[0]).toBe('[::1]:7501');
});

test('a node that other machines reach shares only the ports that they reach', () => {
  expect(shared(REMOTE)).toEqual(['', '', '']);
  const open = { redisListen: '0.0.0.0:7501', redisClusterListen: '0.0.0.0:7601', sentinelListen: '0.0.0.0:7701' };
  expect(shared({ ...REMOTE, ...open })).toEqual(['10.0.0.2:7501', '10.0.0.2:7601', '10.0.0.2:7701']);
});

test('each port may be advertised under another host or port', () => {
  const mapped = {
    sentinelMasterAdvertise: 'cache:6379',
    redisAdvertise: '127.0.0.1:17601',
    sentinelAdvertise: 'cache',
  };
  expect(shared({ ...REMOTE, ...mapped })).toEqual(['cache:6379', '127.0.0.1:17601', 'cache:7701']);
  expect(() => shared({ sentinelAdvertise: 'two words' })).toThrow('--sentinel-advertise');
});

test('each port can be turned off', () => {
  expect(shared({ redisListen: 'off', redisClusterListen: 'off', sentinelListen: 'off' })).toEqual(['', '', '']);
});

test('the highest base port still works, without a default Sentinel port where that would not exist', () => {
  expect(resolveConfig({ basePort: 64_900, nodes: 63 }, 35).redisSentinel?.listen).toBe('127.0.0.1:65535');
  expect(resolveConfig({ basePort: 64_900, nodes: 63 }, 36).redisSentinel).toBeUndefined();
});

test('a master name must fit into a space-separated event', () => {
  expect(resolveConfig({}, 1).sentinelName).toBe('mymaster');
  expect(resolveConfig({ sentinelName: 'cache.eu-1' }, 1).sentinelName).toBe('cache.eu-1');
  for (const sentinelName of ['', 'my master']) {
    expect(() => resolveConfig({ sentinelName }, 1)).toThrow('--sentinel-name');
  }
});

test('an IPv6 host may be advertised with or without brackets', () => {
  const mapped = {
    sentinelMasterAdvertise: 'fd00::1',
    redisAdvertise: '[fd00::1]',
    sentinelAdvertise: '[fd00::1]:26379',
  };
  expect(shared({ ...REMOTE, ...mapped })).toEqual(['[fd00::1]:7501', '[fd00::1]:7601', '[fd00::1]:26379']);
});
