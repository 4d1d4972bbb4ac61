/** Tests the output of `cluster status --watch` and `doctor` while the cluster changes. */
import { expect } from 'vitest';
import type { Finding } from '../../src/cli/doctor/finding.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import type { Overview } from '../../src/service/reports/status/overview.js';
import { scenario, type Scenario } from './harness.js';

/** Reports of `status --watch --json`, or the errors that it showed instead. */
type WatchOutput = Partial<ClusterReport> & { readonly error?: { readonly code: string } };

function parseReports(stdout: string): WatchOutput[] {
  const completeLines = stdout.slice(0, stdout.lastIndexOf('\n') + 1);
  return completeLines.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line) as WatchOutput]));
}

async function doctor(
  scenario: Scenario,
  ...args: string[]
): Promise<{ exitCode: number | null; findings: Finding[] }> {
  const every = ['doctor', '--json', '--nodes', '1', '--endpoints', scenario.endpoints.join(','), ...args];
  const { exitCode, stdout } = await scenario.cli(every);
  return { exitCode, findings: (JSON.parse(stdout) as { findings: Finding[] }).findings };
}

scenario(
  'status --watch shows a node go and come back, outlives the whole cluster, and ends with Ctrl-C',
  async (scenario) => {
    await scenario.startAll();
    const leader = await scenario.leader();
    const follower = leader === 'n3' ? 'n2' : 'n3';
    const endpoints = ['--endpoints', scenario.endpoints.join(',')];
    const watch = scenario.spawn('watch', ['cluster', 'status', '--watch', '--json', ...endpoints]);
    const last = (): WatchOutput | undefined => parseReports(watch.stdout).at(-1);
    const untilShown = (what: string, holds: (report: WatchOutput) => boolean): Promise<boolean> =>
      scenario.until(`the watcher sees ${what}`, () => {
        const report = last();
        return report !== undefined && holds(report);
      });

    await untilShown('three nodes', ({ up }) => up === 3);
    await scenario.node(follower).kill();
    await untilShown(`${follower} down`, ({ up, nodes = [] }) => {
      return up === 2 && nodes.some((node) => node.nodeId === follower && !node.up);
    });
    await scenario.start(follower);
    await untilShown(`${follower} up again`, ({ up }) => up === 3);

    await Promise.all(['n1', 'n2', 'n3'].map((id) => scenario.node(id).kill()));
    await untilShown('that no node is reachable', ({ error }) => error?.code === 'UNREACHABLE');
    await Promise.all(['n1', 'n2', 'n3'].map((id) => scenario.start(id)));
    await untilShown('three nodes again', ({ up }) => up === 3);

    watch.signal('SIGINT');
    expect(await watch.exited).toEqual({ exitCode: 0, signal: null });
    expect(watch.stderr).toBe('');
  },
);

scenario(
  'doctor names a node that is down with the command that starts it, and finds nothing when all is well',
  async (scenario) => {
    await scenario.startAll();
    const problems = (findings: readonly Finding[]): Finding[] => findings.filter(({ state }) => state === 'problem');

    const healthy = await doctor(scenario);
    expect(problems(healthy.findings)).toEqual([]);
    expect(healthy.exitCode).toBe(0);
    expect(healthy.findings.map(({ check }) => check)).toEqual(
      expect.arrayContaining([
        'Node',
        'lmdb',
        'reed-solomon',
        'data directory',
        'cluster',
        'clock of n1',
        'clock of n3',
      ]),
    );

    await scenario.node('n2').kill();
    await scenario.until('n2 is detected as down', async () => (await scenario.status('n1'))?.up === 2);
    const degraded = await doctor(scenario);
    expect(degraded.exitCode).toBe(1);
    expect(problems(degraded.findings)).toMatchObject([
      { check: `endpoint ${scenario.planOf('n2').client}`, message: 'unreachable' },
    ]);
    expect(degraded.findings.find(({ check }) => check === 'cluster')).toMatchObject({
      state: 'warning',
      fix: expect.stringMatching(/dcache node start --id n2 .* --data-dir \S+\/data-n2 /) as string,
    });

    const text = await scenario.cli(['doctor', '--nodes', '1', '--endpoints', scenario.endpoints.join(',')]);
    expect(text).toMatchObject({ exitCode: 1, stderr: '' });
    expect(text.stdout).toMatch(/fix: \S*dcache node start --id n2 .* --data-dir /);
    expect(text.stdout).toMatch(/1 problem, /);
  },
);

scenario(
  'top shows a node that is down, with the command that starts it, and continues without it',
  async (scenario) => {
    await scenario.startAll();
    await scenario.node('n2').kill();
    await scenario.until('n2 is detected as down', async () => (await scenario.status('n1'))?.up === 2);
    const { exitCode, stdout } = await scenario.cli(['top', '--json']);
    expect(exitCode).toBe(0);
    const { serves, findings, nodes } = JSON.parse(stdout) as Overview;
    expect(serves).toBe(true);
    expect(findings[0]?.text).toContain('n2 is unreachable');
    expect(findings[0]?.toDo[0]).toContain('dcache node start --id n2');
    expect(nodes.map(({ up }) => up)).toEqual([true, false, true]);
  },
);
