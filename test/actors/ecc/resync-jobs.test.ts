import { expect, test } from 'vitest';
import { ResyncJobs } from '../../../src/actors/ecc/resync-jobs.js';
import type { NodeId } from '../../../src/base/ids.js';
import { TransferPace } from '../../../src/core/replication/resync/transfer-pace.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const PEER = 'n2' as NodeId;
const SEGMENT_BYTES = 256 * 1024;
const SEGMENTS = 100;

/** Returns the time that a node takes for segments that cost it a millisecond each, one after another. */
async function durationMs(end: 'primary' | 'learner', hasClients: boolean): Promise<number> {
  const scheduler = new VirtualScheduler();
  const pace = new TransferPace();
  const flow = pace.flowTo(PEER);
  let [number, endMs] = [0, 0];
  const work = (): void => {
    number++;
    scheduler.hold(1);
    endMs = scheduler.nowMs();
  };
  const stepGroups = (): void => {
    for (; number < SEGMENTS && flow.mayCut(0); work()) {
      flow.onCut(SEGMENT_BYTES);
      flow.onAcknowledged(SEGMENT_BYTES, 0, 0);
    }
  };
  const install = (): void => {
    if (number === SEGMENTS) return;
    work();
    jobs.send(PEER, { type: 'transfer-taken', group: 0, position: 0, joinIndex: 1, number, index: 1, digest: 0 });
  };
  const links = { send: () => scheduler.nextIteration(() => jobs.receive(install)) };
  const jobs: ResyncJobs = new ResyncJobs({ scheduler, pace, links, replicas: () => [], stepGroups });
  if (hasClients) scheduler.background.onClientWork();
  if (end === 'primary') stepGroups();
  else jobs.receive(install);
  await scheduler.advance(10_000);
  expect([number, scheduler.background.report]).toEqual([SEGMENTS, []]);
  return endMs;
}

test.each(['primary', 'learner'] as const)('a %s slows a stream down only if it has clients', async (end) => {
  expect(await durationMs(end, false)).toBe(SEGMENTS);
  expect(await durationMs(end, true)).toBeGreaterThan(2 * SEGMENTS);
});
