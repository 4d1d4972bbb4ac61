import { expect, test } from 'vitest';
import { resolveConfig } from '../../../src/node/config/config.js';
import type { NodeOptions } from '../../../src/node/config/node-options.js';
import { derivedLimitBytes } from '../../../src/node/memory/memory-limit.js';
import { startLine } from '../../../src/node/monitoring/start-line.js';
import { NO_LIMITS } from '../../../src/platform/system/machine-limits.js';

const GIB = 1024 ** 3;
const MACHINE: NodeOptions = {
  id: 'a',
  workers: 4,
  peers: ['a=10.0.0.1:7201', 'b=10.0.0.2:7201', 'c=10.0.0.3:7201'],
  listen: '10.0.0.1:7101',
  dataDir: '/data',
};

test('a worker has its own id, ports and directory, and the code and zone of its machine', () => {
  expect(resolveConfig({ ...MACHINE, worker: 3, httpListen: 'off', redisAdvertise: 'edge:9000' }, 1)).toMatchObject({
    nodeId: 'a-w3',
    clientListen: '10.0.0.1:7103',
    httpListen: undefined,
    redisCluster: { listen: '127.0.0.1:7603', address: 'edge:9002' },
    dataFolder: '/data/worker-3',
    ecc: { k: 2, m: 1, zone: '10.0.0.1' },
  });
});

test('in the default layout, workers leave out the ports of other machines, including later ones', () => {
  expect(resolveConfig({ nodes: 3, workers: 2, worker: 2 }, 2).clientListen).toBe('127.0.0.1:7112');
  expect(resolveConfig({ nodes: 4, workers: 3, worker: 2 }, 4).clientListen).toBe('127.0.0.1:7114');
  expect(resolveConfig({ nodes: 3, workers: 21, worker: 21 }, 3).clientListen).toBe('127.0.0.1:7183');
  expect(() => resolveConfig({ nodes: 3, workers: 2 }, 11)).toThrow('n1 to n10');
});

test('one worker is an ordinary node', () => {
  expect(resolveConfig({ workers: 1 }, 1)).toEqual(resolveConfig({}, 1));
});

test('workers share the memory limit, whether it is given or derived', () => {
  expect(resolveConfig({ ...MACHINE, maxMemory: '40gb' }, 1).memoryRules.maxBytes).toBe(10 * GIB);
  const { memoryRules } = resolveConfig(MACHINE, 1, { ...NO_LIMITS, memoryBytes: 8 * GIB });
  expect(memoryRules.maxBytes).toBe(derivedLimitBytes({ limitBytes: 2 * GIB, nodes: 1 }));
});

test('the start command of a worker starts its machine', () => {
  const options = { ...MACHINE, worker: 2 };
  const line = startLine(options, resolveConfig(options, 1), 'dcache');
  expect(line).toMatch(/--id a .* --data-dir \/data --workers 4 --listen 10.0.0.1:7101$/);
});

test.each<[NodeOptions, string]>([
  [{ workers: 0 }, 'an integer from 1 to 21'],
  [{ workers: 22 }, 'a cluster has at most 63'],
  [{ mode: 'raft' }, 'omitted in raft mode'],
  [{ id: 'a'.repeat(30) }, 'shorter'],
  [{ redisListen: '10.0.0.1:7104' }, '--listen and --redis-listen would both use port 7104'],
  [{ redisListen: '10.0.0.1:65534' }, 'a port up to 65532'],
  [{ maxMemory: '4mb' }, 'at least for 4 workers'],
])('%j is refused', (changed, message) => {
  expect(() => resolveConfig({ ...MACHINE, ...changed }, 1)).toThrow(message);
});
