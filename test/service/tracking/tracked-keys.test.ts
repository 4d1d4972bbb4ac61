/** Tests a node with tracking clients and the primary of their keys, in virtual time. */
import { beforeEach, expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { areComplete } from '../../../src/core/store/watch/invalidations.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { TopologyUpdates } from '../../../src/service/topology.js';
import { Interest } from '../../../src/service/tracking/interest.js';
import { TrackedKeys, type Tracker } from '../../../src/service/tracking/tracked-keys.js';
import { eccTopology } from '../../support/topology.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

let scheduler: VirtualScheduler;
let watch: KeyWatch;
let tracked: TrackedKeys;
let topology: TopologyUpdates;
let announced: string[];
let link: { delayMs: number; stands: boolean };

beforeEach(() => {
  [scheduler, watch, announced, link] = [new VirtualScheduler(), new KeyWatch(), [], { delayMs: 10, stands: true }];
  topology = new TopologyUpdates(() => eccTopology(['here', 'there'], 1, ['there'], 1));
  const interest = new Interest(watch, scheduler, async (keys) => {
    await new Promise<void>((resolve) => scheduler.after(link.delayMs, resolve));
    await tracked.onChanged(keys);
  });
  tracked = new TrackedKeys({
    topology,
    scheduler,
    announce: (_, change) => {
      if (link.stands) interest.change(change);
      return Promise.resolve(link.stands);
    },
  });
});

async function client(...prefixes: string[]): Promise<Tracker> {
  const tracker: Tracker = {
    prefixes,
    onInvalidated: (keys = ['all']) => announced.push(...keys),
    beforeOutput: () => undefined,
  };
  await tracked.add(tracker);
  return tracker;
}

test('a write waits until the clients have been notified', async () => {
  await tracked.track(await client(), 'a');
  const recalls = watch.onChanged(Buffer.from('a'));
  await scheduler.advance(9);
  expect([areComplete(recalls), announced]).toEqual([false, []]);
  await scheduler.advance(1);
  expect([areComplete(recalls), announced, watch.isEmpty]).toEqual([true, ['a'], true]);
});

test('a node that hangs is waited for once, and again when it has caught up', async () => {
  await client('');
  link.delayMs = 1_000;
  const recalls = watch.onChanged(Buffer.from('a'));
  await scheduler.advance(330);
  expect([areComplete(recalls), watch.onChanged(Buffer.from('b'))]).toEqual([true, []]);
  await scheduler.advance(1_000);
  expect([announced, watch.onChanged(Buffer.from('c')).length]).toEqual([['a', 'b'], 1]);
});

test('keys whose changes may have been missed are invalidated', async () => {
  const tracker = await client();
  await tracked.track(tracker, 'a');
  topology.maybePublish();
  link.stands = false;
  tracked.onLinkLost('there');
  await tracked.track(tracker, 'a');
  expect(announced).toEqual(['all', 'all', 'a']);
});

test('prefixes are resent until the primary knows them, and earlier reads are invalidated', async () => {
  link.stands = false;
  await client('a');
  link.stands = true;
  await scheduler.advance(5_000);
  expect([announced, watch.isEmpty]).toEqual([['all'], false]);
});

test('the oldest keys are invalidated to free memory', async () => {
  const tracker = await client();
  for (let i = 0; i <= LIMITS.maxTrackedKeys; i++) void tracked.track(tracker, `${i}`);
  expect([announced[0], announced.length, watch.onChanged(Buffer.from('0'))]).toEqual([
    '0',
    LIMITS.maxTrackedKeys / 100,
    [],
  ]);
});

test('clients stop waiting for a silent primary once it is replaced', async () => {
  let primary = 'there';
  topology = new TopologyUpdates(() => eccTopology(['here', 'there'], 1, [primary], 1));
  const announce = (address: string): Promise<boolean> => new Promise((resolve) => address === 'here' && resolve(true));
  tracked = new TrackedKeys({ topology, scheduler, announce });
  const waiting = Promise.all([tracked.track(await client(), 'a'), client('b')]);
  primary = 'here';
  topology.maybePublish();
  await waiting;
  expect(announced).toContain('all');
});

function spendBudget(): void {
  while (scheduler.work.hasTime()) scheduler.hold(1);
}

test.each([[[]], [['a', 'b']]])('with prefixes %j, changes that wait for a turn form one batch', async (prefixes) => {
  const onInvalidated = (keys: readonly string[] = []): void => void announced.push(keys.join());
  const tracker = { prefixes, onInvalidated, beforeOutput: () => undefined };
  await tracked.add(tracker);
  if (prefixes.length === 0) for (const key of 'ab') await tracked.track(tracker, key);
  spendBudget();
  for (const key of 'abc') void tracked.onChanged([Buffer.from(key)]).then(() => announced.push('done'));
  await scheduler.settle();
  expect(announced).toEqual(['a,b', 'done', 'done', 'done']);
});

test.each([
  ['a change of topology', () => topology.maybePublish()],
  ['a flush', () => watch.onAllChanged()],
])('the cleanup after %s spares a key that is tracked again', async (_, clear) => {
  const tracker = await client();
  for (let i = 0; i < 5_000; i++) await tracked.track(tracker, `${i}`);
  spendBudget();
  clear();
  expect(watch.isEmpty).toBe(false);
  if (tracked.bytes > 0) await scheduler.advance(10);
  void tracked.track(tracker, '4999');
  await scheduler.settle();
  watch.onChanged(Buffer.from('4999'));
  await scheduler.advance(10);
  expect([announced, watch.isEmpty, tracked.bytes]).toEqual([['all', '4999'], true, 0]);
});

test('the table is bounded in bytes, and is emptied when its clients have left', async () => {
  const trackers = await Promise.all(Array.from({ length: 1_000 }, () => client()));
  for (let i = 0; i < 1_700; i++) for (const tracker of trackers) void tracked.track(tracker, `${i}`);
  expect(tracked.bytes).toBeLessThan(LIMITS.maxTrackedBytes);
  expect(announced.filter((key) => key === '0')).toHaveLength(1_000);
  spendBudget();
  for (const tracker of trackers) tracked.remove(tracker);
  await scheduler.settle();
  expect([tracked.bytes, watch.isEmpty]).toEqual([0, true]);
});

test('a primary that watches too much for other nodes invalidates the key instead', async () => {
  watch.trackedBytes = LIMITS.maxTrackedBytes;
  await tracked.track(await client(), 'a');
  await scheduler.advance(10);
  expect([announced, watch.isEmpty, watch.trackedBytes]).toEqual([['a'], true, LIMITS.maxTrackedBytes]);
});
