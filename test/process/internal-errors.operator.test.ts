/** Tests what an operator sees of internal errors, and the ways out of them, with real processes. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis, type RedisOptions } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { BugReport } from '../../src/admin/bug-report.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { partitionOf, primaryOf, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, runScenario, type Scenario, SCENARIO_TIMEOUT_MS } from './harness.js';
import { MARKED_VALUE, PLACES, plantBug, removeBug, untilRefused, WITH_PLANTED_BUG } from './planted-bugs.js';

const ECC = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 }, ...WITH_PLANTED_BUG } as const;
const RAFT = { mode: 'raft', nodes: 3, ...WITH_PLANTED_BUG } as const;
const OPTIONS = { timeout: SCENARIO_TIMEOUT_MS };

interface Listed {
  readonly id: string;
  readonly isTruncated: boolean;
}

function connect(scenario: Scenario, id: string, options: RedisOptions = {}): Redis {
  const redis = new Redis(`redis://${scenario.planOf(id).redis}`, options).on('error', () => undefined);
  onTestFinished(() => redis.disconnect());
  return redis;
}

async function gaugesOf(scenario: Scenario, id: string): Promise<readonly number[]> {
  const text = await scenario.metrics(id);
  return ['quarantines', 'suspect_copies', 'stopped_partitions'].map((name) =>
    Number(new RegExp(`^dcache_${name} (\\d+)$`, 'm').exec(text)?.[1]),
  );
}

async function findingsOf(scenario: Scenario, id: string): Promise<string> {
  const overview = await fetch(`http://${scenario.planOf(id).http}/overview.json`);
  return JSON.stringify(((await overview.json()) as { findings: unknown }).findings);
}

describe.each([ECC, RAFT])('in $mode mode', (shape) => {
  test('quarantines are shown, lifted and removed, whatever their keys', OPTIONS, () =>
    runScenario(async (scenario) => {
      await scenario.startAll({ compression: 'off' });
      if (shape === ECC) await untilRedundant(scenario);
      const quarantine = (...args: string[]) => scenario.cli(['cluster', 'quarantine', ...args]);
      const list = async () =>
        (JSON.parse((await quarantine('--json')).stdout) as { quarantines: Listed[] }).quarantines;
      expect(await quarantine()).toMatchObject({ exitCode: 0, stdout: 'nothing is quarantined\n' });

      const [redis, other] = [connect(scenario, 'n1'), connect(scenario, 'n2', { db: 9 })];
      const binary = Buffer.of(0xff, 0, 10);
      const [long, neighbour] = ['a', 'b'].map((end) => end.padStart(300, 'long')) as [string, string];
      const keys = [
        [redis, 'private'],
        [redis, binary],
        [other, 'private'],
        [other, long],
        [redis, 'last'],
      ] as const;
      for (const [client, key] of [...keys, [other, neighbour] as const]) await client.set(key, 'old');
      plantBug(scenario, PLACES[shape.mode]);
      for (const [client, key] of keys) await untilRefused(scenario, client, key);
      await scenario.until('n3 has the quarantines', async () => (await gaugesOf(scenario, 'n3')).join() === '5,0,0');

      const status = await scenario.cli(['cluster', 'status', '--check']);
      expect(status.exitCode).toBe(1);
      expect(status.stdout).toMatch(/^DEGRADED: .* 5 quarantines$/m);
      const json = (await scenario.cli(['cluster', 'status', '--json'])).stdout;
      const { containment } = JSON.parse(json) as ClusterReport;
      expect(containment?.quarantines).toBe(5);
      expect(containment?.voidWrites).toHaveLength(shape === RAFT ? 5 : 0);
      for (const text of [status.stdout, await findingsOf(scenario, 'n2')]) {
        expect(text).toContain('5 keys or jobs are quarantined');
        expect(text).toMatch(/n\d has had \d+ internal errors? of scope \w+, last at .*: PlantedBug/);
        expect(text + json).not.toMatch(/private|marked value/);
      }

      const listed = await list();
      const common = {
        kind: 'key',
        state: 'quarantined',
        strikes: 2,
        error: expect.stringContaining('PlantedBug') as string,
      };
      expect(listed).toMatchObject([
        { ...common, key: 'private', database: 0, sinceMs: expect.closeTo(Date.now(), -7) as number },
        { ...common, keyBase64: '/wAK' },
        { ...common, key: 'private', database: 9 },
        { ...common, key: long.slice(0, 195), keyBytes: 300, isTruncated: true, database: 9 },
        { ...common, key: 'last' },
      ]);
      expect((await quarantine()).stdout).toMatch(/key base64:\/wAK .*\n.*key private \(database 9\) /);

      for (const args of [['lift'], ['remove', '--all'], ['--all'], ['lift', 'last', '--all'], ['--db', '1'], ['drop']])
        expect((await quarantine(...args)).exitCode, args.join(' ')).toBe(2);
      for (const args of [
        ['remove', neighbour, '--db', '9'],
        ['lift', 'last', '--db', '1'],
        ['lift', '--id', '0'],
      ])
        expect((await quarantine(...args)).exitCode, args.join(' ')).toBe(1);

      for (const args of [['base64:/wAK'], ['private', '--db', '9'], ['--id', listed[3]!.id]])
        expect(JSON.parse((await quarantine('remove', ...args, '--json')).stdout)).toMatchObject({ deleted: true });
      expect([await redis.get(binary), ...(await other.mget('private', long, neighbour))]).toEqual([
        null,
        null,
        null,
        'old',
      ]);
      await expect(redis.get('private')).rejects.toThrow('quarantined');
      expect((await quarantine('lift', 'private')).stdout).toBe('key private: lifted its quarantine\n');
      expect(await redis.get('private')).toBe('old');
      expect(await list()).toHaveLength(1);
      await quarantine('lift', '--all');
      expect(await redis.get('last')).toBe('old');
      expect(await gaugesOf(scenario, 'n3')).toEqual([0, 0, 0]);
    }, shape),
  );

  test('only administrators see keys, and a bug report has no keys, values or secrets', OPTIONS, () =>
    runScenario(async (scenario) => {
      const secret = randomBytes(32).toString('hex');
      writeFileSync(join(scenario.folder, 'secret'), secret);
      writeFileSync(join(scenario.folder, 'password'), 'marked-password');
      scenario.credentials = { tls: { clusterSecret: secret } };
      await scenario.startAll({ 'cluster-secret-file': 'secret', 'compression-except': 'marked-' });
      if (shape === ECC) await untilRedundant(scenario);
      const users = { root: ['admin'], reader: ['write'], tenant: ['admin', '--prefix', 'marked-tenant:'] };
      for (const [name, role] of Object.entries(users)) {
        const args = ['user', 'set', name, '--role', ...role, '--new-password-file', 'password'];
        await scenario.until(`${name} is a user`, async () => {
          return (await scenario.cli([...args, '--cluster-secret-file', 'secret'])).exitCode === 0;
        });
      }
      const as = (user: string, ...args: string[]) =>
        scenario.cli(['cluster', ...args, '--user', user, '--password-file', 'password']);
      const redis = connect(scenario, 'n1', { username: 'root', password: 'marked-password' });
      await redis.call('marked-command').catch(String);
      plantBug(scenario, PLACES[shape.mode]);
      await untilRefused(scenario, redis, 'marked-key');

      await scenario.until('the key is listed', async () =>
        (await as('root', 'quarantine')).stdout.includes('marked-key'),
      );
      for (const args of [['quarantine'], ['quarantine', 'lift', '--all'], ['bug-report']])
        expect(await as('reader', ...args)).toMatchObject({
          stdout: '',
          stderr: expect.stringContaining('may not') as string,
        });
      expect((await as('tenant', 'quarantine', 'lift', '--all')).stdout).toBe('nothing is quarantined\n');
      expect((await as('tenant', 'quarantine', 'remove', 'marked-key')).exitCode).toBe(1);
      expect((await as('reader', 'status')).stdout).toContain('1 key or job is quarantined');

      const { nodes } = (await scenario.status('n1'))!;
      const down = nodes.toSorted((a, b) => a.internalErrors!.length - b.internalErrors!.length)[0]!.nodeId;
      await scenario.node(down).kill();
      const result = await as('root', 'bug-report', '--output', 'report.json');
      expect(result).toMatchObject({ exitCode: 0, stderr: `the report lacks the details of ${down}: it is down\n` });
      const text = readFileSync(join(scenario.folder, 'report.json'), 'utf8');
      expect(text).not.toMatch(new RegExp(`marked|${secret}`, 'i'));
      const report = JSON.parse(text) as BugReport;
      expect(report.status.containment?.quarantines).toBe(1);
      expect(report.nodes.find(({ internalErrors = [] }) => internalErrors.length > 0)).toMatchObject({
        version: nodes[0]!.version,
        runtime: { node: process.versions.node },
        settings: { mode: shape.mode, usesTls: 'true' },
        metrics: { dcache_quarantines: 1 },
      });
      expect(text).toMatch(new RegExp(`"stack": "at .*${PLACES[shape.mode]}`));
    }, shape),
  );
});

describe('a stopped partition', () => {
  const KEYS = Array.from({ length: 200 }, (_, i) => `key:${i}`);

  /** Returns a key whose primary is n1 and whose replica is n2. */
  async function fill(scenario: Scenario, persist: string): Promise<string> {
    await scenario.startAll({ compression: 'off', persist });
    const report = await untilRedundant(scenario);
    await setAll(
      scenario,
      scenario.client(),
      KEYS.map((key) => [key, key]),
    );
    const parityOf = (key: string) => report.map?.groups[partitionOf(report, key).group]?.positions[2]?.holder;
    return KEYS.find((key) => primaryOf(report, key) === 'n1' && parityOf(key) === 'n2')!;
  }

  /** Resolves with the output of `cluster status`. */
  async function untilStopped(scenario: Scenario): Promise<string> {
    await scenario.until('the partition stops', async () => (await gaugesOf(scenario, 'n1'))[2] === 1);
    removeBug(scenario);
    const { exitCode, stdout } = await scenario.cli(['cluster', 'status', '--check']);
    expect(exitCode).toBe(3);
    return stdout;
  }

  async function lostKeys(scenario: Scenario): Promise<readonly string[]> {
    await scenario.until('nothing is suspect', async () => (await gaugesOf(scenario, 'n1')).slice(1).join() === '0,0');
    await untilRedundant(scenario);
    const values = await readAll(scenario, scenario.client(), KEYS);
    return KEYS.filter((key, i) => values[i] !== key);
  }

  test.each([
    ['replica', 'writes', 'n2'],
    ['primary', 'reads and writes', 'n1'],
  ] as const)('with a suspect %s refuses %s until the missing node returns', OPTIONS, (copy, refused, suspect) =>
    runScenario(async (scenario) => {
      const key = await fill(scenario, 'off');
      await scenario.node('n3').kill();
      await scenario.until('n3 is out', async () =>
        (await scenario.metrics('n1')).includes('\ndcache_groups_in_sync 0\n'),
      );
      plantBug(scenario, PLACES[copy]);
      const redis = connect(scenario, 'n1');
      await redis.set(`{${key}}`, MARKED_VALUE).catch(String);
      for (const text of [await untilStopped(scenario), await findingsOf(scenario, 'n1')])
        expect(text).toMatch(
          new RegExp(`has stopped .* refuses ${refused}.*bring n3 back, .*${suspect} has a suspect copy`, 's'),
        );
      expect(await redis.get(key).catch(String)).toMatch(copy === 'replica' ? key : 'has stopped');
      await scenario.start('n3');
      expect(await lostKeys(scenario)).toEqual([]);
    }, ECC),
  );

  test.each(['always', 'off'])('without a good copy continues after restarts, with --persist %s', OPTIONS, (persist) =>
    runScenario(async (scenario) => {
      const key = await fill(scenario, 'always');
      const report = await untilRedundant(scenario);
      const writer = scenario.client();
      for (const value of [MARKED_VALUE, 'later', 'last'])
        await setAll(scenario, writer, [[`{${key}}${value.length}`, value]]);
      // Both copies fail when they replay their journals.
      await Promise.all(scenario.founders.map((id) => scenario.node(id).kill()));
      plantBug(scenario, PLACES.replica);
      await Promise.all(scenario.founders.map((id) => scenario.start(id)));
      expect(await untilStopped(scenario)).toMatch(/reads and writes\n +restart n\d.*: the journal/);
      if (persist === 'off') {
        await scenario.cli(['cluster', 'persist', persist]);
        await scenario.until('the advice changes', async () =>
          /no journal .* restart n\d.* accept the loss/.test((await scenario.cli(['cluster', 'status'])).stdout),
        );
      }
      const { containment } = (await scenario.status('n1'))!;
      for (const id of containment!.stoppedPartitions[0]!.suspectNodes) {
        scenario.node(id).signal('SIGTERM');
        await scenario.until(`${id} has stopped`, () => !scenario.node(id).running);
        await scenario.start(id);
      }
      if (persist === 'off') {
        await scenario.until('the loss is accepted', async () =>
          (await scenario.cli(['cluster', 'recover', '--accept-data-loss', '--yes'])).stdout.includes(
            'loss is declared',
          ),
        );
      }
      const nameOf = (each: string): string => JSON.stringify(partitionOf(report, each));
      expect(await lostKeys(scenario)).toEqual(
        KEYS.filter((each) => persist === 'off' && nameOf(each) === nameOf(key)),
      );
    }, ECC),
  );
});
