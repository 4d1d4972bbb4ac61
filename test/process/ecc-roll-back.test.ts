/** Crashes one of three nodes while another is removed for a pause or stopped. The data fits only compressed. */
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';
import { expectTenfold, fillTenfold, SMALL_LIMIT } from './compressed-data.js';
import { eccScenario, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll } from './harness.js';

const KEYS = Array.from({ length: 600 }, (_, i) => `key ${i}`);
const RS_2_1 = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } } as const;
const valueOf = (key: string): string => key.padEnd(4_000, 'v');

eccScenario(
  'with min-replicas-to-write, a pause and a crash lose no acknowledged write',
  async (scenario) => {
    await scenario.startAll({ ...SMALL_LIMIT, persist: 'stop' });
    await untilRedundant(scenario);
    await fillTenfold(scenario);
    await setAll(
      scenario,
      scenario.client(),
      KEYS.map((key) => [key, valueOf(key)] as const),
    );
    const cli = (...args: string[]) => scenario.cli(['cluster', ...args, '--endpoints', scenario.planOf('n2').client]);
    const redis = new Redis(scenario.planOf('n2').redis);
    onTestFinished(() => redis.disconnect());
    await redis.hset('hash', 'field', 'old');
    await redis.rpush('list', 'old');
    await expect(redis.config('SET', 'min-replicas-to-write', '2')).rejects.toThrow('from 0 to 1');
    await redis.config('SET', 'min-replicas-to-write', '1');
    expect(await redis.config('GET', 'min-replicas-to-write')).toEqual(['min-replicas-to-write', '1']);
    await untilRedundant(scenario);

    scenario.node('n3').signal('SIGSTOP');
    await scenario.until('n3 is removed', async () =>
      /writes are refused in (\d+) of \1 /.test((await cli('status')).stdout),
    );
    const writes = [
      ['SET', 'key 1', 'new'],
      ['DEL', 'key 2'],
      ['MSET', 'key 3', 'new', 'key 4', 'new'],
      ['HSET', 'hash', 'field', 'new'],
      ['LPOP', 'list'],
      ['BLPOP', 'list', '0'],
      ['EVAL', "return redis.call('del', KEYS[1])", '1', 'list'],
      ['FLUSHALL'],
    ] as const;
    for (const [name, ...args] of writes) await expect(redis.call(name, ...args), name).rejects.toThrow(/^NOREPLICAS/);
    await expect(scenario.client('n2').set('key 5', 'new')).rejects.toMatchObject({ code: 'NO_REPLICAS' });
    expect(await redis.eval("return redis.call('llen', KEYS[1])", 1, 'list')).toBe(1);
    expect(await redis.mget(KEYS.slice(0, 9))).toEqual(KEYS.slice(0, 9).map(valueOf));
    redis.disconnect();

    await scenario.node('n1').kill();
    scenario.node('n3').signal('SIGCONT');
    await scenario.start('n1');
    const preview = await scenario.until('all copies are offered', async () => {
      const answer = await cli('recover', '--roll-back');
      return answer.stdout.includes('(33%) return to an older state') ? answer : undefined;
    });
    expect(preview.stdout).toMatch(/copy on +last written +age/);
    expect(preview.stderr).toContain('pass --yes');
    expect((await cli('status')).stdout).toContain('Review its age');
    expect((await cli('recover', '--accept-data-loss')).stdout).toContain('Older copies exist');
    expect((await cli('recover', '--roll-back', '--yes')).stdout).toContain('The partitions are rolled back');
    await untilRedundant(scenario);
    expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(KEYS.map(valueOf));
    await expectTenfold(scenario);
  },
  RS_2_1,
);

eccScenario(
  'partitions are rolled back to the files of a node that was stopped before another crashed',
  async (scenario) => {
    await scenario.startAll({ ...SMALL_LIMIT, persist: 'stop' });
    await untilRedundant(scenario);
    await fillTenfold(scenario);
    await setAll(
      scenario,
      scenario.client(),
      KEYS.map((key) => [key, valueOf(key)] as const),
    );
    scenario.node('n3').signal('SIGTERM');
    await scenario.until('n3 has exited', () => Promise.resolve(!scenario.node('n3').running));
    // A write to each group makes the files of n3 too old to be resumed.
    await setAll(
      scenario,
      scenario.client('n2'),
      KEYS.map((key) => [`later ${key}`, 'new'] as const),
    );
    await scenario.node('n1').kill();
    await Promise.all([scenario.start('n1'), scenario.start('n3')]);
    const rollBack = (...args: string[]) =>
      scenario.cli(['cluster', 'recover', '--roll-back', ...args, '--endpoints', scenario.planOf('n2').client]);
    await scenario.until('all copies are offered', async () =>
      (await rollBack()).stdout.includes('(33%) return to an older state'),
    );
    expect((await rollBack('--yes')).stdout).toContain('The partitions are rolled back');
    await untilRedundant(scenario);
    expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(KEYS.map(valueOf));
    await expectTenfold(scenario);
  },
  RS_2_1,
);
