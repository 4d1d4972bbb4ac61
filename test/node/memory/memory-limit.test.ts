import { describe, expect, test } from 'vitest';
import { assert } from '../../../src/base/assert.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { resolveConfig } from '../../../src/node/config/config.js';
import type { NodeOptions } from '../../../src/node/config/node-options.js';
import { DerivedMemoryRules } from '../../../src/node/memory/memory-limit.js';
import { logLimits } from '../../../src/node/start-node.js';
import {
  cgroupMemoryBytes,
  type MachineLimits,
  NO_LIMITS,
  readMachineLimits,
} from '../../../src/platform/system/machine-limits.js';

const MIB = 1024 ** 2;
const PEERS = ['n1=10.0.0.1:7201', 'n2=10.0.0.2:7201', 'n3=10.0.0.3:7201'];

function limitMib(cgroupMib: number, options: NodeOptions = { peers: PEERS }): number {
  return resolveConfig(options, 1, { memoryBytes: cgroupMib * MIB, openFiles: Infinity }).memoryRules.maxBytes / MIB;
}

const MACHINE = { memoryBytes: 16_384 * MIB, heapLimitBytes: 4_096 * MIB, hosts: ['Alder', '10.0.0.1', '10.1.0.1'] };

function derived(options: NodeOptions, limits: Partial<MachineLimits> = {}): DerivedMemoryRules {
  const { memoryRules } = resolveConfig(options, 1, { ...NO_LIMITS, machine: MACHINE, ...limits });
  assert(memoryRules instanceof DerivedMemoryRules, 'the limit is derived');
  return memoryRules;
}

const peersAt = (...hosts: string[]): string[] => hosts.map((host, i) => `n${i + 1}=${host}:${7201 + i}`);

function warningsIn(cgroupMib: number, options: NodeOptions): string[] {
  const warnings: string[] = [];
  const config = resolveConfig({ peers: PEERS, ...options }, 1, { memoryBytes: cgroupMib * MIB, openFiles: Infinity });
  logLimits(config, { ...NULL_LOGGER, warn: (_, message) => void warnings.push(message) });
  return warnings;
}

describe('the memory limit of a cgroup', () => {
  const limitOf = (files: Readonly<Record<string, string>>): number => cgroupMemoryBytes((path) => files[path]);

  test('is the lowest of the cgroup and its ancestors', () => {
    const files = {
      '/proc/self/cgroup': '0::/pod/container\n',
      '/sys/fs/cgroup/pod/container/memory.max': 'max\n',
      '/sys/fs/cgroup/pod/memory.max': '2000\n',
    };
    expect(limitOf(files)).toBe(2_000);
    expect(limitOf({ ...files, '/sys/fs/cgroup/pod/container/memory.high': '1000\n' })).toBe(1_000);
  });

  test('is found in a v1 container that sees the path of its host, and a reservation is not a limit', () => {
    const files = {
      '/proc/self/cgroup': '5:cpu:/other\n4:memory:/docker/abc\n',
      '/sys/fs/cgroup/memory/memory.limit_in_bytes': '3000\n',
      '/sys/fs/cgroup/memory/memory.soft_limit_in_bytes': '1000\n',
    };
    expect([limitOf(files), limitOf({})]).toEqual([3_000, Infinity]);
  });
});

describe('without --max-memory', () => {
  test('the limit leaves memory for the process, as docs/operations/sizing.md lists it', () => {
    expect([260, 512, 1_024, 4_096].map((mib) => limitMib(mib))).toEqual([44, 161, 622, 3_387]);
  });

  test('the nodes of the default layout share their cgroup', () => {
    expect(limitMib(5 * 1_024, { nodes: 5 })).toBe(622);
  });

  test('every cgroup limit gives a valid one', () => {
    expect(limitMib(64, { k: 6, m: 3 })).toBeGreaterThan(64 / 9 / 6);
    expect(limitMib(100_000, { mode: 'raft', peers: PEERS })).toBe(16 * 1_024);
  });

  test('eviction needs no flag under a cgroup limit', () => {
    expect(limitMib(512, { peers: PEERS, eviction: 'lru' })).toBe(161);
  });

  test('the limit rises to existing data, and for a resync only up to the cgroup limit', () => {
    const rules = derived({ peers: PEERS }, { memoryBytes: 512 * MIB });
    const raise = (mib: number, isResyncing: boolean): number | false =>
      rules.raise(mib * MIB, isResyncing) && rules.maxBytes / MIB;
    expect([raise(200, false), raise(301, false), raise(0, true), raise(0, true), raise(0, true)]).toEqual([
      312,
      338,
      507,
      512,
      false,
    ]);
  });
});

describe('without --max-memory or a cgroup limit', () => {
  test.each(['ecc', 'raft'])('a node in %s mode derives its limit from this machine, and may evict', (mode) => {
    const limits = { ...readMachineLimits(), memoryBytes: Infinity };
    const { maxBytes, policy } = derived({ mode, eviction: 'lru', nodes: 3 }, limits);
    expect([3 * maxBytes < (limits.machine?.memoryBytes ?? 0), policy]).toEqual([true, 'lru']);
  });

  test('the limit leaves a quarter of the machine to others, as docs/operations/sizing.md lists it', () => {
    expect([{ peers: PEERS }, { nodes: 5 }].map((options) => derived(options).maxBytes / MIB)).toEqual([10_760, 1_912]);
  });

  test('the limit is one that the JavaScript heap can hold', () => {
    const machine = { ...MACHINE, memoryBytes: 2 ** 42 };
    expect(derived({ peers: PEERS }, { machine }).maxBytes).toBeLessThan(2 ** 39);
  });

  test.each<[string, NodeOptions, number]>([
    ['the default layout', { nodes: 3 }, 3],
    ['the default layout and a node added to it', { nodes: 3, id: 'n4' }, 4],
    ['the workers of the default layout', { nodes: 3, workers: 2, worker: 2 }, 6],
    ['the workers of one machine', { peers: PEERS, workers: 4, worker: 3 }, 4],
    ['peers on loopback', { peers: peersAt('127.0.0.1', '127.0.0.2', 'localhost', '[::1]') }, 4],
    ["peers at the host of the node's own entry", { peers: peersAt('a.example', 'b.example', 'a.example') }, 2],
    ["peers at the machine's name and addresses", { peers: peersAt('10.0.0.1', 'alder', '10.1.0.1', '10.0.0.2') }, 3],
    [
      'an added node and a peer at its advertised host',
      { id: 'n9', advertiseHost: 'b', peers: peersAt('a', 'b', 'c') },
      2,
    ],
  ])('the machine is shared by %s', (_, options, nodes) => {
    expect(derived(options).pool.nodes).toBe(nodes);
    expect(derived(options, { memoryBytes: 8_192 * MIB }).pool).toMatchObject({ source: 'cgroup', nodes });
  });

  test('a node makes room for a member that is added on its machine, unless that would cost data', () => {
    const rules = derived({ peers: PEERS });
    const members = (...hosts: string[]) =>
      hosts.map((host, i) => ({ nodeId: `n${i + 1}`, controlAddress: `${host}:1` }));
    expect(rules.shareWith(members('10.0.0.1', '10.0.0.2'), 0)).toBe(false);
    expect(rules.shareWith(members('10.0.0.1', '10.0.0.1'), 5_000 * MIB)).toBe(false);
    expect(rules.shareWith(members('10.0.0.1', '10.0.0.1'), 1_000 * MIB)).toBe(true);
    expect(rules.maxBytes / MIB).toBe(5_230);
  });

  test('in raft mode the limit rises to existing data, but never above the limit under which that was stored', () => {
    const rules = derived({ mode: 'raft', nodes: 5 });
    const keep = (mib: number, earlierMib: number) => rules.keep(mib * MIB, earlierMib * MIB) && rules.maxBytes / MIB;
    expect([keep(1_000, Infinity), keep(2_000, Infinity), keep(2_400, 2_600)]).toEqual([false, 2_500, 2_600]);
  });

  test('eviction is refused only with --max-memory off', () => {
    expect(() => resolveConfig({ eviction: 'lru' }, 1)).not.toThrow();
    expect(() => derived({ eviction: 'lru', maxMemory: 'off' })).toThrow('nothing would ever be evicted');
  });
});

test('--max-memory overrides the cgroup, also to have no limit', () => {
  expect(['400mb', 'off'].map((maxMemory) => limitMib(512, { maxMemory }))).toEqual([400, Infinity]);
});

test('only raft mode is limited to 16 GiB, and says so', () => {
  expect([limitMib(100_000), warningsIn(100_000, {})]).toEqual([89_700, []]);
  expect(warningsIn(100_000, { mode: 'raft' })).toEqual([
    expect.stringMatching(/16.0 GiB of the 87.6 GiB .* --mode ecc/),
  ]);
  expect(warningsIn(16_000, { mode: 'raft' })).toEqual([]);
  expect(limitMib(Infinity, { mode: 'raft', maxMemory: '16gb' })).toBe(16_384);
  expect(() => limitMib(Infinity, { mode: 'raft', maxMemory: '17gb' })).toThrow(/to 16gb, .* --mode ecc/);
});

test('a node warns if its limit leaves less of the cgroup than docs/operations/sizing.md advises', () => {
  expect(warningsIn(1_024, { maxMemory: '724mb' })).toEqual([]);
  expect(warningsIn(1_024, { maxMemory: '725mb' })).toEqual([expect.stringContaining('leave 300.0 MiB per node')]);
});
