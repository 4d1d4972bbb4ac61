import { expect, test } from 'vitest';
import { ResyncJobs } from '../../../src/actors/ecc/resync-jobs.js';
import type { NodeId } from '../../../src/base/ids.js';
import type { AppendReply, DataMessage } from '../../../src/core/replication/messages.js';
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
  const links = { send: () => scheduler.nextIteration(() => jobs.receive({ type: 'transfer-segment' }, install)) };
  const jobs: ResyncJobs = new ResyncJobs({ scheduler, pace, links, replicas: () => [], stepGroups });
  if (hasClients) scheduler.background.onClientWork();
  if (end === 'primary') stepGroups();
  else jobs.receive({ type: 'transfer-segment' }, install);
  await scheduler.advance(10_000);
  expect([number, scheduler.background.report]).toEqual([SEGMENTS, []]);
  return endMs;
}

test.each(['primary', 'learner'] as const)('a %s slows a stream down only if it has clients', async (end) => {
  expect(await durationMs(end, false)).toBe(SEGMENTS);
  expect(await durationMs(end, true)).toBeGreaterThan(2 * SEGMENTS);
});

test('the reply to an Append from a backlog waits for a step, and never follows a newer reply', async () => {
  const scheduler = new VirtualScheduler();
  const sent: DataMessage[] = [];
  const links = { send: (_: NodeId, message: DataMessage) => void sent.push(message) };
  const jobs = new ResyncJobs({
    scheduler,
    pace: new TransferPace(),
    links,
    replicas: () => [],
    stepGroups: () => undefined,
  });
  const fields = { type: 'append-reply', status: 'matched', group: 0, epoch: 1, joinIndex: 1, freeBytes: 0 } as const;
  const reply = (position: number, index: number): AppendReply => ({
    ...fields,
    position,
    index,
    appliedIndex: index,
    pressure: 'none',
  });
  for (const position of [0, 1]) jobs.receive({ type: 'append' }, () => jobs.send(PEER, reply(position, 5)));
  jobs.send(PEER, reply(0, 6));
  expect(sent).toEqual([reply(0, 6)]);
  await scheduler.advance(100);
  expect(sent).toEqual([reply(0, 6), reply(1, 5)]);
});

test('beside clients, a learner answers the verifications of its groups one after another', async () => {
  const scheduler = new VirtualScheduler();
  const sentAtMs = new Set<number>();
  const links = { send: () => void sentAtMs.add(scheduler.nowMs()) };
  const jobs = new ResyncJobs({
    scheduler,
    pace: new TransferPace(),
    links,
    replicas: () => [],
    stepGroups: () => undefined,
  });
  scheduler.background.onClientWork();
  for (let group = 0; group < 5; group++)
    jobs.send(PEER, { type: 'transfer-taken', group, position: 0, joinIndex: 1, number: 0, index: 1, digest: 0 });
  await scheduler.advance(1_000);
  expect(sentAtMs.size).toBe(5);
});
