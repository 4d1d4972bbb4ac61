import { expect, test } from 'vitest';
import type { Estimate } from '../../../src/transfer/estimate/estimate.js';
import { runInProcess } from '../../support/run-in-process.js';

const WORKLOAD = '--data-size 200gb --value-size 1000 --reads 50k --writes 2k';
/** Each read carries its value and 24 bytes. */
const READ_BYTES = 50_000 * 1024;

const run = (flags: string) => runInProcess(['estimate', ...`${WORKLOAD} ${flags}`.split(' ')]);
const estimate = async (flags: string): Promise<Estimate> =>
  JSON.parse((await run(`${flags} --json`)).stdout) as Estimate;

test.each([
  [1, 0, [0, 0]],
  [2, 1 / 2, [0, 0]],
  [3, 2 / 3, [1 / 3, 0]],
  [4, 3 / 4, [2 / 4, 1 / 4]],
])('in %i zones, a read crosses unless its zone has a copy that serves it', async (zones, share, replicaShares) => {
  const { plan, shapes, valkey } = await estimate(`--zones ${zones}`);
  expect(plan.reads.zoneBytes).toBe(Math.round(share * READ_BYTES));
  expect(plan.reads.traffic).toBeCloseTo(share * READ_BYTES * 2.6298e-3 * 0.02);
  expect(plan.reads.total).toBe(plan.bill.total + plan.reads.traffic);
  expect(shapes[0]?.reads).toEqual(plan.reads);
  expect(valkey.map(({ readsFrom }) => readsFrom.primary.traffic)).toEqual([plan.reads.traffic, plan.reads.traffic]);
  expect(valkey.map(({ readsFrom }) => readsFrom.replica.zoneBytes)).toEqual(
    replicaShares.map((each) => Math.round(each * READ_BYTES)),
  );
});

test('replica reads reverse the choice only on request, and never change the field `bill`', async () => {
  const [usual, stale] = [await estimate('--zones 3'), await estimate('--zones 3 --valkey-reads replica')];
  expect([usual.plan.choice, stale.plan.choice]).toEqual(['dcache', 'valkey']);
  expect(stale.plan.reason).toContain('its reads cross zones');
  expect([stale.plan.bill, stale.valkey]).toEqual([usual.plan.bill, usual.valkey]);
  expect(stale.plan.breakEven).toEqual(usual.plan.replicaReadsBreakEven);
  expect(stale.plan.breakEven?.requestsPerSecond).toBeLessThan(52_000);
});

test('the text shows the bill with replica reads where they save money, and says that they may be stale', async () => {
  expect((await run('--zones 3')).stdout).toMatch(/with replica reads .*may be stale.*which is less than dcache/s);
  expect((await run('--zones 1')).stdout).not.toContain('replica reads');
  expect((await run('--zones 3 --traffic-price 0')).stdout).not.toContain('with replica reads');
});

test('a near cache takes its hits from the traffic and the CPU time of both sides', async () => {
  const flags = '--zones 3 --valkey-reads replica';
  const [none, near] = [await estimate(flags), await estimate(`${flags} --near-hit-ratio 80%`)];
  expect(near.plan.reads.traffic / none.plan.reads.traffic).toBeCloseTo(0.2);
  expect(near.plan.load?.busyCores).toBeLessThan(Number(none.plan.load?.busyCores));
  expect(near.plan.load?.valkeyBusyCores).toBeLessThan(Number(none.plan.load?.valkeyBusyCores));
  expect(near.plan).toMatchObject({ choice: 'dcache', workload: { rates: { reads: 50_000 } } });
});

test('a note says that a near cache keeps no large values', async () => {
  const flags = '--data-size 200gb --value-size 20kb --reads 1k --writes 1 --near-hit-ratio 50';
  expect((await runInProcess(['estimate', ...flags.split(' ')])).stdout).toContain('keeps no values above 16');
});

test.each([
  ['--near-hit-ratio 0.8', 'a percentage like'],
  ['--near-hit-ratio 100%', 'at most 99.9'],
  ['--near-hit-ratio 50% --mode raft', 'needs ecc mode'],
  ['--valkey-reads nearest', 'primary, replica'],
])('explains the mistake in %s', async (flags, message) => {
  const { exitCode, stderr } = await run(flags);
  expect(stderr).toContain(message);
  expect(exitCode).toBeGreaterThan(1);
});
