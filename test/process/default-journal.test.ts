/** Tests that nodes with default settings lose no acknowledged write to crashes or to a small disk. */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { type Decoded, lastReply, pipeline } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { needs } from '../support/requirements.js';
import { eccScenario, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, runScenario, type Scenario, SCENARIO_TIMEOUT_MS } from './harness.js';

const RS_2_1 = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } } as const;
const MAY_MOUNT = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'none', '/tmp']).status === 0;

const keysOf = (prefix: string): string[] => Array.from({ length: 300 }, (_, i) => `${prefix}:${i}`);
const write = (scenario: Scenario, keys: readonly string[], ...ids: string[]): Promise<void> =>
  setAll(
    scenario,
    scenario.client(...ids),
    keys.map((key) => [key, key]),
  );

async function crashAndRestart(scenario: Scenario, ...ids: string[]): Promise<void> {
  await Promise.all(ids.map((id) => scenario.node(id).kill()));
  await Promise.all(ids.map((id) => scenario.start(id)));
}

async function expectNoLoss(scenario: Scenario, keys: readonly string[]): Promise<void> {
  const { map } = await untilRedundant(scenario);
  expect(await readAll(scenario, scenario.client(), keys)).toEqual(keys);
  expect(map?.groups.filter(({ loss }) => loss !== 'none')).toEqual([]);
}

async function ask(scenario: Scenario, ...commands: readonly (readonly string[])[]): Promise<readonly Decoded[]> {
  const socket = await RedisSocket.open(scenario.planOf('n1').redis);
  return pipeline(socket, commands).finally(() => socket.close());
}

eccScenario(
  'no write is lost to a crash of all nodes, to one of two, or to a crash while another node is paused',
  async (scenario) => {
    await scenario.startAll();
    await untilRedundant(scenario);
    for (const victims of [scenario.founders, ['n2', 'n3']]) {
      await write(scenario, keysOf(victims.join()));
      await crashAndRestart(scenario, ...victims);
      await expectNoLoss(scenario, keysOf(victims.join()));
    }
    scenario.node('n3').signal('SIGSTOP');
    await write(scenario, keysOf('paused'), 'n1', 'n2');
    await crashAndRestart(scenario, 'n2');
    scenario.node('n3').signal('SIGCONT');
    await expectNoLoss(scenario, keysOf('paused'));
  },
  RS_2_1,
);

eccScenario(
  'SAVE and BGSAVE are refused without a journal',
  async (scenario) => {
    await scenario.startAll({ persist: 'stop' });
    await untilRedundant(scenario);
    const refusal = expect.stringMatching(/^-ERR a restart would not find .*cluster persist everysec/) as string;
    expect(await ask(scenario, ['SAVE'], ['BGSAVE'])).toEqual([refusal, refusal]);
    expect((await scenario.cli(['cluster', 'persist', 'everysec'])).exitCode).toBe(0);
    const socket = await RedisSocket.open(scenario.planOf('n1').redis);
    expect(await lastReply(socket, 'SET key value', 'SAVE').finally(() => socket.close())).toBe('OK');
  },
  RS_2_1,
);

test(
  'nodes on one small disk refuse what it cannot keep, say so, and keep the rest through a crash',
  { ...needs('the right to mount', MAY_MOUNT), timeout: SCENARIO_TIMEOUT_MS },
  () =>
    runScenario(async (scenario) => {
      const disk = join(scenario.folder, 'disk');
      mkdirSync(disk);
      expect(spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=160m', 'tmpfs', disk]).status).toBe(0);
      try {
        await scenario.plan(...scenario.founders);
        const startAll = (): Promise<unknown> =>
          Promise.all(scenario.founders.map((id) => scenario.start(id, { 'data-dir': join(disk, id) })));
        await startAll();
        await untilRedundant(scenario);
        const value = randomBytes(15_000).toString('base64');
        const stored: string[] = [];
        const refusals = new Set<Decoded>();
        for (let round = 0; round < 20; round++) {
          const keys = keysOf(`round ${round}`);
          const replies = await ask(scenario, ...keys.map((key) => ['SET', key, value]));
          stored.push(...keys.filter((_, i) => replies[i] === 'OK'));
          for (const reply of replies) if (typeof reply === 'string' && reply !== 'OK') refusals.add(reply.slice(0, 4));
          if (refusals.size > 0) break;
        }
        expect([...refusals]).toEqual(['-OOM']);
        expect((await scenario.cli(['cluster', 'status'])).stdout).toMatch(/n1 needs .* lowers its memory limit to/);
        await Promise.all(scenario.founders.map((id) => scenario.node(id).kill()));
        await startAll();
        await untilRedundant(scenario);
        const lengths = await ask(scenario, ...stored.map((key) => ['STRLEN', key]));
        expect(new Set(lengths)).toEqual(new Set([value.length]));
      } finally {
        spawnSync('umount', ['--lazy', disk]);
      }
    }, RS_2_1),
);
