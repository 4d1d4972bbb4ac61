/** Tests `dcache cluster reshape` on real processes, with clients that check every reply. */
import { expect } from 'vitest';
import { CheckedLoad } from '../support/checked-load.js';
import { noise } from '../support/noise.js';
import type { NodePlan } from '../support/process-cluster.js';
import { type Decoded, lastReply, pipeline, scalarsOf } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import type { Scenario } from './harness.js';

const FOUR_NODES = { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } } as const;
const KEYS = 20_000;

const nodesOf = (scenario: Scenario): NodePlan[] => [...scenario.plans.values()];

async function reshape(scenario: Scenario, ...flags: string[]): Promise<void> {
  const { exitCode, stdout, stderr } = await scenario.cli(['cluster', 'reshape', '--yes', ...flags]);
  expect(exitCode, `${stdout}${stderr}`).toBe(0);
}

/** Starts a reshape to RS(3,1), and interrupts the command once some slots have moved. */
async function beginReshape(scenario: Scenario): Promise<void> {
  const args = ['cluster', 'reshape', '--yes', '--k', '3', '--endpoints', scenario.endpoints.join()];
  const command = scenario.spawn('reshape', args);
  await scenario.until('a new group has slots', async () => {
    const groups = (await scenario.status('n1'))?.map?.groups ?? [];
    return groups.some(({ positions }) => positions.length === 4);
  });
  command.signal('SIGINT');
  await command.exited;
}

async function expectCode(scenario: Scenario, k: number, m: number): Promise<void> {
  const { map } = await untilRedundant(scenario);
  expect([map?.k, map?.m]).toEqual([k, m]);
  expect(new Set(map?.groups.map(({ positions }) => positions.length))).toEqual(new Set([k + m]));
}

async function scanPage(socket: RedisSocket, cursor: string, found: string[]): Promise<string> {
  const [next, ...keys] = scalarsOf(await lastReply(socket, `SCAN ${cursor} MATCH checked:* COUNT 100`));
  found.push(...keys.map(String));
  return String(next);
}

eccScenario(
  'clients of a cluster that is reshaped see no failure, and their state carries over',
  async (scenario) => {
    await scenario.startAll();
    const load = new CheckedLoad({ keys: KEYS, valueBytes: 500, clients: 8 });
    await load.fill(nodesOf(scenario));
    const open = (id: string): Promise<RedisSocket> => RedisSocket.open(scenario.planOf(id).redis);
    const [socket, watching, blocked, scanning] = await Promise.all([open('n1'), open('n2'), open('n3'), open('n4')]);
    const members = Array.from({ length: 20_000 }, (_, i) => [`${i}`, `member ${i}`]).flat();
    await pipeline(socket, [
      ['ZADD', '{z}old', ...members],
      'RENAME {z}old {z}new',
      ['SET', 'large', noise(1, 1_000_000).toString('hex'), 'EX', '100000'],
      'SETRANGE large 500000 patched',
      'HSET fields a 1 b 2',
      'HEXPIRE fields 100000 FIELDS 1 a',
      'SELECT 3',
      'SET other 3',
      'SELECT 0',
    ]);
    const reads = ['ZRANGE {z}new 0 -1', 'GET large', 'PEXPIRETIME large', 'HPEXPIRETIME fields FIELDS 2 a b'];
    const readAll = (): Promise<Decoded[]> => pipeline(socket, [...reads, 'SELECT 3', 'DBSIZE', 'SELECT 0']);
    const before = await readAll();
    const client = scenario.client();
    const { version } = await client.set('versioned', 'a');
    await watching.ask('WATCH', 'large');
    const popped = blocked.ask('BLPOP', 'later', '0');
    const found: string[] = [];
    let cursor = await scanPage(scanning, '0', found);

    load.start(nodesOf(scenario), 'reshape');
    let isDone = false;
    const reshaping = reshape(scenario, '--k', '3').finally(() => (isDone = true));
    const backup = scenario.cli([
      'backup',
      'during.rdb',
      '--allow',
      'metadata',
      '--endpoints',
      scenario.endpoints.join(),
    ]);
    await scenario.until('the reshape is done', async () => {
      if (cursor !== '0') cursor = await scanPage(scanning, cursor, found);
      return isDone;
    });
    await reshaping;
    const [phase] = await load.stop();
    while (cursor !== '0') cursor = await scanPage(scanning, cursor, found);

    await expectCode(scenario, 3, 1);
    expect(phase?.failed).toEqual({});
    expect([found.length, new Set(found).size]).toEqual([KEYS, KEYS]);
    expect(await readAll()).toEqual(before);
    expect(await lastReply(watching, 'MULTI', 'STRLEN large', 'EXEC')).toEqual([2_000_000]);
    expect((await client.set('versioned', 'b')).version).toBeGreaterThan(version);
    await socket.ask('RPUSH', 'later', 'job');
    expect(await popped).toContain('job');
    expect(await lastReply(socket, 'DBSIZE')).toBe(scalarsOf(await lastReply(socket, 'KEYS *')).length);
    expect(await backup).toMatchObject({ exitCode: 0 });
    for (const each of [socket, watching, blocked, scanning]) each.close();

    await scenario.node('n2').kill();
    await load.checkAll(nodesOf(scenario));
    expect(load.violations).toEqual([]);
  },
  FOUR_NODES,
);

eccScenario(
  'a reshape survives a kill of all nodes with journals, and --cancel goes back',
  async (scenario) => {
    await scenario.startAll({ persist: 'always', 'recovery-rate': '2mb' });
    const load = new CheckedLoad({ keys: KEYS, valueBytes: 500, clients: 8 });
    await load.fill(nodesOf(scenario));
    await beginReshape(scenario);
    await Promise.all(scenario.founders.map((id) => scenario.node(id).kill()));
    await Promise.all(scenario.founders.map((id) => scenario.start(id)));
    await scenario.untilServing();
    await load.checkAll(nodesOf(scenario));

    await reshape(scenario, '--cancel');
    await expectCode(scenario, 2, 1);
    await load.checkAll(nodesOf(scenario));
    expect(load.violations).toEqual([]);
    expect(await scenario.client().count()).toBe(KEYS);
  },
  FOUR_NODES,
);

eccScenario(
  'a full cache with few groups is refused a reshape, and with the suggested limit evicts nothing',
  async (scenario) => {
    await scenario.startAll({ 'max-memory': '48mb', eviction: 'lru', compression: 'off' });
    const keys = 40_000;
    await new CheckedLoad({ keys, valueBytes: 4_000, clients: 0 }).fill(nodesOf(scenario));
    const refusal = await scenario.cli(['cluster', 'reshape', '--yes', '--k', '3']);
    const [, limit = 'none'] = /cluster config maxmemory (\d+mb)/.exec(refusal.stderr) ?? [];
    expect(await scenario.cli(['cluster', 'config', 'maxmemory', limit]), refusal.stderr).toMatchObject({
      exitCode: 0,
    });
    await scenario.until(
      'the plan fits',
      async () => (await scenario.cli(['cluster', 'reshape', '--dry-run', '--k', '3'])).exitCode === 0,
    );
    const count = await scenario.client().count();
    expect(count).toBeLessThan(keys);

    await reshape(scenario, '--k', '3');
    await expectCode(scenario, 3, 1);
    expect(await scenario.client().count()).toBe(count);
  },
  FOUR_NODES,
);
