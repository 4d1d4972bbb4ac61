import { describe, expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { resolveConfig } from '../../../src/node/config/config.js';
import type { NodeOptions } from '../../../src/node/config/node-options.js';
import { DerivedMemoryRules } from '../../../src/node/memory/memory-limit.js';
import { logLimits } from '../../../src/node/start-node.js';
import { cgroupMemoryBytes } from '../../../src/platform/system/machine-limits.js';

const MIB = 1024 ** 2;
const PEERS = ['n1=10.0.0.1:7201', 'n2=10.0.0.2:7201', 'n3=10.0.0.3:7201'];

function limitMib(cgroupMib: number, options: NodeOptions = { peers: PEERS }): number {
  return resolveConfig(options, 1, { memoryBytes: cgroupMib * MIB, openFiles: Infinity }).memoryRules.maxBytes / MIB;
}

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
    expect([260, 512, 1_024, 4_096, Infinity].map((mib) => limitMib(mib))).toEqual([44, 161, 622, 3_387, Infinity]);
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
    expect(() => limitMib(Infinity, { eviction: 'lru' })).toThrow('nothing would ever be evicted');
  });

  test('the limit rises to existing data, and for a resync only up to the cgroup limit', () => {
    const rules = new DerivedMemoryRules(
      { maxBytes: 161 * MIB, policy: 'noeviction' },
      { limitBytes: 512 * MIB, nodes: 1 },
    );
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
