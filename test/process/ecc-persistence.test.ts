/** Tests that nodes in ecc mode restart with their values. */
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { EXIT_DATA, EXIT_UNKNOWN_OUTCOME } from '../../src/base/errors.js';
import { stopCluster as requestStop } from '../../src/net/grpc/cluster-client.js';
import { expectTenfold, fillTenfold, SMALL_LIMIT } from './compressed-data.js';
import { eccScenario, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';

const RS_2_1 = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } } as const;
const KEYS = Array.from({ length: 2_000 }, (_, i) => `key:${i}`);
const valueOf = (key: string): string => key.padEnd(3_000, '.');

async function fill(scenario: Scenario): Promise<void> {
  await untilRedundant(scenario);
  const client = scenario.client();
  for (let at = 0; at < KEYS.length; at += 200) {
    await setAll(
      scenario,
      client,
      KEYS.slice(at, at + 200).map((key) => [key, valueOf(key)]),
    );
  }
  await untilRedundant(scenario);
}

async function expectAll(scenario: Scenario, ...ids: string[]): Promise<void> {
  const values = await readAll(scenario, scenario.client(...ids), KEYS);
  expect(KEYS.filter((key, i) => values[i] !== valueOf(key))).toEqual([]);
}

function valuesDirOf(scenario: Scenario, id: string): string {
  const command = scenario.startCommand(id);
  return join(scenario.folder, command[command.indexOf('--data-dir') + 1] ?? '', 'values');
}

function filesOf(scenario: Scenario, id: string): readonly string[] {
  return readdirSync(valuesDirOf(scenario, id)).map((name) => join(valuesDirOf(scenario, id), name));
}

function exitCodes(scenario: Scenario): Promise<(number | null)[]> {
  return Promise.all(scenario.founders.map(async (id) => (await scenario.node(id).exited).exitCode));
}

async function stopCluster(scenario: Scenario): Promise<(number | null)[]> {
  expect(await scenario.cli(['cluster', 'stop'])).toMatchObject({
    exitCode: 0,
    stdout: expect.stringContaining('stopped: n') as string,
  });
  return exitCodes(scenario);
}

async function restartAll(scenario: Scenario): Promise<void> {
  await Promise.all(scenario.founders.map((id) => scenario.start(id)));
  await untilRedundant(scenario);
}

eccScenario(
  'all nodes are stopped by signals, then by a command with a disk that fails, then with damage: every value is back',
  async (scenario) => {
    await scenario.startAll({ compression: 'off', persist: 'stop' });
    await fill(scenario);
    for (const id of scenario.founders) scenario.node(id).signal('SIGTERM');
    expect(await exitCodes(scenario)).toEqual([0, 0, 0]);
    expect(new Set(filesOf(scenario, 'n1').map((file) => statSync(file).mode & 0o777))).toEqual(new Set([0o600]));

    await restartAll(scenario);
    await expectAll(scenario);
    await scenario.until('the files are deleted', () =>
      scenario.founders.every((id) => filesOf(scenario, id).length === 0),
    );

    // A directory with that name makes the write fail.
    for (let group = 0; group < 12; group++) mkdirSync(join(valuesDirOf(scenario, 'n2'), `unfinished-${group}`));
    const failed = await scenario.cli(['cluster', 'stop']);
    expect(failed).toMatchObject({
      exitCode: EXIT_DATA,
      stdout: expect.stringContaining('saved and stopped: n1, n3\n') as string,
    });
    expect(failed.stderr).toMatch(/not every node has saved its values:\n {2}n2: \d+ value files could not be written/);
    expect((await exitCodes(scenario)).map((code) => code === 0)).toEqual([true, false, true]);
    expect(scenario.node('n2').output).toContain('files could not be written');
    rmSync(valuesDirOf(scenario, 'n2'), { recursive: true });
    await restartAll(scenario);
    await expectAll(scenario);

    await stopCluster(scenario);
    for (const [i, file] of filesOf(scenario, 'n1').entries()) {
      const bytes = readFileSync(file);
      writeFileSync(file, i === 0 ? bytes.fill(1, 20, 30) : bytes.fill(1, bytes.length - 10));
    }
    await restartAll(scenario);
    expect(scenario.node('n1').output).toMatch(/a value file is skipped,/);
    expect(scenario.node('n1').output).toMatch(/blocks of a value file are corrupt:/);
    await scenario.until('n1 has repaired it automatically', async () => {
      const metrics = await (await fetch(`http://${scenario.planOf('n1').http}/metrics`)).text();
      return /finding="mended"} [1-9]/.test(metrics) && /^dcache_owed_segments 0/m.test(metrics);
    });
    await expectAll(scenario);
  },
  RS_2_1,
);

eccScenario(
  'no node is stopped while one cannot write its values, unless that is forced',
  async (scenario) => {
    await scenario.startAll({ persist: 'stop' });
    await fill(scenario);
    // A file in place of the directory makes every write fail.
    rmSync(valuesDirOf(scenario, 'n2'), { recursive: true, force: true });
    writeFileSync(valuesDirOf(scenario, 'n2'), '');
    expect(await scenario.cli(['cluster', 'stop'])).toMatchObject({
      exitCode: EXIT_DATA,
      stdout: '',
      stderr: expect.stringMatching(/no node was stopped, .*: n2 cannot save .*cluster stop --force/) as string,
    });
    const address = (await scenario.untilServing()).nodes[0]?.clientAddress ?? '';
    await expect(requestStop(address, { clusterId: '', force: false, waitMs: 0 }, 10_000)).rejects.toMatchObject({
      code: 'DISK_FULL',
    });
    await expectAll(scenario);
    expect((await scenario.cli(['cluster', 'stop', '--force'])).exitCode).toBe(EXIT_DATA);
    expect(await exitCodes(scenario)).toEqual([0, EXIT_DATA, 0]);
  },
  RS_2_1,
);

eccScenario(
  'after `cluster persist off` nothing is written, and that lasts',
  async (scenario) => {
    await scenario.startAll();
    await untilRedundant(scenario);
    expect((await scenario.cli(['cluster', 'persist', 'hourly'])).stderr).toContain('off, stop, everysec or always');
    await scenario.until(
      'the write succeeds',
      async () => (await scenario.cli(['cluster', 'persist', 'off'])).exitCode === 0,
    );
    await scenario.until('all know', async () =>
      (await scenario.cli(['cluster', 'persist'])).stdout.startsWith('off:'),
    );
    expect(await stopCluster(scenario)).toEqual([0, 0, 0]);
    expect(scenario.founders.flatMap((id) => filesOf(scenario, id))).toEqual([]);
    await restartAll(scenario);
    await scenario.node('n1').waitForOutput('starts empty');
    expect((await scenario.cli(['cluster', 'persist'])).stdout).toMatch(/^off:/);
  },
  RS_2_1,
);

async function killAll(scenario: Scenario): Promise<void> {
  for (const id of scenario.founders) scenario.node(id).signal('SIGKILL');
  await exitCodes(scenario);
}

eccScenario(
  'all nodes are killed at once: `always` restores everything, and so does `everysec`, whose copies report a rollback',
  async (scenario) => {
    await scenario.startAll();
    await fill(scenario);
    await scenario.until(
      'the write succeeds',
      async () => (await scenario.cli(['cluster', 'persist', 'always'])).exitCode === 0,
    );
    await setAll(scenario, scenario.client(), [['last', 'word']]);
    await killAll(scenario);
    await restartAll(scenario);
    await expectAll(scenario);
    expect(await readAll(scenario, scenario.client(), ['last'])).toEqual(['word']);
    expect((await scenario.cli(['cluster', 'status'])).stdout).not.toContain('undone');
    expect(new Set(filesOf(scenario, 'n1').map((file) => statSync(file).mode & 0o777))).toEqual(new Set([0o600]));

    await scenario.until(
      'the write succeeds',
      async () => (await scenario.cli(['cluster', 'persist', 'everysec'])).exitCode === 0,
    );
    await killAll(scenario);
    // A copy does not share the page cache, like a disk after a power cut.
    for (const dataDir of scenario.founders.map((id) => dirname(valuesDirOf(scenario, id)))) {
      renameSync(dataDir, `${dataDir}-original`);
      cpSync(`${dataDir}-original`, dataDir, { recursive: true });
    }
    await restartAll(scenario);
    await expectAll(scenario);
    expect((await scenario.cli(['cluster', 'status'])).stdout).toContain('may have been rolled back');

    await scenario.until(
      'the write succeeds',
      async () => (await scenario.cli(['cluster', 'persist', 'stop'])).exitCode === 0,
    );
    await scenario.until('the files are deleted', () =>
      scenario.founders.every((id) => filesOf(scenario, id).length === 0),
    );
  },
  RS_2_1,
);

/** These tests require that no silent node is removed, however busy the machine is. */
const SLOW_TIMEOUTS = { 'heartbeat-timeout-ms': '20000', 'link-timeout-ms': '60000' };

async function stopBy(scenario: Scenario, id: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  scenario.node(id).signal(signal);
  await scenario.node(id).exited;
}

function quarantinedAt(scenario: Scenario, id: string): readonly string[] {
  const folder = join(dirname(valuesDirOf(scenario, id)), 'set-aside');
  const names = existsSync(folder) ? readdirSync(folder).filter((name) => !name.startsWith('pending')) : [];
  return names.flatMap((name) => readdirSync(join(folder, name)));
}

eccScenario(
  'a shutdown by signals tolerates one killed node, a start with `always` tolerates a kill of all, and a lone copy is set aside',
  async (scenario) => {
    await scenario.startAll({ ...SLOW_TIMEOUTS, persist: 'stop' });
    await fill(scenario);
    await expectAll(scenario);
    await stopBy(scenario, 'n1', 'SIGTERM');
    await stopBy(scenario, 'n2', 'SIGKILL');
    await stopBy(scenario, 'n3', 'SIGTERM');
    await restartAll(scenario);
    await expectAll(scenario);

    await stopCluster(scenario);
    await Promise.all(scenario.founders.map((id) => scenario.start(id, { persist: 'always' })));
    await setAll(scenario, scenario.client(), [['first', 'word']]);
    await killAll(scenario);
    await restartAll(scenario);
    await expectAll(scenario);
    expect(await readAll(scenario, scenario.client(), ['first'])).toEqual(['word']);
    expect(scenario.founders.flatMap((id) => quarantinedAt(scenario, id))).toEqual([]);

    await stopCluster(scenario);
    for (const id of ['n1', 'n2']) rmSync(valuesDirOf(scenario, id), { recursive: true });
    await restartAll(scenario);
    await scenario.node('n3').waitForOutput('value files are set aside');
    expect(quarantinedAt(scenario, 'n3')).toHaveLength(12);
  },
  RS_2_1,
);

eccScenario(
  'volume snapshots from three moments come back with every key that all of them have, and the rollback is reported',
  async (scenario) => {
    await scenario.startAll({ ...SLOW_TIMEOUTS, ...SMALL_LIMIT, persist: 'always' });
    await untilRedundant(scenario);
    await fillTenfold(scenario);
    await fill(scenario);
    const dataDirOf = (id: string): string => dirname(valuesDirOf(scenario, id));
    for (const id of scenario.founders) {
      scenario.node(id).signal('SIGSTOP');
      cpSync(dataDirOf(id), `${dataDirOf(id)}-snapshot`, { recursive: true });
      scenario.node(id).signal('SIGCONT');
      for (const round of [1, 2, 3])
        await setAll(
          scenario,
          scenario.client(),
          KEYS.slice(0, 200).map((key) => [`${key}:${round}`, id]),
        );
    }
    await killAll(scenario);
    for (const id of scenario.founders) {
      rmSync(dataDirOf(id), { recursive: true });
      cpSync(`${dataDirOf(id)}-snapshot`, dataDirOf(id), { recursive: true });
    }
    await restartAll(scenario);
    await expectAll(scenario);
    await expectTenfold(scenario);
    expect((await scenario.cli(['cluster', 'status'])).stdout).toContain('may have been rolled back');
    await scenario.node('n3').waitForOutput('value files are set aside');
    expect(quarantinedAt(scenario, 'n3')).toContain('journal-1');
  },
  RS_2_1,
);

eccScenario(
  'nodes that take long to save after `cluster stop` get a grace period, and stay live but not ready',
  async (scenario) => {
    await scenario.startAll({ compression: 'off', 'log-level': 'info', persist: 'stop' });
    await untilRedundant(scenario);
    const client = scenario.client();
    for (const key of KEYS.slice(0, 160)) await setAll(scenario, client, [[`large:${key}`, key.padEnd(500_000, '.')]]);
    // Nodes report their size once a second.
    const uptimeMs = async (): Promise<number> => (await scenario.untilServing()).nodes[0]?.uptimeMs ?? 0;
    const filledAtMs = await uptimeMs();
    await scenario.until('the sizes are reported', async () => (await uptimeMs()) > filledAtMs + 2_000);
    for (const id of scenario.founders) {
      mkdirSync(valuesDirOf(scenario, id), { recursive: true });
      // Opening a pipe without a reader never ends.
      execFileSync('mkfifo', [join(valuesDirOf(scenario, id), 'unfinished-1')]);
    }
    expect(await scenario.cli(['cluster', 'stop', '--wait', '1s'])).toMatchObject({
      exitCode: EXIT_UNKNOWN_OUTCOME,
      stderr: expect.stringContaining('n2: it is still stopping after') as string,
    });
    await scenario.until('n1 is saving', () => existsSync(join(valuesDirOf(scenario, 'n1'), 'group-0')));
    const statusOf = async (path: string): Promise<number> =>
      (await fetch(`http://${scenario.planOf('n1').http}/${path}`)).status;
    expect(await Promise.all(['livez', 'metrics', 'healthz', 'readyz'].map(statusOf))).toEqual([200, 200, 503, 503]);
    await scenario.until(
      'all nodes are listed',
      () => scenario.founders.flatMap((id) => scenario.node(id).output.match(/begin-restart/g) ?? []).length >= 3,
    );
  },
  RS_2_1,
);
