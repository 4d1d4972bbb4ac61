/**
 * Tests `dcache bench` as a user runs it: on clusters that it starts, on a running cluster, and with invalid arguments.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { notInstalled } from '../../src/bench/compare/compare.js';
import type { CompareReport } from '../../src/bench/report/compare-report.js';
import type { RunReport } from '../../src/bench/report/run-report.js';
import { needs } from '../support/requirements.js';
import { retryTransient } from '../support/retry-transient.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';

/** The tests run sequentially, because each has a cluster under load. */
function scenario(name: string, play: (scenario: Scenario) => Promise<void>): void {
  test(name, { timeout: SCENARIO_TIMEOUT_MS }, () => runScenario(play, { mode: 'raft', nodes: 1 }));
}

/** The command creates its temporary directories inside the scenario's. */
const inside = (scenario: Scenario): { env: Record<string, string> } => ({ env: { TMPDIR: scenario.folder } });
const leftovers = (scenario: Scenario): string[] =>
  readdirSync(scenario.folder).filter((name) => name.startsWith('dcache-'));
const isAlive = (pid: number): boolean => existsSync(`/proc/${pid}`);

scenario(
  'a benchmark starts a cluster, kills and restarts a node, reports all of it as JSON, and leaves nothing',
  async (scenario) => {
    const faults = ['--kill', 'n2@500ms', '--restart', 'n2@2s'];
    const load = ['--rate', '300', '--keys', '500', '--duration', '6s', '--warm-up', '300ms', '--window', '500ms'];
    const args = [
      'bench',
      'run',
      '--spawn',
      'ecc',
      '--k',
      '2',
      '--m',
      '1',
      '--workload',
      'forerunner-a',
      ...load,
      ...faults,
    ];
    const answer = await scenario.cli([...args, '--output', 'run.json', '--timeout', '20s'], inside(scenario));
    expect(answer.stderr).toMatch(/kill n2[^]*restart n2/);
    expect(answer.exitCode, answer.stderr).toBe(0);
    expect(answer.stdout).toMatch(/forerunner-a .* open loop, on ecc RS\(2,1\), 3 nodes/);

    const report = JSON.parse(readFileSync(join(scenario.folder, 'run.json'), 'utf8')) as RunReport;
    expect(report).toMatchObject({
      schema: 'dcache.bench.run',
      version: 1,
      target: { kind: 'spawned', mode: 'ecc', nodes: 3, k: 2, m: 1, tolerates: 1, proxied: false },
      workload: { name: 'forerunner-a', keys: 500, keyBytes: 16, valueBytes: 100 },
      load: { type: 'open', perSecond: 300 },
    });
    const failed = Object.values(report.total.failed).reduce((sum, count) => sum + count, 0);
    expect(report.total.answered + failed).toBe(1800);
    expect(report.total.missing).toBe(0);
    expect((report.byOperation.get?.answered ?? 0) + (report.byOperation.set?.answered ?? 0)).toBe(
      report.total.answered,
    );
    expect(report.timeline).toHaveLength(12);
    expect(report.longestStallMs).toBeGreaterThan(0);
    expect(report.faults.map(({ type, nodes }) => [type, ...nodes])).toEqual([
      ['kill', 'n2'],
      ['restart', 'n2'],
    ]);
    expect(report.recoveries.map(({ nodeId }) => nodeId)).toEqual(['n2']);
    expect(report.nodes.map(({ nodeId }) => nodeId)).toEqual(['n1', 'n2', 'n3']);
    expect(report.nodes[1]?.samples.some(({ up, storeBytes }) => !up && storeBytes === null)).toBe(true);
    expect(report.nodes[0]?.samples.at(-1)?.storeBytes).toBeGreaterThan(0);
    expect(report.memory.storeBytes).toBeGreaterThan(report.memory.floorBytes);
    expect(report.memory).toMatchObject({
      entries: 500,
      payloadBytes: 58_000,
      floorBytes: 87_000,
      replicationBytes: 116_000,
    });
    expect(leftovers(scenario)).toEqual([]);
  },
);

scenario('a benchmark on a running cluster leaves its other keys alone and removes its own', async (scenario) => {
  await scenario.startAll();
  const client = scenario.client();
  await retryTransient(() => client.set('fruit', 'cherry'));
  const endpoints = ['--endpoints', scenario.endpoints.join(',')];
  const load = [
    '--workload',
    'ycsb-d',
    '--keys',
    '200',
    '--value-bytes',
    '50',
    '--clients',
    '8',
    // One request in twenty is an insert, so even a busy machine must reach some.
    '--duration',
    '2s',
  ];
  const answer = await scenario.cli(
    ['bench', 'run', ...endpoints, ...load, '--warm-up', '0s', '--json'],
    inside(scenario),
  );
  expect(answer.exitCode, answer.stdout + answer.stderr).toBe(0);
  const report = JSON.parse(answer.stdout) as RunReport;
  expect(report).toMatchObject({
    target: { kind: 'running', mode: 'raft', nodes: 1, tolerates: 0 },
    load: { type: 'closed', clients: 8 },
  });
  expect(report.total).toMatchObject({ failed: {}, missing: 0 });
  expect(report.byOperation.insert?.answered).toBeGreaterThan(0);
  expect(report.memoryAfter.entries).toBe(200 + (report.byOperation.insert?.answered ?? 0));
  expect(await client.count()).toBe(1);
  expect(await client.get('fruit')).toBe('cherry');
});

scenario('Ctrl-C ends a benchmark, the cluster that it started and its data', async (scenario) => {
  const args = ['bench', 'run', '--spawn', 'raft', '--nodes', '1', '--keys', '100', '--duration', '10m'];
  const child = scenario.spawn('bench', args, inside(scenario));
  await child.waitForOutput('measuring');
  const nodes = readdirSync('/proc').filter(
    (pid) => /^\d+$/.test(pid) && commandOf(pid).includes(join(scenario.folder, 'dcache-bench')),
  );
  expect(nodes).toHaveLength(1);
  child.signal('SIGINT');
  expect(await child.exited).toEqual({ exitCode: 3, signal: null });
  expect(child.stderr).toMatch(
    /error: interrupted by SIGINT; all started processes were stopped and their data removed/,
  );
  expect(nodes.map(Number).filter(isAlive)).toEqual([]);
  expect(leftovers(scenario)).toEqual([]);
});

scenario('a benchmark that cannot be is refused before anything is started', async (scenario) => {
  const refusals: [string[], number, RegExp][] = [
    [['--workload', 'ycsb-z'], 2, /there is no workload "ycsb-z"; it is one of/],
    [['--endpoints', '127.0.0.1:1'], 3, /no node is reachable at 127\.0\.0\.1:1; start a cluster/],
    [['--kill', 'n1@1s'], 2, /--kill applies only to nodes that this command starts; add --spawn/],
    [['--spawn', 'ecc', '--output', 'missing/run.json'], 2, /--output: the directory missing does not exist/],
  ];
  for (const [flags, exitCode, message] of refusals) {
    const answer = await scenario.cli(['bench', 'run', ...flags], inside(scenario));
    expect(answer.stderr).toMatch(message);
    expect(answer.exitCode, answer.stderr).toBe(exitCode);
  }
  expect(leftovers(scenario)).toEqual([]);
});

const RIVALS = ['redis', 'memcached', 'etcd'] as const;

/** If none of them is installed, there is nothing to compare with. */
const installed = RIVALS.filter((name) => notInstalled([name]).length === 0);

test(
  'a comparison starts every installed system, sends all the same requests, and cleans up',
  { ...needs(`one of ${RIVALS.join(', ')}`, installed.length > 0), timeout: SCENARIO_TIMEOUT_MS },
  () =>
    runScenario(async (scenario) => {
      const systems = ['raft', ...installed];
      const small = [
        '--k',
        '1',
        '--m',
        '0',
        '--keys',
        '50',
        '--clients',
        '4',
        '--round',
        '100ms',
        '--warm-up',
        '200ms',
      ];
      const args = ['bench', 'compare', '--only', systems.join(','), '--workload', 'ycsb-f', ...small];
      const answer = await scenario.cli([...args, '--output', 'compare.json'], inside(scenario));
      expect(answer.exitCode, answer.stderr).toBe(0);
      expect(answer.stdout).toContain('A ratio is shown when');
      const report = JSON.parse(readFileSync(join(scenario.folder, 'compare.json'), 'utf8')) as CompareReport;
      expect(report).toMatchObject({ schema: 'dcache.bench.compare', version: 1, clients: 4, warmUpMs: 200 });
      expect(report.systems.map(({ system }) => system)).toEqual(systems);
      for (const { name, rounds, bytesPerEntry, tolerates, memoryAfter } of report.systems) {
        expect(rounds, name).toHaveLength(5);
        expect(tolerates, name).toBe(0);
        expect(bytesPerEntry, name).toBeGreaterThan(0);
        if (process.platform === 'linux') expect(memoryAfter?.residentBytes, name).toBeGreaterThan(0);
        for (const { perSecond } of rounds) expect(perSecond, name).toBeGreaterThan(0);
      }
      expect(leftovers(scenario)).toEqual([]);
    }),
);

function commandOf(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8');
  } catch {
    return ''; // exited meanwhile
  }
}
