/** Tests that `pause-expiry` holds for data that comes from disk or from a snapshot (I67). */
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';
import { eccScenario } from './ecc-scenario.js';
import { scenario, type Scenario } from './harness.js';
import { load, OFTEN, snapshotsOf } from './snapshot-scenario.js';

function connect(cluster: Scenario, id: string): Redis {
  const redis = new Redis(`redis://${cluster.planOf(id).redis}`).on('error', () => redis.disconnect());
  onTestFinished(() => redis.disconnect());
  return redis;
}

async function writeOverdue(redis: Redis): Promise<void> {
  await redis.config('SET', 'pause-expiry', 'yes');
  await redis.set('string', 'kept', 'PX', 1);
  await redis.call('HSETEX', 'hash', 'PX', 1, 'FIELDS', 1, 'field', 'kept');
}

async function expectKeptUntilResumed(cluster: Scenario): Promise<void> {
  const redis = connect(cluster, 'n1');
  // A write advances the log time.
  await redis.mset('{string}', '1', '{hash}', '1');
  expect([await redis.get('string'), await redis.hget('hash', 'field')]).toEqual(['kept', 'kept']);
  await redis.config('SET', 'pause-expiry', 'no');
  await cluster.until('the overdue keys expire', async () => (await redis.exists('string', 'hash')) === 0);
}

scenario('in raft mode, the pause outlasts a received snapshot and a crash of all nodes', async (cluster) => {
  await cluster.startAll(OFTEN);
  const leader = await cluster.leader();
  const late = leader === 'n3' ? 'n2' : 'n3';
  await cluster.node(late).kill();
  await writeOverdue(connect(cluster, leader));
  await load(cluster.client(leader), 0, 400);
  await cluster.until('one snapshot is left', () => Promise.resolve(snapshotsOf(cluster, leader).length === 1));
  await (await cluster.start(late, OFTEN)).waitForOutput('state restored from a snapshot');
  await load(cluster.client(leader), 400, 420);
  expect((await cluster.untilEqual()).map(({ keys }) => keys)).toEqual([422, 422, 422]);

  await Promise.all(cluster.founders.map((id) => cluster.node(id).kill()));
  await cluster.startAll(OFTEN);
  await expectKeptUntilResumed(cluster);
});

eccScenario(
  'in ecc mode, the pause outlasts a shutdown',
  async (cluster) => {
    await cluster.startAll();
    await writeOverdue(connect(cluster, 'n1'));
    expect((await cluster.cli(['cluster', 'stop'])).exitCode).toBe(0);
    await Promise.all(cluster.founders.map((id) => cluster.node(id).exited));
    await cluster.startAll();
    await expectKeptUntilResumed(cluster);
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);
