/** Tests that nodes in ecc mode restart with their values. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { eccScene, setAll, untilRedundant } from './ecc-scene.js';
import { readAll, type Scene } from './harness.js';

const RS_2_1 = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } } as const;
const KEYS = Array.from({ length: 2_000 }, (_, i) => `key:${i}`);
const valueOf = (key: string): string => key.padEnd(3_000, '.');

async function fill(scene: Scene): Promise<void> {
  await untilRedundant(scene);
  const client = scene.client();
  for (let at = 0; at < KEYS.length; at += 200) {
    await setAll(
      scene,
      client,
      KEYS.slice(at, at + 200).map((key) => [key, valueOf(key)]),
    );
  }
  await untilRedundant(scene);
}

async function expectAll(scene: Scene, ...ids: string[]): Promise<void> {
  const values = await readAll(scene, scene.client(...ids), KEYS);
  expect(KEYS.filter((key, i) => values[i] !== valueOf(key))).toEqual([]);
}

function folderOf(scene: Scene, id: string): string {
  const command = scene.startCommand(id);
  return join(scene.folder, command[command.indexOf('--data-dir') + 1] ?? '', 'values');
}

function filesOf(scene: Scene, id: string): readonly string[] {
  return readdirSync(folderOf(scene, id)).map((name) => join(folderOf(scene, id), name));
}

function exitCodes(scene: Scene): Promise<(number | null)[]> {
  return Promise.all(scene.founders.map(async (id) => (await scene.node(id).ended).exitCode));
}

async function stopCluster(scene: Scene): Promise<(number | null)[]> {
  expect((await scene.cli(['cluster', 'stop'])).stdout).toContain('stopping: n');
  return exitCodes(scene);
}

async function startAgain(scene: Scene): Promise<void> {
  await Promise.all(scene.founders.map((id) => scene.start(id)));
  await untilRedundant(scene);
}

eccScene(
  'all nodes are stopped by signals, then by a command with a disk that fails, then with damage: every value is back',
  async (scene) => {
    await scene.startAll();
    await fill(scene);
    for (const id of scene.founders) scene.node(id).signal('SIGTERM');
    expect(await exitCodes(scene)).toEqual([0, 0, 0]);
    expect(new Set(filesOf(scene, 'n1').map((file) => statSync(file).mode & 0o777))).toEqual(new Set([0o600]));

    await startAgain(scene);
    await expectAll(scene);
    await scene.until('the files are gone', () => scene.founders.every((id) => filesOf(scene, id).length === 0));

    // A directory with that name makes the write fail.
    for (let group = 0; group < 12; group++) mkdirSync(join(folderOf(scene, 'n2'), `unfinished-${group}`));
    expect((await stopCluster(scene)).map((code) => code === 0)).toEqual([true, false, true]);
    expect(scene.node('n2').output).toContain('files could not be written');
    rmSync(folderOf(scene, 'n2'), { recursive: true });
    await startAgain(scene);
    await expectAll(scene);

    await stopCluster(scene);
    for (const [i, file] of filesOf(scene, 'n1').entries()) {
      const bytes = readFileSync(file);
      writeFileSync(file, i === 0 ? bytes.fill(1, 20, 30) : bytes.fill(1, bytes.length - 10));
    }
    await startAgain(scene);
    expect(scene.node('n1').output).toMatch(/a value file is skipped,/);
    expect(scene.node('n1').output).toMatch(/blocks of a value file are corrupt:/);
    await scene.until('n1 has repaired it by itself', async () => {
      const metrics = await (await fetch(`http://${scene.planOf('n1').http}/metrics`)).text();
      return /finding="mended"} [1-9]/.test(metrics) && /^dcache_owed_segments 0/m.test(metrics);
    });
    await expectAll(scene);
  },
  RS_2_1,
);

eccScene(
  'after `cluster persist off` nothing is written, and that lasts',
  async (scene) => {
    await scene.startAll();
    await untilRedundant(scene);
    expect((await scene.cli(['cluster', 'persist', 'hourly'])).stderr).toContain('off, stop, everysec or always');
    await scene.until('it is set', async () => (await scene.cli(['cluster', 'persist', 'off'])).exitCode === 0);
    await scene.until('all know', async () => (await scene.cli(['cluster', 'persist'])).stdout.startsWith('off:'));
    expect(await stopCluster(scene)).toEqual([0, 0, 0]);
    expect(scene.founders.filter((id) => existsSync(folderOf(scene, id)))).toEqual([]);
    await startAgain(scene);
    await scene.node('n1').waitForOutput('starts empty');
    expect((await scene.cli(['cluster', 'persist'])).stdout).toMatch(/^off:/);
  },
  RS_2_1,
);

async function killAll(scene: Scene): Promise<void> {
  for (const id of scene.founders) scene.node(id).signal('SIGKILL');
  await exitCodes(scene);
}

eccScene(
  'all nodes are killed at once: `always` restores everything, and `everysec` what was flushed, which is reported',
  async (scene) => {
    await scene.startAll();
    await fill(scene);
    await scene.until('it is set', async () => (await scene.cli(['cluster', 'persist', 'always'])).exitCode === 0);
    await setAll(scene, scene.client(), [['last', 'word']]);
    await killAll(scene);
    await startAgain(scene);
    await expectAll(scene);
    expect(await readAll(scene, scene.client(), ['last'])).toEqual(['word']);
    expect((await scene.cli(['cluster', 'status'])).stdout).not.toContain('undone');
    expect(new Set(filesOf(scene, 'n1').map((file) => statSync(file).mode & 0o777))).toEqual(new Set([0o600]));

    await scene.until('it is set', async () => (await scene.cli(['cluster', 'persist', 'everysec'])).exitCode === 0);
    await killAll(scene);
    await startAgain(scene);
    await expectAll(scene);
    expect((await scene.cli(['cluster', 'status'])).stdout).toContain('may have been rolled back');

    await scene.until('it is set', async () => (await scene.cli(['cluster', 'persist', 'stop'])).exitCode === 0);
    await scene.until('the files are gone', () => scene.founders.every((id) => filesOf(scene, id).length === 0));
  },
  RS_2_1,
);

/** These tests require that no silent node is removed, however busy the machine is. */
const SLOW_TIMEOUTS = { 'heartbeat-timeout-ms': '20000', 'link-timeout-ms': '60000' };

async function stopBy(scene: Scene, id: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  scene.node(id).signal(signal);
  await scene.node(id).ended;
}

function setAsideAt(scene: Scene, id: string): readonly string[] {
  const folder = join(dirname(folderOf(scene, id)), 'set-aside');
  const names = existsSync(folder) ? readdirSync(folder).filter((name) => !name.startsWith('pending')) : [];
  return names.flatMap((name) => readdirSync(join(folder, name)));
}

eccScene(
  'a shutdown by signals tolerates one killed node, a start with `always` tolerates a kill of all, and a lone copy is set aside',
  async (scene) => {
    await scene.startAll(SLOW_TIMEOUTS);
    await fill(scene);
    await expectAll(scene);
    await stopBy(scene, 'n1', 'SIGTERM');
    await stopBy(scene, 'n2', 'SIGKILL');
    await stopBy(scene, 'n3', 'SIGTERM');
    await startAgain(scene);
    await expectAll(scene);

    await stopCluster(scene);
    await Promise.all(scene.founders.map((id) => scene.start(id, { persist: 'always' })));
    await setAll(scene, scene.client(), [['first', 'word']]);
    await killAll(scene);
    await startAgain(scene);
    await expectAll(scene);
    expect(await readAll(scene, scene.client(), ['first'])).toEqual(['word']);
    expect(scene.founders.flatMap((id) => setAsideAt(scene, id))).toEqual([]);

    await stopCluster(scene);
    for (const id of ['n1', 'n2']) rmSync(folderOf(scene, id), { recursive: true });
    await startAgain(scene);
    await scene.node('n3').waitForOutput('value files are set aside');
    expect(setAsideAt(scene, 'n3')).toHaveLength(12);
  },
  RS_2_1,
);

eccScene(
  'volume snapshots from three moments come back with every key that all of them have, and the rollback is reported',
  async (scene) => {
    await scene.startAll({ ...SLOW_TIMEOUTS, persist: 'always' });
    await fill(scene);
    const dataOf = (id: string): string => dirname(folderOf(scene, id));
    for (const id of scene.founders) {
      scene.node(id).signal('SIGSTOP');
      cpSync(dataOf(id), `${dataOf(id)}-snapshot`, { recursive: true });
      scene.node(id).signal('SIGCONT');
      for (const round of [1, 2, 3])
        await setAll(
          scene,
          scene.client(),
          KEYS.slice(0, 200).map((key) => [`${key}:${round}`, id]),
        );
    }
    await killAll(scene);
    for (const id of scene.founders) {
      rmSync(dataOf(id), { recursive: true });
      cpSync(`${dataOf(id)}-snapshot`, dataOf(id), { recursive: true });
    }
    await startAgain(scene);
    await expectAll(scene);
    expect((await scene.cli(['cluster', 'status'])).stdout).toContain('may have been rolled back');
    await scene.node('n3').waitForOutput('value files are set aside');
    expect(setAsideAt(scene, 'n3')).toContain('journal-1');
  },
  RS_2_1,
);
