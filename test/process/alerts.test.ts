/** Tries the alerts on real clusters that have their conditions, and on clusters that are close to them. */
import { Redis } from 'ioredis';
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readFileSync, readSync, statfsSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { writableShareOf } from '../../src/service/reports/status/writable-memory.js';
import { TestCa } from '../support/certificates.js';
import { FullDisks } from '../support/full-disk.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { AlertProbe, NEEDS_PROMTOOL } from './alert-probe.js';
import { untilRedundant } from './ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';
import { MARKED_VALUE, PLACES, plantBug, removeBug, untilRefused, WITH_PLANTED_BUG } from './planted-bugs.js';

const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const RAFT: ClusterShape = { mode: 'raft', nodes: 3 };
const ONE_ECC_NODE: ClusterShape = { mode: 'ecc', nodes: 1, code: { k: 1, m: 0 } };
const ALMOST_FULL = 'DcacheMemoryAlmostFull';
const REFUSED = 'DcacheWritesRefused';

function alertTest(name: string, shape: ClusterShape, play: (cluster: Scenario) => Promise<void>): void {
  test(name, { ...NEEDS_PROMTOOL, timeout: SCENARIO_TIMEOUT_MS }, () => runScenario(play, shape));
}

function probe(cluster: Scenario): AlertProbe {
  const alerts = new AlertProbe(cluster);
  onTestFinished(() => alerts.stop());
  return alerts;
}

function connect(cluster: Scenario, id = 'n1'): Redis {
  const options = { maxRetriesPerRequest: 0, enableReadyCheck: false };
  const redis = new Redis(`redis://${cluster.planOf(id).redis}`, options).on('error', () => undefined);
  onTestFinished(() => redis.disconnect());
  return redis;
}

/** Repeats a request, whatever its outcome, until the returned function is called. */
function repeat(request: () => Promise<unknown>, intervalMs: number): () => void {
  const timer = setInterval(() => void request().catch(() => undefined), intervalMs);
  onTestFinished(() => clearInterval(timer));
  return () => clearInterval(timer);
}

describe.each([ECC, RAFT])('in $mode mode', (shape) => {
  alertTest('all warnings about memory precede refusals, and spare a cache that can evict', shape, async (cluster) => {
    await cluster.startAll({ 'max-memory': '96mb' });
    const [alerts, redis, value] = [probe(cluster), connect(cluster), randomBytes(10_000)];
    let count = 0;
    /** Returns whether a write was refused. */
    const write = async (...options: string[]): Promise<boolean> => {
      const set = (): Promise<unknown> => redis.call('SET', `key:${count++}`, value, ...options).catch(String);
      return (await Promise.all(Array.from({ length: 100 }, set))).some((reply) => String(reply).includes('OOM'));
    };
    const share = async (): Promise<number> => writableShareOf((await cluster.status('n1'))?.nodes ?? []) ?? 1;
    const fillTo = async (target: number): Promise<void> => {
      while ((await share()) > target) expect(await write()).toBe(false);
    };
    const warnings = async (): Promise<boolean[]> => {
      const { client, http } = cluster.planOf('n1');
      const texts = await Promise.all([
        cluster.cli(['cluster', 'status']).then(({ stdout }) => stdout),
        cluster.cli(['doctor', '--endpoints', client]).then(({ stdout }) => stdout),
        fetch(`http://${http}/overview.json`).then((response) => response.text()),
      ]);
      const fires = (await alerts.firingOf(ALMOST_FULL)).length > 0;
      return [...texts.map((text) => /less\s+than\s+15%/.test(text)), fires];
    };
    const usePolicy = (policy: string): Promise<unknown> => redis.config('SET', 'maxmemory-policy', policy);

    await fillTo(0.25);
    expect(await warnings()).toEqual([false, false, false, false]);
    await fillTo(0.1);
    expect(await warnings()).toEqual([true, true, true, true]);
    expect(await alerts.firingOf(REFUSED)).toEqual([]);
    while (!(await write()));
    expect(await share()).toBeLessThan(0.05);
    await alerts.untilFiring(REFUSED);

    const fullCount = count;
    await usePolicy('allkeys-lru');
    await alerts.untilResolved(ALMOST_FULL, REFUSED);
    while (count < 1.2 * fullCount) expect(await write()).toBe(false);
    expect(await warnings()).toEqual([false, false, false, false]);
    await usePolicy('volatile-lru');
    await alerts.untilFiring(ALMOST_FULL);

    await redis.flushall();
    await cluster.until('the memory is free', async () => (await share()) > 0.6);
    await fillTo(0.4);
    for (count = 1e6; count < 1e6 + 0.6 * fullCount;) expect(await write('EX', '3600')).toBe(false);
    expect(await warnings()).toEqual([false, false, false, false]);
    expect(await share()).toBeLessThan(0.55);
  });

  alertTest('the alerts about failures tell one failed node from two', shape, async (cluster) => {
    const isEcc = shape === ECC;
    await cluster.startAll(isEcc ? { persist: 'stop' } : {});
    const [alerts, redis] = [probe(cluster), connect(cluster)];
    let count = 0;
    const stopWriting = repeat(() => redis.set(`key:${count++ % 100}`, 'value'), 20);
    await alerts.untilResolved('DcacheLessRedundant');
    expect(await alerts.firingOf()).toEqual([]);

    await cluster.node('n3').kill();
    await alerts.untilFiring('DcacheNodeDown', ...(isEcc ? ['DcacheLessRedundant'] : []));
    await alerts.untilResolved('DcacheNoLeader', 'DcacheRequestsFail');
    expect(await alerts.firingOf('DcacheNoLeader', 'DcacheRequestsFail', 'DcacheDataLost')).toEqual([]);
    await cluster.node('n2').kill();
    await alerts.untilFiring('DcacheNoLeader', 'DcacheRequestsFail');
    stopWriting();

    await Promise.all(['n2', 'n3'].map((id) => cluster.start(id)));
    await alerts.untilResolved('DcacheNodeDown', 'DcacheNoLeader');
    if (!isEcc) return;
    await alerts.untilFiring('DcacheDataLost');
    expect(await alerts.firingOf('DcacheLossNotAcknowledged')).toEqual([]);
    await cluster.cli(['cluster', 'recover', '--accept-data-loss', '--yes']);
    await alerts.untilFiring('DcacheLossNotAcknowledged');
    await cluster.cli(['cluster', 'recover', '--acknowledge-loss']);
    await alerts.untilResolved('DcacheDataLost', 'DcacheLossNotAcknowledged', 'DcacheLessRedundant');
  });

  alertTest(
    'a bug is reported, and its quarantine until it is lifted',
    { ...shape, ...WITH_PLANTED_BUG },
    async (cluster) => {
      await cluster.startAll({ compression: 'off' });
      const alerts = probe(cluster);
      expect(await alerts.firingOf('DcacheInternalError', 'DcacheQuarantine')).toEqual([]);
      plantBug(cluster, PLACES[shape.mode]);
      await untilRefused(cluster, connect(cluster), 'key');
      await alerts.untilFiring('DcacheInternalError', 'DcacheQuarantine');
      expect(await alerts.firingOf('DcacheSuspectCopy', 'DcachePartitionStopped')).toEqual([]);
      await cluster.cli(['cluster', 'quarantine', 'lift', '--all']);
      await alerts.untilResolved('DcacheInternalError', 'DcacheQuarantine');
    },
  );

  alertTest('a crash loop begins with the third restart', shape, async (cluster) => {
    await cluster.startAll();
    const alerts = probe(cluster);
    const leader = await cluster.leader();
    const id = leader === 'n3' ? 'n2' : 'n3';
    const report = async () => (await cluster.status(leader))?.nodes.find(({ nodeId }) => nodeId === id);
    await cluster.until('the node has been measured', async () => (await report())?.latency !== undefined);
    for (const restarts of [1, 2, 3]) {
      expect(await alerts.firingOf('DcacheCrashLoop')).toEqual([]);
      await cluster.node(id).kill();
      await cluster.start(id);
      await cluster.until('the restart is counted', async () => (await report())?.recentRestarts === restarts);
    }
    await alerts.untilFiring('DcacheCrashLoop');
  });

  alertTest(
    'paused expiry, failed logins and saturation',
    shape === ECC ? ONE_ECC_NODE : { ...shape, nodes: 1 },
    async (cluster) => {
      const secret = randomBytes(32).toString('hex');
      writeFileSync(join(cluster.folder, 'secret'), secret);
      cluster.credentials = { tls: { clusterSecret: secret } };
      await cluster.startAll({ 'cluster-secret-file': 'secret' });
      const run = (...words: string[]): Promise<boolean> =>
        cluster.until(
          words.join(' '),
          async () => (await cluster.cli([...words, '--cluster-secret-file', 'secret'])).exitCode === 0,
        );
      await run('user', 'set', 'default', '--role', 'admin', '--no-password');
      const [alerts, redis] = [probe(cluster), connect(cluster)];

      await run('cluster', 'config', 'pause-expiry', 'yes');
      await alerts.untilFiring('DcacheExpiryPaused');
      await run('cluster', 'config', 'pause-expiry', 'no');
      await alerts.untilResolved('DcacheExpiryPaused');

      const logIn = (count: number): Promise<unknown> =>
        Promise.allSettled(Array.from({ length: count }, () => connect(cluster).auth('nobody', 'wrong')));
      await logIn(40);
      expect(await alerts.firingOf('DcacheWrongPasswords')).toEqual([]);
      await logIn(60);
      await alerts.untilFiring('DcacheWrongPasswords');

      await redis.sadd('set', ...Array.from({ length: 20_000 }, (_, i) => `member ${i}`));
      const stop = repeat(() => redis.srandmember('set', 100), 20);
      expect(await alerts.firingOf('DcacheSaturated')).toEqual([]);
      stop();
      let isBusy = true;
      const loads = Array.from({ length: 16 }, async (_, i) => {
        for (const client = connect(cluster); isBusy;) await client.eval('for i = 1, 2e5 do end', 1, `key:${i}`);
      });
      await alerts.untilFiring('DcacheSaturated').finally(() => (isBusy = false));
      await Promise.all(loads);
    },
  );
});

alertTest('a node is reported if it keeps pausing, but not for one pause', ECC, async (cluster) => {
  await cluster.startAll();
  const alerts = probe(cluster);
  const leader = await cluster.leader();
  const id = leader === 'n3' ? 'n2' : 'n3';
  const pause = async (): Promise<void> => {
    await untilRedundant(cluster, leader);
    cluster.node(id).signal('SIGSTOP');
    await cluster.until(`${id} is out of its groups`, async () =>
      (await cluster.status(leader))?.map?.groups.every(({ positions }) =>
        positions.some(({ state }) => state === 'out'),
      ),
    );
    cluster.node(id).signal('SIGCONT');
  };
  await pause();
  expect(await alerts.firingOf('DcacheSlowNode')).toEqual([]);
  await pause();
  await alerts.untilFiring('DcacheSlowNode');
});

alertTest(
  'a suspect copy that cannot be spared stops its partition',
  { ...ECC, ...WITH_PLANTED_BUG },
  async (cluster) => {
    await cluster.startAll({ compression: 'off' });
    await untilRedundant(cluster);
    await cluster.node('n3').kill();
    await cluster.until('n3 is out', async () => (await cluster.metrics('n1')).includes('\ndcache_groups_in_sync 0\n'));
    const alerts = probe(cluster);
    plantBug(cluster, PLACES.replica);
    // Only a third of the partitions still have a replica.
    for (let i = 0; i < 30; i++) void connect(cluster).set(`key:${i}`, MARKED_VALUE).catch(String);
    await alerts.untilFiring('DcachePartitionStopped', 'DcacheSuspectCopy');
    removeBug(cluster);
    await cluster.start('n3');
    await alerts.untilResolved('DcachePartitionStopped', 'DcacheSuspectCopy');
  },
);

/** Changes one byte of every copy of `marker` in the anonymous memory of a node, as faulty memory might. */
function damage(cluster: Scenario, id: string, marker: string): void {
  const { pid } = cluster.node(id);
  cluster.node(id).signal('SIGSTOP');
  const memory = openSync(`/proc/${pid}/mem`, 'r+');
  const regions = readFileSync(`/proc/${pid}/maps`, 'utf8').matchAll(/^(\w+)-(\w+) rw-p \w+ 00:00 0 *(\[heap\])?$/gm);
  for (const [, from = '', end = ''] of regions) {
    const start = parseInt(from, 16);
    const bytes = Buffer.allocUnsafe(parseInt(end, 16) - start);
    readSync(memory, bytes, 0, bytes.length, start);
    for (let at = bytes.indexOf(marker); at >= 0; at = bytes.indexOf(marker, at + 1))
      writeSync(memory, '?', start + at);
  }
  closeSync(memory);
  cluster.node(id).signal('SIGCONT');
}

alertTest('a disk is too small once the limit exceeds its free space', ONE_ECC_NODE, async (cluster) => {
  await cluster.plan('n1');
  const alerts = probe(cluster);
  const { bavail, bsize } = statfsSync(cluster.folder);
  for (const share of [0.8, 1.2]) {
    await cluster.start('n1', { persist: 'stop', 'max-memory': `${Math.round((share * bavail * bsize) / 2 ** 20)}mb` });
    await cluster.untilServing();
    expect(await alerts.firingOf('DcacheDiskTooSmall')).toEqual(share > 1 ? ['DcacheDiskTooSmall'] : []);
    await cluster.node('n1').kill();
  }
});

describe('on Linux', NEEDS_LINUX, () => {
  alertTest('damaged shards are reported only if they cannot be repaired', ECC, async (cluster) => {
    await cluster.startAll({
      compression: 'off',
      'lease-ms': '5000',
      'heartbeat-timeout-ms': '7000',
      'link-timeout-ms': '15000',
    });
    await untilRedundant(cluster);
    const [alerts, redis, marker] = [probe(cluster), connect(cluster), randomBytes(12).toString('hex')];
    const write = (i: number): Promise<unknown> =>
      redis.set(`key:${i}`, Buffer.concat([Buffer.from(marker), randomBytes(10_000)]));
    await Promise.all(Array.from({ length: 120 }, (_, i) => write(i)));
    const scrub = async (): Promise<string> => (await cluster.cli(['cluster', 'scrub', '--json'])).stdout;
    damage(cluster, 'n1', marker);
    expect(await scrub()).toMatch(/"mended":[1-9]/);
    expect(await alerts.firingOf('DcacheDamagedShards')).toEqual([]);
    for (const id of ['n1', 'n2']) damage(cluster, id, marker);
    expect(await scrub()).toMatch(/"unmended":[1-9]/);
    await alerts.untilFiring('DcacheDamagedShards');
  });

  alertTest('a full disk leaves values unsaved', ONE_ECC_NODE, async (cluster) => {
    const disks = new FullDisks(cluster.folder);
    cluster.environmentOf = (id) => disks.environmentOf(id);
    await cluster.startAll({ persist: 'stop' });
    const alerts = probe(cluster);
    await connect(cluster).set('key', 'value');
    expect(await alerts.firingOf('DcacheValuesNotOnDisk', 'DcacheDiskTooSmall')).toEqual([]);
    disks.fill('n1');
    await cluster.cli(['cluster', 'persist', 'everysec']);
    await alerts.untilFiring('DcacheValuesNotOnDisk');
    disks.free('n1');
    await alerts.untilResolved('DcacheValuesNotOnDisk');
  });
});

test.each([
  [15, []],
  [13, ['DcacheCertificateEnds']],
])(
  'a certificate that is valid for %d days raises %j',
  { ...NEEDS_PROMTOOL, timeout: SCENARIO_TIMEOUT_MS },
  (days, expected) =>
    runScenario(
      async (cluster) => {
        const authority = await TestCa.make();
        onTestFinished(() => authority.remove());
        const { ca, cert, key } = await authority.files('n1', { days });
        await cluster.plan('n1');
        await cluster.start('n1', { 'tls-ca': ca, 'tls-cert': cert, 'tls-key': key, 'tls-mode': 'prefer' });
        const alerts = probe(cluster);
        await alerts.untilScraped('dcache_certificate_days_left');
        expect(await alerts.firingOf('DcacheCertificateEnds', 'DcacheNodeDown')).toEqual(expected);
      },
      { mode: 'raft', nodes: 1 },
    ),
);
